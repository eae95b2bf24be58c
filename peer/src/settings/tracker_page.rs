//! Finds the URL for share links, which let a browser join a room or receive files. They lead to
//! the demo page that a tracker serves.

use easypeers::tracker::TrackerUrl;

use super::args::Arguments;

/// The tracker for a share link, preferably one that other machines can reach. Returns `None` if
/// only public trackers are used, because they have no demo page.
pub(crate) fn preferred_tracker(arguments: &Arguments) -> Option<TrackerUrl> {
    let mut own = arguments.all_trackers();
    own.retain(|tracker| !arguments.public || arguments.trackers.contains(tracker));
    own.into_iter().min_by_key(TrackerUrl::is_loopback)
}

/// Whether the tracker's URL contains an access token, which a share link must not reveal.
pub(crate) fn needs_token(tracker: &TrackerUrl) -> bool {
    let url = tracker.to_string();
    url.contains("?token=") || url.contains("&token=")
}

/// The URL of the tracker's demo page, without a query. `is_moved` says that the page is in the
/// folder `easypeers/`, as it is when the tracker runs with `--site`.
pub(crate) fn url(tracker: &TrackerUrl, is_moved: bool) -> String {
    let url = tracker.to_string().replacen("ws", "http", 1);
    let url = url.split('?').next().unwrap_or(&url);
    let path = url
        .rsplit_once('/')
        .filter(|(start, _)| !start.ends_with(":/"));
    let folder = path.map_or(url, |(folder, _)| folder);
    format!("{folder}/{}", if is_moved { "easypeers/" } else { "" })
}
