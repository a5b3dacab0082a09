//! The compression of the records in a batch, in the framings that Kafka uses.

use flate2::{Compression, bufread::MultiGzDecoder, write::GzEncoder};
use lz4_flex::frame::{BlockSize, FrameDecoder, FrameEncoder, FrameInfo};
use std::{
    borrow::Cow,
    io::{self, BufRead, Read, Write},
};

/// The start of snappy-java's stream format: its name, its version, and the oldest version that reads it. librdkafka writes a bare block.
const SNAPPY_JAVA: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
const SNAPPY_BLOCK: usize = 32 << 10;

/// A codec, with its number in the attributes of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    /// No compression.
    None = 0,
    /// RFC 1952.
    Gzip = 1,
    /// One block, or the stream format of snappy-java.
    Snappy = 2,
    /// The frame format, with independent blocks.
    Lz4 = 3,
    /// RFC 8878.
    Zstd = 4,
}

impl Codec {
    /// All codecs, by their numbers.
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// The codec of a batch with these attributes.
    pub fn of(attributes: i16) -> io::Result<Self> {
        let number = attributes.cast_unsigned() & 7;
        Self::ALL
            .get(usize::from(number))
            .copied()
            .ok_or_else(|| io::Error::other(format!("unknown codec {number}")))
    }

    /// The plain records. Fails if they are invalid, or would grow beyond `limit` bytes.
    pub fn decompress(self, records: &[u8], limit: usize) -> io::Result<Cow<'_, [u8]>> {
        Ok(Cow::Owned(match self {
            Self::None => return Ok(Cow::Borrowed(records)),
            Self::Gzip => read(&mut MultiGzDecoder::new(records), limit)?,
            Self::Snappy => read_snappy(records, limit)?,
            Self::Lz4 => read_lz4(records, limit)?,
            Self::Zstd => read(&mut zstd::Decoder::with_buffer(records)?, limit)?,
        }))
    }

    /// Appends the compressed records, at a fast level.
    pub fn compress(self, records: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
        match self {
            Self::None => out.extend_from_slice(records),
            Self::Gzip => {
                let mut encoder = GzEncoder::new(out, Compression::new(3));
                encoder.write_all(records)?;
                encoder.finish()?;
            }
            Self::Snappy => {
                out.extend_from_slice(SNAPPY_JAVA);
                let mut encoder = snap::raw::Encoder::new();
                for block in records.chunks(SNAPPY_BLOCK) {
                    let block = encoder.compress_vec(block)?;
                    out.extend_from_slice(
                        &u32::try_from(block.len()).map_err(io::Error::other)?.to_be_bytes(),
                    );
                    out.extend_from_slice(&block);
                }
            }
            Self::Lz4 => {
                let mut encoder =
                    FrameEncoder::with_frame_info(FrameInfo::new().block_size(BlockSize::Max64KB), out);
                encoder.write_all(records)?;
                encoder.finish()?;
            }
            Self::Zstd => {
                out.extend_from_slice(&zstd::bulk::compress(records, zstd::DEFAULT_COMPRESSION_LEVEL)?);
            }
        }
        Ok(())
    }
}

fn read(decoder: &mut dyn Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    decoder.take((limit as u64).saturating_add(1)).read_to_end(&mut plain)?;
    check_size(plain.len(), limit).map(|()| plain)
}

/// Takes whole blocks. A growing buffer would be cleared and moved several times for each small batch.
fn read_lz4(records: &[u8], limit: usize) -> io::Result<Vec<u8>> {
    let (mut decoder, mut plain) = (FrameDecoder::new(records), Vec::new());
    while let block @ [_, ..] = decoder.fill_buf()? {
        let size = block.len();
        check_size(plain.len() + size, limit)?;
        plain.extend_from_slice(block);
        decoder.consume(size);
    }
    Ok(plain)
}

fn read_snappy(records: &[u8], limit: usize) -> io::Result<Vec<u8>> {
    let mut plain = Vec::new();
    let mut append = |block: &[u8]| {
        let start = plain.len();
        let end = start.saturating_add(snap::raw::decompress_len(block)?);
        check_size(end, limit)?;
        plain.resize(end, 0);
        io::Result::Ok(snap::raw::Decoder::new().decompress(block, &mut plain[start..])?)
    };
    let Some(mut rest) = records.get(SNAPPY_JAVA.len()..).filter(|_| records.starts_with(&SNAPPY_JAVA[..8]))
    else {
        append(records)?;
        return Ok(plain);
    };
    while !rest.is_empty() {
        let next = rest
            .split_first_chunk()
            .and_then(|(size, rest)| rest.split_at_checked(u32::from_be_bytes(*size) as usize));
        let (block, after) = next.ok_or(io::ErrorKind::UnexpectedEof)?;
        append(block)?;
        rest = after;
    }
    Ok(plain)
}

fn check_size(size: usize, limit: usize) -> io::Result<()> {
    if size > limit {
        Err(io::Error::other(format!("its records have more than {limit} bytes")))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compressed(codec: Codec, plain: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        codec.compress(plain, &mut out).unwrap();
        out
    }

    #[test]
    fn records_come_back_up_to_the_limit_and_no_further() {
        let plain = b"0123456789".repeat(10_000);
        let mut all =
            Vec::from_iter(Codec::ALL[1..].iter().map(|codec| (*codec, compressed(*codec, &plain))));
        all.push((Codec::Snappy, snap::raw::Encoder::new().compress_vec(&plain).unwrap()));
        for (codec, packed) in all {
            assert_eq!(codec.decompress(&packed, plain.len()).unwrap(), plain, "{codec:?}");
            let error = codec.decompress(&packed, plain.len() - 1).unwrap_err();
            assert!(error.to_string().contains("more than 99999 bytes"), "{codec:?}: {error}");
        }
    }

    /// Each frame has `abc` as a literal, as its format describes it.
    #[test]
    fn frames_of_other_encoders_are_read() {
        let gzip = b"\x1f\x8b\x08\0\0\0\0\0\0\xff\x01\x03\0\xfc\xffabc\xc2\x41\x24\x35\x03\0\0\0";
        for (codec, frames) in [
            (Codec::Gzip, gzip.repeat(2)),
            (Codec::Snappy, [&SNAPPY_JAVA[..], &b"\0\0\0\x05\x03\x08abc".repeat(2)].concat()),
            (Codec::Lz4, b"\x04\x22\x4d\x18\x60\x40\x82\x03\0\0\x80abc\x03\0\0\x80abc\0\0\0\0".to_vec()),
            (Codec::Zstd, b"\x28\xb5\x2f\xfd\x20\x03\x19\0\0abc".repeat(2)),
        ] {
            assert_eq!(&*codec.decompress(&frames, 6).unwrap(), b"abcabc", "{codec:?}");
        }
    }

    #[test]
    fn lz4_has_the_independent_blocks_that_kafka_demands() {
        assert_eq!(compressed(Codec::Lz4, &vec![7; 100_000])[..7], *b"\x04\x22\x4d\x18\x60\x40\x82");
    }

    #[test]
    fn three_bits_of_the_attributes_name_the_codec() {
        assert_eq!(Codec::ALL.map(|codec| Codec::of(codec as i16 | !7).unwrap()), Codec::ALL);
        assert_eq!(Codec::of(5).unwrap_err().to_string(), "unknown codec 5");
    }

    #[test]
    fn damaged_records_stay_within_the_limit() {
        for codec in &Codec::ALL[1..] {
            let packed = compressed(*codec, &b"abc".repeat(100));
            for at in 0..packed.len() {
                let mut damaged = packed.clone();
                damaged[at] ^= 0xff;
                for input in [&damaged, &packed[..at]] {
                    assert!(codec.decompress(input, 300).map_or(0, |plain| plain.len()) <= 300);
                }
            }
        }
    }
}
