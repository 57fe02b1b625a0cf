//! The requests of a connection that have no response yet.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use crate::message::Message;

/// The limit on the sum of the weights. Beyond it the oldest requests are forgotten, and their responses pass unread.
const WEIGHT_MAX: usize = 8192;

#[derive(Debug)]
pub(super) struct Request {
    /// The correlation id or xid.
    pub(super) id: i32,
    pub(super) version: i16,
    pub(super) message: Arc<Message>,
    /// What replaces its response.
    pub(super) refusal: Option<Bytes>,
    pub(super) is_pipelined: bool,
}

impl Request {
    fn weight(&self) -> usize {
        1 + self.message.parts.len() + self.refusal.as_ref().map_or(0, |refusal| refusal.len() / 256)
    }
}

#[derive(Debug, Default)]
pub(super) struct Outstanding {
    requests: VecDeque<Request>,
    weight: usize,
}

impl Outstanding {
    pub(super) fn push(&mut self, id: i32, version: i16, message: Arc<Message>) {
        let is_pipelined = self.requests.back_mut().map(|last| last.is_pipelined = true).is_some();
        self.push_back(Request { id, version, message, refusal: None, is_pipelined });
    }

    fn push_back(&mut self, request: Request) {
        while self.weight + request.weight() > WEIGHT_MAX && self.pop().is_some() {}
        self.weight += request.weight();
        self.requests.push_back(request);
    }

    fn pop(&mut self) -> Option<Request> {
        let request = self.requests.pop_front()?;
        self.weight -= request.weight();
        Some(request)
    }

    pub(super) fn get(&self, id: i32) -> Option<&Request> {
        self.requests.iter().find(|request| request.id == id)
    }

    /// Takes the request with this id. Responses come in order, so earlier requests get none.
    pub(super) fn take(&mut self, id: i32) -> Option<Request> {
        let earlier = self.requests.iter().position(|request| request.id == id)?;
        (0..earlier).for_each(|_| drop(self.pop()));
        self.pop()
    }

    /// Replaces the response to the latest request, which must have this id.
    pub(super) fn refuse(&mut self, id: i32, refusal: Bytes) -> Option<()> {
        self.requests.back().filter(|latest| latest.id == id)?;
        let latest = self.requests.pop_back()?;
        self.weight -= latest.weight();
        self.push_back(Request { refusal: Some(refusal), ..latest });
        Some(())
    }
}
