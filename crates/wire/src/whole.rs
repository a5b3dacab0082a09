//! A walk over a complete body, with the same events and errors as the [`Cursor`].
//!
//! The cursor can stop at any byte, and pays for that at each event. This walk keeps its state in registers. It reads only what most
//! messages consist of. At anything else (tagged fields, nested structures, malformed bytes) a cursor takes over, so only the cursor
//! decides what is an error.

use crate::{
    cursor::{Cursor, Event, FEW, Kind, MAX_STRING, min_size},
    error::DecodeError,
    schema::{Field, Message, NO_FIELD, Type},
    uvarint,
};

/// Calls `visitor` with each event and the body. The visitor may change values in the body, but no lengths, and text must stay UTF-8.
///
/// Each caller gets its own copy of the code, so outside of hot paths use [`walk`](crate::walk).
#[inline]
pub fn visit<B: AsRef<[u8]>, E: From<DecodeError>>(
    message: &'static Message,
    version: i16,
    body: B,
    visitor: impl FnMut(&Event, &mut B) -> Result<(), E>,
) -> Result<(), E> {
    let flexible = message.is_flexible(version);
    let mut walk = Walk { body, visitor, version, flexible, at: 0, events: 0, error: None };
    let is_complete = walk.fields(&NO_FIELD, message.fields).is_some()
        && walk.rest().is_empty()
        && walk.emit(&NO_FIELD, Kind::End, 0).is_some();
    match walk.error.take() {
        Some(error) => Err(error),
        None if is_complete => Ok(()),
        None => walk.finish_with_cursor(message),
    }
}

/// Its methods return `None` if the visitor has failed, or the cursor has to take over.
struct Walk<B, V, E> {
    body: B,
    visitor: V,
    version: i16,
    flexible: bool,
    at: usize,
    /// Number of events that the visitor has received.
    events: usize,
    error: Option<E>,
}

impl<B: AsRef<[u8]>, V: FnMut(&Event, &mut B) -> Result<(), E>, E: From<DecodeError>> Walk<B, V, E> {
    /// The schema limits the depth of the recursion.
    fn fields(&mut self, owner: &'static Field, fields: &'static [Field]) -> Option<()> {
        for field in fields {
            if !field.in_sequence(self.version) {
                continue;
            }
            match &field.ty {
                Type::String => self.text(field),
                Type::Bytes | Type::Records => self.blob(field),
                Type::Array(element) => self.array(field, element),
                other => self.emit(field, Kind::Scalar, other.fixed_size()?),
            }?;
        }
        if !self.flexible {
            return Some(());
        }
        self.rest().first().filter(|count| **count == 0)?;
        self.emit(owner, Kind::Tags { count: 0 }, 1)
    }

    #[inline]
    fn text(&mut self, field: &'static Field) -> Option<()> {
        let (length, prefix) = self.length(field, 2)?;
        let text = self.rest().get(prefix..)?.get(..length.unwrap_or(0) as usize)?;
        let len = (text.len() <= MAX_STRING && text.is_ascii()).then_some(prefix + text.len())?;
        self.emit(field, Kind::Text { prefix: u8::try_from(prefix).ok()?, null: length.is_none() }, len)
    }

    #[inline]
    fn blob(&mut self, field: &'static Field) -> Option<()> {
        let (len, prefix) = self.length(field, 4)?;
        let bytes = self.rest().get(prefix..)?.get(..len.unwrap_or(0) as usize)?.len();
        self.emit(field, Kind::Blob { len }, prefix)?;
        if bytes == 0 { Some(()) } else { self.emit(field, Kind::Chunk { last: true }, bytes) }
    }

    #[inline]
    fn array(&mut self, field: &'static Field, element: &'static Type) -> Option<()> {
        let (count, prefix) = self.length(field, 4)?;
        let elements = count.unwrap_or(0);
        let least = if elements > FEW { min_size(element, self.version, self.flexible).max(1) } else { 1 };
        self.rest().get(prefix..)?.get(..least.checked_mul(elements as usize)?)?;
        self.emit(field, Kind::ArrayStart { count }, prefix)?;
        for index in 0..elements {
            if let Type::Struct(fields) = element {
                self.emit(field, Kind::ElementStart { index }, 0)?;
                self.fields(field, fields)?;
                self.emit(field, Kind::ElementEnd, 0)?;
            } else {
                self.emit(field, Kind::Scalar, element.fixed_size()?)?;
            }
        }
        self.emit(field, Kind::ArrayEnd, 0)
    }

    /// The next length or count (`None`: null) and its size: `width` bytes, or a varint in flexible versions.
    #[inline(always)]
    fn length(&self, field: &Field, width: usize) -> Option<(Option<u32>, usize)> {
        let (length, prefix) = match *self.rest() {
            _ if self.flexible => {
                let (value, prefix) = uvarint::read(self.rest()).ok()??;
                (i64::from(value) - 1, prefix)
            }
            [a, b, ..] if width == 2 => (i16::from_be_bytes([a, b]).into(), width),
            [a, b, c, d, ..] => (i32::from_be_bytes([a, b, c, d]).into(), width),
            _ => return None,
        };
        let is_valid = length >= 0 || (length == -1 && field.nullable.contains(self.version));
        is_valid.then_some((u32::try_from(length).ok(), prefix))
    }

    #[inline(always)]
    fn rest(&self) -> &[u8] {
        &self.body.as_ref()[self.at..]
    }

    /// Always inlined, so that the compiler removes the events that the visitor ignores.
    #[inline(always)]
    fn emit(&mut self, field: &'static Field, kind: Kind, len: usize) -> Option<()> {
        self.rest().get(..len)?;
        let event = Event { field, kind, at: self.at, len };
        self.at += len;
        self.events += 1;
        (self.visitor)(&event, &mut self.body).map_err(|error| self.error = Some(error)).ok()
    }

    /// Reads the body from its start, and passes on the events that the visitor has not received yet.
    #[cold]
    fn finish_with_cursor(&mut self, message: &'static Message) -> Result<(), E> {
        let mut cursor = Cursor::new(message, self.version, self.body.as_ref().len());
        loop {
            let step = cursor.next(&self.body.as_ref()[cursor.position()..])?;
            let event = step.ok_or(DecodeError::Truncated { needed: 1, left: 0 })?;
            match self.events.checked_sub(1) {
                Some(left) => self.events = left,
                None => (self.visitor)(&event, &mut self.body)?,
            }
            if matches!(event.kind, Kind::End) {
                return Ok(());
            }
        }
    }
}
