//! Counts each client's HTTP requests for the admin lists, and the bytes of their bodies as they
//! pass.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::http::{Request, Response};
use hyper::body::{Frame, SizeHint};
use tower::ServiceExt as _;

use super::ready::is_health_check;
use super::visitor::Visitor;
use crate::session::state::TrackerState;
use crate::telemetry::usage::Counter;

/// Passes the request to `router`. If the admin page is enabled, it also counts the request and the
/// bytes of both bodies.
pub(super) async fn route(
    state: &Arc<TrackerState>,
    visitor: &Visitor,
    router: Router,
    request: Request<Body>,
) -> Result<Response<Body>, Infallible> {
    if state.settings.admin_listen.is_none() || is_health_check(request.uri().path()) {
        return router.oneshot(request).await;
    }
    visitor.count(state, Counter::Requests, 1);
    let metered = |body| {
        Body::new(Metered {
            body,
            state: Arc::clone(state),
            visitor: visitor.clone(),
        })
    };
    Ok(router.oneshot(request.map(metered)).await?.map(metered))
}

struct Metered {
    body: Body,
    state: Arc<TrackerState>,
    visitor: Visitor,
}

impl HttpBody for Metered {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            self.visitor
                .count(&self.state, Counter::HttpBytes, data.len());
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
