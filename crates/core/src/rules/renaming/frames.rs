//! Renaming of the frames on one connection to a broker. Records are never opened.

use super::fields;
use crate::{
    limits,
    routes::renaming::Renaming,
    rules::{Intake, request::check_entries},
};
use bytes::{Bytes, BytesMut};
use pointsman_wire::{ApiKey, Cursor, Edits, Kind, Message, Writer, frame::SIZE_LEN, header, value};
use std::{collections::VecDeque, error::Error, sync::Arc};

/// From this version on, Fetch names topics by their ids.
const FETCH_BY_ID: i16 = 13;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// The state of one connection.
#[derive(Debug)]
pub struct Renamer {
    renaming: Arc<Renaming>,
    /// API and version of each response that is due.
    due: VecDeque<(ApiKey, i16)>,
    /// Bytes that are still to come of a Produce request in pieces. Its first piece had all its names.
    missing: usize,
    /// A request was not sent. Its further pieces must not be taken for requests.
    has_failed: bool,
}

impl Renamer {
    /// For a new connection.
    pub fn new(renaming: Arc<Renaming>) -> Self {
        Self { renaming, due: VecDeque::new(), missing: 0, has_failed: false }
    }

    /// Renames a request with its size, or a piece of one. `answered`: a response will come.
    ///
    /// # Errors
    /// It cannot be renamed. Nothing more can be sent on this connection.
    pub fn request(&mut self, frame: Bytes, answered: bool) -> Result<Bytes, String> {
        if self.has_failed {
            return Err("an earlier request could not be renamed".into());
        }
        if self.missing > 0 {
            self.moved(frame.len());
            return Ok(frame);
        }
        let renamed = self.begin_request(frame, answered);
        self.has_failed = renamed.is_err();
        renamed.map_err(|error| format!("a request cannot be renamed: {error}"))
    }

    /// The kernel has moved so many bytes of the current request.
    pub fn moved(&mut self, len: usize) {
        self.missing = self.missing.saturating_sub(len);
    }

    /// How to take in the next response. One with names is collected, because its new size has to be sent first.
    pub fn intake(&self, wanted: Intake, size: usize) -> Intake {
        match (wanted, self.due.front()) {
            (_, Some(&(ApiKey::FETCH, FETCH_BY_ID..))) => wanted,
            (Intake::Stream, _) if size > limits::MAX_REQUEST => Intake::TooLarge,
            (Intake::Stream, _) => Intake::Collect,
            _ => wanted,
        }
    }

    /// The next response is streamed.
    pub fn skip_response(&mut self) {
        self.due.pop_front();
    }

    /// Renames the next response, with its size.
    ///
    /// # Errors
    /// It is malformed.
    pub fn response(&mut self, frame: BytesMut) -> Result<BytesMut, String> {
        self.next_response(frame).map_err(|error| format!("a response cannot be renamed: {error}"))
    }

    fn begin_request(&mut self, frame: Bytes, answered: bool) -> Outcome<Bytes> {
        let size = u32::from_be_bytes(*frame.first_chunk().ok_or("it has no size")?) as usize;
        let header = header::request_header(&frame[SIZE_LEN..])?;
        let (key, version, at) = (ApiKey(header.key), header.version, SIZE_LEN + header.len);
        let message = key.request(version)?;
        self.missing = (SIZE_LEN + size).saturating_sub(frame.len());
        self.due.extend(answered.then_some((key, version)));
        match (key, version) {
            (ApiKey::FETCH, FETCH_BY_ID..) => Ok(frame),
            (ApiKey::PRODUCE | ApiKey::FETCH, _) => self.edited(message, version, frame, at, self.missing),
            _ => {
                check_entries(message, version, &frame[at..]).map_err(|error| error.to_string())?;
                self.recoded(message, version, &frame, at)
            }
        }
    }

    fn next_response(&mut self, frame: BytesMut) -> Outcome<BytesMut> {
        let (key, version) = self.due.pop_front().ok_or("no request is in flight")?;
        let header =
            header::response_header_len(key.0, version).len_in(frame.get(SIZE_LEN..).unwrap_or_default())?;
        let (message, at) = (key.response(version)?, SIZE_LEN + header.ok_or("its header is incomplete")?);
        Ok(match (key, version) {
            (ApiKey::FETCH, FETCH_BY_ID..) => frame,
            (ApiKey::FETCH, _) => self.edited(message, version, frame.freeze(), at, 0)?.into(),
            _ => self.recoded(message, version, &frame.freeze(), at)?.into(),
        })
    }

    /// Decodes the body, which starts `at` in the frame, and encodes it with other names.
    fn recoded(&self, message: &'static Message, version: i16, frame: &Bytes, at: usize) -> Outcome<Bytes> {
        let mut body = value::decode(message, version, &frame.slice(at..))?;
        self.renaming.rename(message, &mut body)?;
        let mut out = frame[..at].to_vec();
        value::encode(message, version, &body, &mut out)?;
        with_size(out, 0)
    }

    /// Replaces the names of a Produce or Fetch, whose last `missing` bytes come later. A frame without names is not copied.
    fn edited(
        &self,
        message: &'static Message,
        version: i16,
        frame: Bytes,
        at: usize,
        missing: usize,
    ) -> Outcome<Bytes> {
        let (body, mut edits) = (&frame[at..], Edits::new());
        let mut cursor = Cursor::new(message, version, body.len() + missing);
        while let Some(event) =
            cursor.next(&body[cursor.position()..])?.filter(|event| event.kind != Kind::End)
        {
            if let (Kind::Text { prefix, null: false }, Some(named)) =
                (event.kind, fields::named(event.field))
            {
                let name = std::str::from_utf8(&body[event.at + usize::from(prefix)..event.at + event.len])?;
                let name = self.renaming.name(fields::direction(message), named, name);
                let name = name.ok_or("it has a topic outside the prefix")?;
                i16::try_from(name.len()).map_err(|_| "a name is too long for its prefix")?;
                let mut text = Vec::new();
                Writer::new(&mut text).string(&name, message.is_flexible(version));
                edits.replace(at + event.at, event.len, &text);
            }
        }
        if edits.is_empty() {
            return Ok(frame);
        }
        let mut out = Vec::with_capacity(edits.new_len(frame.len()));
        edits.apply(&frame, &mut out);
        with_size(out, missing)
    }
}

fn with_size(mut frame: Vec<u8>, missing: usize) -> Outcome<Bytes> {
    let size = i32::try_from(frame.len() - SIZE_LEN + missing)?;
    frame[..SIZE_LEN].copy_from_slice(&size.to_be_bytes());
    Ok(frame.into())
}
