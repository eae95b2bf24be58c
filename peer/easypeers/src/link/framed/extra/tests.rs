//! Real extra connections on loopback. The link between their two ends is the test, which is slow
//! and can change frames.

use std::net::Ipv4Addr;
use std::sync::Mutex;

use easypeers_core::mesh::LinkId;
use easypeers_core::message::Class;
use easypeers_proto::wire::description::PeerKind;
use easypeers_proto::wire::frame::{Capabilities, Direct};
use easypeers_proto::wire::stream::{Decoder, Event};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::*;
use crate::link::carrier::Carrier;
use crate::link::framed::side_start::SideChannel;
use crate::link::framed::{Ends, FromLink};
use crate::link::{LinkOptions, Transport, UdpPorts};
use crate::model::Limits;

/// Only a test that hangs reaches it.
const TEST_TIMEOUT: Duration = Duration::from_secs(90);

const LARGE_FRAME_BYTES: usize = 48 << 10;

async fn transport() -> Arc<Transport> {
    let options = LinkOptions {
        ice_servers: Vec::new(),
        bind: vec![Ipv4Addr::LOCALHOST.into()],
        udp_ports: UdpPorts::Any,
        public_addresses: Vec::new(),
        relay_only: false,
        loopback: true,
        announce_channel: false,
        max_message: 16 << 10,
    };
    Arc::new(Transport::new(options).await.unwrap())
}

struct End {
    outbox: Arc<Outbox>,
    extras: Arc<Extras>,
    events: mpsc::Receiver<(LinkId, FromLink)>,
    /// The frames that it has sent on the link.
    on_link: Arc<Mutex<Vec<Vec<u8>>>>,
    /// DIRECT frames that it has queued, and different ones that it has got.
    sent: u32,
    got: u32,
}

impl End {
    fn steps(&self, step: ExtraStep) -> usize {
        let frames = self.on_link.lock().unwrap();
        let is_step = |frame: &&Vec<u8>| frame[..2] == [Extra::KIND, step as u8];
        frames.iter().filter(is_step).count()
    }

    fn directs_on_link(&self) -> usize {
        let frames = self.on_link.lock().unwrap();
        frames
            .iter()
            .filter(|frame| frame[0] == Direct::KIND)
            .count()
    }

    /// Sends frames of these lengths. They must first arrive in their order. Returns how many took
    /// the link.
    async fn transfer(&mut self, to: &mut Self, lengths: &[usize]) -> usize {
        let before = self.directs_on_link();
        for length in lengths {
            let mut frame = [&[Direct::KIND][..], &self.sent.to_be_bytes()].concat();
            frame.resize(*length, 7);
            self.sent += 1;
            let dropped = self
                .outbox
                .push(Class::Control, Some([1; 20]), frame.into());
            assert_eq!(dropped, 0);
        }
        while to.got < self.sent {
            let event = timeout(TEST_TIMEOUT, to.events.recv())
                .await
                .unwrap()
                .unwrap();
            if let FromLink::Frame(frame) = event.1
                && frame[0] == Direct::KIND
            {
                let number = u32::from_be_bytes(*frame[1..].first_chunk().unwrap());
                assert!(number <= to.got, "{number} overtook {}", to.got);
                to.got += u32::from(number == to.got);
            }
        }
        self.directs_on_link() - before
    }

    /// Sends until a whole transfer has kept off the link.
    async fn warm_up(&mut self, to: &mut Self) {
        let warm = async { while self.transfer(to, &[LARGE_FRAME_BYTES; 16]).await > 0 {} };
        timeout(TEST_TIMEOUT, warm).await.unwrap();
    }
}

const EXTRA: Capabilities = Capabilities {
    has_quic: false,
    has_extra: true,
};

/// The link's offerer and its answerer. Both are of this kind and name these capabilities. `change`
/// may replace their EXTRA frames.
async fn pair(
    kind: PeerKind,
    named: Capabilities,
    change: impl Fn(Extra) -> rt::Boxed<Extra> + Clone + Send + 'static,
) -> ([End; 2], JoinSet<()>) {
    let transports = [transport().await, transport().await];
    let offer = transports[0].offer().await.unwrap();
    let answer = transports[1].answer(offer.sdp()).await.unwrap();
    let sdp = answer.sdp().to_owned();
    let links = tokio::try_join!(offer.open(&sdp), answer.open()).unwrap();
    let [offerer, answerer] = [(links.0, 0), (links.1, 1)].map(|(link, at)| {
        let (sender, events) = mpsc::channel(1024);
        let ends = Ends {
            id: LinkId(1),
            outbox: Arc::default(),
            events: sender,
            traffic: Arc::default(),
        };
        let (extras, is_page) = (
            Extras::new(Arc::clone(&transports[at])),
            kind == PeerKind::Browser,
        );
        let (role, link) = (link.role(), Carrier::WebRtc(link));
        let (_, side) = SideChannel::split_off(link, role, &ends, Limits::none(), &extras, is_page);
        let end = End {
            outbox: ends.outbox,
            extras,
            events,
            on_link: Arc::default(),
            sent: 0,
            got: 0,
        };
        (end, side)
    });
    let mut link = JoinSet::new();
    for (from, mut to) in [(&offerer.0, answerer.1), (&answerer.0, offerer.1)] {
        let (outbox, on_link) = (Arc::clone(&from.outbox), Arc::clone(&from.on_link));
        let (change, mut decoder) = (change.clone(), Decoder::new());
        outbox.set_number(1);
        let capabilities = encode(&named.into());
        assert_eq!(outbox.push(Class::Control, None, capabilities.into()), 0);
        link.spawn(async move {
            while let Some(batch) = outbox.take().await {
                // A line of 1 MB/s.
                sleep(Duration::from_micros(batch.len() as u64)).await;
                let mut bytes = &batch[..];
                while let Some(Event::Extended { payload, .. }) = decoder.next(&mut bytes).unwrap()
                {
                    let mut frame = payload.into_owned();
                    on_link.lock().unwrap().push(frame.clone());
                    if let Ok(Frame::Extra(extra)) = Frame::decode(&frame) {
                        frame = encode(&change(extra).await.into());
                    }
                    to.tell(FromLink::Frame(frame)).await;
                }
                outbox.set_under_way(0);
            }
        });
    }
    ([offerer.0, answerer.0], link)
}

fn encode(frame: &Frame) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    bytes
}

fn unchanged(extra: Extra) -> rt::Boxed<Extra> {
    Box::pin(async { extra })
}

#[tokio::test(flavor = "multi_thread")]
async fn large_frames_leave_the_link_both_ways_and_small_ones_keep_their_place() {
    let ([mut offerer, mut answerer], _link) = pair(PeerKind::Browser, EXTRA, unchanged).await;
    assert_eq!(
        answerer
            .transfer(&mut offerer, &[9, LARGE_FRAME_BYTES])
            .await,
        2
    );
    assert_eq!(offerer.extras.made(), 0);
    answerer.warm_up(&mut offerer).await;
    offerer.warm_up(&mut answerer).await;
    while offerer.outbox.is_paced([1; 20]) {
        tokio::task::yield_now().await;
    }
    let mixed = [
        9,
        9,
        LARGE_FRAME_BYTES,
        9,
        5000,
        9,
        LARGE_FRAME_BYTES,
        LARGE_FRAME_BYTES,
    ]
    .repeat(4);
    assert!(offerer.transfer(&mut answerer, &mixed).await >= 2);
    assert_eq!(offerer.steps(ExtraStep::End), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_without_a_page_or_without_the_capability_has_none() {
    for (kind, named) in [
        (PeerKind::Native, EXTRA),
        (PeerKind::Browser, Capabilities::default()),
    ] {
        let ([mut offerer, mut answerer], _link) = pair(kind, named, unchanged).await;
        assert_eq!(
            offerer
                .transfer(&mut answerer, &[LARGE_FRAME_BYTES; 16])
                .await,
            16
        );
        assert_eq!(offerer.on_link.lock().unwrap().len(), 17);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_round_that_one_side_ends_loses_nothing_and_another_follows() {
    let ([mut offerer, mut answerer], _link) = pair(PeerKind::Browser, EXTRA, unchanged).await;
    offerer.warm_up(&mut answerer).await;
    // An answer to no offer.
    answerer
        .outbox
        .push_signal(encode(&Extra::new(ExtraStep::Answer, 0, 99, "").into()));
    while offerer
        .transfer(&mut answerer, &[LARGE_FRAME_BYTES; 16])
        .await
        == 0
    {}
    assert_eq!(offerer.steps(ExtraStep::End), 1);
    offerer.warm_up(&mut answerer).await;
}

/// The stranger has seen the offer, and even gets its own address and ICE credentials into the
/// answer. It lacks the certificate.
#[tokio::test(flavor = "multi_thread")]
async fn a_connection_from_anybody_but_the_neighbour_is_refused() {
    let fingerprint = |sdp: &str| {
        let line = sdp.lines().find(|line| line.starts_with("a=fingerprint"));
        line.unwrap().to_owned()
    };
    let stranger = transport().await;
    let its_answer = Arc::new(Mutex::new(String::new()));
    let (tried, mut tries) = mpsc::channel(8);
    let change = move |extra: Extra| -> rt::Boxed<Extra> {
        let (stranger, its_answer) = (Arc::clone(&stranger), Arc::clone(&its_answer));
        let tried = tried.clone();
        Box::pin(async move {
            let sdp = str::from_utf8(&extra.sdp).unwrap();
            if extra.step == ExtraStep::Offer {
                let answer = stranger.answer(sdp).await.unwrap();
                *its_answer.lock().unwrap() = answer.sdp().to_owned();
                tokio::spawn(async move { tried.send(answer.open().await.is_ok()).await });
            } else if extra.step == ExtraStep::Answer {
                let its = its_answer.lock().unwrap();
                let forged = its.replace(&fingerprint(&its), &fingerprint(sdp));
                return Extra::new(extra.step, extra.round, extra.number, &forged);
            }
            extra
        })
    };
    let ([mut offerer, mut answerer], _link) = pair(PeerKind::Browser, EXTRA, change).await;
    while answerer.steps(ExtraStep::Answer) == 0 {
        assert_eq!(
            offerer
                .transfer(&mut answerer, &[LARGE_FRAME_BYTES; 16])
                .await,
            16
        );
    }
    assert_eq!(timeout(TEST_TIMEOUT, tries.recv()).await, Ok(Some(false)));
    assert_eq!(
        offerer
            .transfer(&mut answerer, &[LARGE_FRAME_BYTES; 16])
            .await,
        16
    );
}
