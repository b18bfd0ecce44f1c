//! Serialises frames.
//!
//! A frame is one JSON object. Its fields are serialised before, most of them once for all viewers, and copied into it
//! as bytes. They all come from types of `tailcfg`, which write neither `null` nor escapes.

use std::{fmt, io::Write, sync::Arc};

use serde::Serialize;
use tailcfg::{ControlDialPlan, PingRequest, Time};

use crate::frame::{FramePart, MapFrame, SharedChunk};

/// Shorter chunks are copied: a part of their own would cost more than it saves.
const CHUNK_BYTES_MIN: usize = 256;
/// Between two chunks. In the heap of a member with many clients, growing a buffer takes far longer than allocating one.
const OWN_BYTES_USUAL: usize = 256;

/// A serialised part of a frame, shared by all frames that contain it.
pub(crate) type SharedBytes = Arc<[u8]>;

/// Given by the caller, because a state has no clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameTime {
    /// The wall clock. Clients use it to correct their own clock when they check key expiry.
    pub control_time: state_machine::Timestamp,
}

/// The frame that keeps a stream open. Its bytes never change, so that clients need not parse it.
pub fn keep_alive() -> &'static [u8] {
    tailcfg::KEEP_ALIVE
}

/// A frame with a ping and no changes.
pub fn ping(ping: &PingRequest, moment: &FrameTime) -> Vec<u8> {
    let mut frame = FrameBuilder::new(256);
    frame.page("PingRequest", &to_bytes(ping));
    frame.finish(moment)
}

/// A frame that makes a client synchronize its tailnet lock again.
pub fn lock_info(info: state_machine::LockInfo, moment: &FrameTime) -> Vec<u8> {
    let mut frame = FrameBuilder::new(256);
    <crate::simple_fields::LockField as crate::fields::Field>::write(Some(info), &mut frame);
    frame.finish(moment)
}

/// A frame with a new dial plan.
pub fn dial_plan(plan: &ControlDialPlan, moment: &FrameTime) -> Vec<u8> {
    let mut frame = FrameBuilder::new(256);
    frame.page("ControlDialPlan", &to_bytes(plan));
    frame.finish(moment)
}

/// Serialises the value of a field.
pub(crate) fn to_bytes<T: Serialize>(page: &T) -> SharedBytes {
    serde_json::to_vec(page).expect("pages have text keys and cannot fail").into()
}

/// Builds a frame.
pub(crate) struct FrameBuilder {
    parts: Vec<FramePart>,
    /// What follows the last part.
    bytes: Vec<u8>,
}

impl FrameBuilder {
    pub(crate) fn new(capacity: usize) -> FrameBuilder {
        let mut bytes = Vec::with_capacity(capacity);
        bytes.push(b'{');
        FrameBuilder { parts: Vec::new(), bytes }
    }

    /// Whether it has no fields yet.
    pub(crate) fn is_empty(&self) -> bool {
        self.parts.is_empty() && self.bytes.len() == 1
    }

    /// Adds serialised fields to the object that is open.
    pub(crate) fn body(&mut self, body: &Arc<SharedChunk>) {
        if body.json_bytes() > 0 {
            self.comma();
            self.chunk(body);
        }
    }

    /// Continues the value of the last field.
    pub(crate) fn text(&mut self, json: &[u8]) {
        self.bytes.extend_from_slice(json);
    }

    /// The same with formatted text.
    pub(crate) fn format(&mut self, json: fmt::Arguments) {
        self.bytes.write_fmt(json).expect("a vector takes all bytes");
    }

    /// Continues the value of the last field with JSON that other frames contain too.
    pub(crate) fn chunk(&mut self, chunk: &Arc<SharedChunk>) {
        if chunk.json_bytes() < CHUNK_BYTES_MIN {
            return chunk.write_to(&mut self.bytes);
        }
        let own = std::mem::replace(&mut self.bytes, Vec::with_capacity(OWN_BYTES_USUAL));
        self.parts.extend([FramePart::Own(own), FramePart::Shared(chunk.clone())]);
    }

    pub(crate) fn page(&mut self, name: &'static str, page: &[u8]) {
        self.name(name);
        self.bytes.extend_from_slice(page);
    }

    /// Adds a list, unless it is empty.
    pub(crate) fn list<'a>(&mut self, name: &'static str, pages: impl IntoIterator<Item = &'a [u8]>) {
        let mut list = ListBuilder::new(self, name);
        pages.into_iter().for_each(|page| list.item(page));
        list.finish();
    }

    /// The fields without the enclosing braces.
    pub(crate) fn into_body(self) -> Arc<SharedChunk> {
        SharedChunk::new(vec![self.into_parts().to_json()[1..].into()])
    }

    /// The JSON of the finished frame.
    pub(crate) fn finish(self, moment: &FrameTime) -> Vec<u8> {
        self.into_frame(moment).to_json()
    }

    /// The finished frame. Only the time differs each time it is sent.
    pub(crate) fn into_frame(mut self, moment: &FrameTime) -> MapFrame {
        self.name("ControlTime");
        self.format(format_args!("\"{}\"}}", time(moment.control_time)));
        self.into_parts()
    }

    fn into_parts(mut self) -> MapFrame {
        self.parts.push(FramePart::Own(self.bytes));
        MapFrame(self.parts)
    }

    fn name(&mut self, name: &'static str) {
        self.comma();
        self.bytes.push(b'"');
        self.bytes.extend_from_slice(name.as_bytes());
        self.bytes.extend_from_slice(b"\":");
    }

    fn comma(&mut self) {
        // A field never ends with an opening brace.
        if self.bytes.last() != Some(&b'{') {
            self.bytes.push(b',');
        }
    }
}

/// Builds a list of a frame from items and shared chunks of items. An empty list is left out, because clients read it
/// differently.
pub(crate) struct ListBuilder<'a> {
    frame: &'a mut FrameBuilder,
    /// What opens the list; absent once it is written.
    name: Option<&'static str>,
}

impl<'a> ListBuilder<'a> {
    pub(crate) fn new(frame: &'a mut FrameBuilder, name: &'static str) -> ListBuilder<'a> {
        ListBuilder { frame, name: Some(name) }
    }

    /// Makes room for items of so many bytes.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.frame.bytes.reserve(bytes);
    }

    pub(crate) fn item(&mut self, json: &[u8]) {
        self.next_item();
        self.frame.text(json);
    }

    pub(crate) fn chunk(&mut self, chunk: &Arc<SharedChunk>) {
        if chunk.json_bytes() > 0 {
            self.next_item();
            self.frame.chunk(chunk);
        }
    }

    pub(crate) fn finish(self) {
        if self.name.is_none() {
            self.frame.text(b"]");
        }
    }

    fn next_item(&mut self) {
        match self.name.take() {
            Some(name) => self.frame.page(name, b"["),
            None => self.frame.text(b","),
        }
    }
}

/// The fields of a serialised object, without its braces.
pub(crate) fn fields_of(object: &[u8]) -> &[u8] {
    &object[1..object.len() - 1]
}

/// A log timestamp in the form of the protocol.
pub(crate) fn time(at: state_machine::Timestamp) -> Time {
    Time::from_millis(i64::try_from(at.0).unwrap_or(i64::MAX))
}
