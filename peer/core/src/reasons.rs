//! Why something has happened in a room. The core returns these values, and the driver writes them to its log.

use std::fmt;

macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident { $($variant:ident => $text:literal,)* })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum $name {
            $(#[doc = $text] $variant,)*
        }

        impl fmt::Display for $name {
            fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                out.write_str(match self {
                    $(Self::$variant => $text,)*
                })
            }
        }
    )*};
}

reasons! {
    /// Why a member gives up its rank and resynchronises.
    ResyncReason {
        Slept => "this peer has been asleep or stalled",
        LinksLost => "this peer has lost all its links",
        TrackersLost => "this peer has neither a link nor a tracker",
        Unanswered => "no neighbour has answered within this peer's host timeout",
        RoomWentOn => "the room went on while this peer was alone",
        TakenForCrashed => "the other members took this peer for crashed",
        PassLost => "this peer has lost its pass",
        NewPass => "this peer has a new pass",
    }

    /// Why the host has changed.
    HostReason {
        Longest => "it has been in the room longest",
        Earlier => "it has been in the room longer than the previous host",
        PreviousLeft => "the previous host has left",
        PreviousSteppedDown => "the previous host has resigned or is resynchronising",
        Resynchronizing => "this peer is resynchronising",
        Closing => "this peer is leaving",
    }
}
