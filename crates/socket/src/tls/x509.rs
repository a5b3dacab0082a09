//! The fields of certificates and revocation lists (RFC 5280) that Pointsman needs. Nothing here checks a signature.

use std::time::Duration;
use yasna::{
    ASN1Error, ASN1ErrorKind, ASN1Result, BERReader, Tag, models::ObjectIdentifier, models::TaggedDerValue,
    tags::TAG_UTCTIME,
};

/// `id-ce-subjectAltName`.
const ALTERNATIVE_NAMES: [u64; 4] = [2, 5, 29, 17];
/// First byte of the version of a certificate, which version 1 does not have.
const VERSION: u8 = 0xa0;
/// First byte of the extensions of a certificate.
const EXTENSIONS: u8 = 0xa3;
/// First byte of an integer.
const INTEGER: u8 = 0x02;
/// The bit of a tag whose content consists of further elements.
const CONSTRUCTED: u8 = 0x20;
/// The bits of a tag that continues in the next byte. X.509 has no such tag.
const LONG_TAG: u8 = 0x1f;
/// Deepest nesting of elements. Certificates need fewer than ten levels.
const MAX_DEPTH: u8 = 32;

/// A period of validity, as time since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// Its begin.
    pub from: Duration,
    /// Its end.
    pub until: Duration,
}

/// A certificate.
#[derive(Debug)]
pub(super) struct Certificate {
    pub(super) validity: Validity,
    pub(super) subject: Name,
    /// Its `SubjectPublicKeyInfo`, encoded.
    pub(super) public_key: Vec<u8>,
    extensions: Option<Vec<u8>>,
}

/// A distinguished name: its parts in order, each with at least one attribute.
pub(super) type Name = Vec<Vec<Attribute>>;

/// An attribute of a name, such as `CN`.
#[derive(Debug)]
pub(super) struct Attribute {
    pub(super) kind: ObjectIdentifier,
    pub(super) value: TaggedDerValue,
    /// The value with its tag and length.
    pub(super) encoded: Vec<u8>,
}

impl Certificate {
    /// Reads a certificate; `None`: it is none.
    pub(super) fn read(der: &[u8]) -> Option<Self> {
        let fields = signed_fields(der)?;
        let has_version = starts_with(fields.first()?, VERSION);
        let [_serial, _algorithm, _issuer, validity, subject, key, rest @ ..] =
            fields.get(usize::from(has_version)..)?
        else {
            return None;
        };
        let [from, until] = &elements(validity)?[..] else { return None };
        Some(Self {
            validity: Validity { from: time(from)?, until: time(until)? },
            subject: name(subject)?,
            public_key: key.clone(),
            extensions: rest.iter().find(|field| starts_with(field, EXTENSIONS)).cloned(),
        })
    }

    /// Its subject alternative names with this tag of `GeneralName`. None if it has the extension twice.
    pub(super) fn alternative_names(&self, tag: u64) -> Vec<String> {
        let Some(extensions) = &self.extensions else { return Vec::new() };
        let Ok(extensions) = parse_ber(extensions, |reader| {
            reader.read_tagged(Tag::context(3), |list| list.collect_sequence_of(extension))
        }) else {
            return Vec::new();
        };
        let mut found = extensions.iter().filter(|(kind, _)| *kind.components() == ALTERNATIVE_NAMES);
        let (Some((_, names)), None) = (found.next(), found.next()) else { return Vec::new() };
        let names = parse_ber(names, |reader| reader.collect_sequence_of(tagged));
        let names = names.unwrap_or_default().into_iter().filter(|name| name.tag() == Tag::context(tag));
        names.filter_map(|name| String::from_utf8(name.value().to_vec()).ok()).collect()
    }
}

/// When a revocation list is current. Without an end it always is; `None`: it is no revocation list.
pub(super) fn validity_of_list(der: &[u8]) -> Option<Validity> {
    let fields = signed_fields(der)?;
    let has_version = starts_with(fields.first()?, INTEGER);
    let [_algorithm, _issuer, from, rest @ ..] = fields.get(usize::from(has_version)..)? else { return None };
    let until = rest.first().and_then(|next| time(next)).unwrap_or(Duration::MAX);
    Some(Validity { from: time(from)?, until })
}

/// Reads a distinguished name.
pub(super) fn name(der: &[u8]) -> Option<Name> {
    let attribute = |reader: BERReader<'_, '_>| {
        reader.read_sequence(|fields| {
            let kind = fields.next().read_oid()?;
            let (value, encoded) = fields.next().read_with_buffer(tagged)?;
            Ok(Attribute { kind, value, encoded: encoded.to_vec() })
        })
    };
    parse_ber(der, |name| name.collect_sequence_of(|part| part.collect_set_of(attribute))).ok()
}

/// The fields of what is signed: the first of the three elements of a certificate or revocation list.
fn signed_fields(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    elements(elements(der)?.first()?)
}

/// The content of an octet string.
pub(super) fn octets(der: &[u8]) -> Option<Vec<u8>> {
    parse_ber(der, tagged).ok()?.as_bytes().map(<[u8]>::to_vec)
}

/// The elements of a sequence, encoded.
pub(super) fn elements(sequence: &[u8]) -> Option<Vec<Vec<u8>>> {
    parse_ber(sequence, |reader| reader.collect_sequence_of(whole)).ok()
}

/// Parses with yasna, after a check of the lengths: yasna overflows when it skips an element with a huge one.
fn parse_ber<T>(der: &[u8], read: impl FnOnce(BERReader<'_, '_>) -> ASN1Result<T>) -> ASN1Result<T> {
    check_lengths(der, MAX_DEPTH).ok_or(ASN1Error::new(ASN1ErrorKind::Invalid))?;
    yasna::parse_ber(der, read)
}

/// `None` unless every element has a tag of one byte, and a definite length that fits into its parent.
fn check_lengths(mut der: &[u8], depth: u8) -> Option<()> {
    while let [tag, first, rest @ ..] = der {
        let (length, rest) = match *first {
            _ if tag & LONG_TAG == LONG_TAG => return None,
            0..=0x7f => (usize::from(*first), rest),
            0x81..=0x84 => {
                let (bytes, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                (bytes.iter().fold(0, |length, byte| (length << 8) | usize::from(*byte)), rest)
            }
            _ => return None,
        };
        let (content, next) = rest.split_at_checked(length)?;
        if tag & CONSTRUCTED != 0 {
            check_lengths(content, depth.checked_sub(1)?)?;
        }
        der = next;
    }
    der.is_empty().then_some(())
}

// The methods themselves are not general enough in their lifetimes.

fn tagged(value: BERReader<'_, '_>) -> ASN1Result<TaggedDerValue> {
    value.read_tagged_der()
}

fn whole(element: BERReader<'_, '_>) -> ASN1Result<Vec<u8>> {
    element.read_der()
}

fn flag(value: BERReader<'_, '_>) -> ASN1Result<bool> {
    value.read_bool()
}

fn starts_with(field: &[u8], byte: u8) -> bool {
    field.first() == Some(&byte)
}

/// An extension: its kind and its content. Between them it may say that it is critical.
fn extension(reader: BERReader<'_, '_>) -> ASN1Result<(ObjectIdentifier, Vec<u8>)> {
    reader.read_sequence(|fields| {
        let kind = fields.next().read_oid()?;
        fields.read_optional(flag)?;
        Ok((kind, fields.next().read_bytes()?))
    })
}

/// Either form of a time; before 1970 counts as 1970.
fn time(der: &[u8]) -> Option<Duration> {
    // RFC 5280 allows only digits and `Z`. With an offset, yasna panics if the time moves beyond the year 9999.
    if !matches!(der, [_tag, _length, digits @ .., b'Z'] if digits.iter().all(u8::is_ascii_digit)) {
        return None;
    }
    let time = parse_ber(der, |reader| {
        Ok(match reader.lookahead_tag()? {
            TAG_UTCTIME => *reader.read_utctime()?.datetime(),
            _ => *reader.read_generalized_time()?.datetime(),
        })
    });
    time.ok().map(|time| Duration::from_secs(u64::try_from(time.unix_timestamp()).unwrap_or(0)))
}
