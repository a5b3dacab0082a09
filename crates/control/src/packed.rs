//! Compressed JSON as text, for lists that pass through etcd.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::{Compression, read::ZlibDecoder, write::ZlibEncoder};
use pointsman_core::limits::FLEET_EXPANDED;
use serde::{Serialize, de::DeserializeOwned};
use std::io::{self, BufReader, Read, Write};

pub(crate) fn pack(value: &impl Serialize) -> io::Result<String> {
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(&serde_json::to_vec(value)?)?;
    Ok(STANDARD.encode(encoder.finish()?))
}

/// `None`: the text is damaged, too large, or of another type.
pub(crate) fn unpack<T: DeserializeOwned>(text: &str) -> Option<T> {
    let bytes = STANDARD.decode(text).ok()?;
    serde_json::from_reader(BufReader::new(ZlibDecoder::new(&bytes[..]).take(FLEET_EXPANDED))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_changed_byte_gives_no_other_value(value: Vec<String>, at: usize, bits: u8) {
            let mut bytes = STANDARD.decode(pack(&value).unwrap()).unwrap();
            assert_eq!(unpack(&STANDARD.encode(&bytes)), Some(value.clone()));
            let at = at % bytes.len();
            bytes[at] ^= bits;
            assert!(unpack::<Vec<String>>(&STANDARD.encode(bytes)).is_none_or(|read| read == value));
        }
    }
}
