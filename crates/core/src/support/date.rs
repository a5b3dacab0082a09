//! Moments as text. They are written in UTC, as in the log.

use time::{Date, Month, OffsetDateTime, UtcOffset};

/// RFC 3339 of a Unix time in milliseconds: `2026-12-19T18:06:42.123Z`.
pub fn utc(unix_ms: u64) -> String {
    let seconds = i64::try_from(unix_ms / 1_000).unwrap_or(i64::MAX);
    let at = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let ((year, month, day), (hour, minute, second)) = (at.to_calendar_date(), at.to_hms());
    let month = u8::from(month);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", unix_ms % 1_000)
}

/// Unix time in milliseconds of `2026-12-19` (UTC), `2026-12-19T18:06Z`, `2026-12-19 19:06:42.123+01:00` or `1797703602123`.
pub fn parse_utc(text: &str) -> Option<u64> {
    // A shorter number is more likely a year, or in seconds.
    if let Ok(unix_ms @ 1_000_000_000_000..10_000_000_000_000) = text.parse::<u64>() {
        return Some(unix_ms);
    }
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00Z"));
    let (year, rest) = date.split_once('-')?;
    let (month, day) = rest.split_once('-')?;
    let month = Month::try_from(month.parse::<u8>().ok()?).ok()?;
    let date = Date::from_calendar_date(year.parse().ok()?, month, day.parse().ok()?).ok()?;
    let (time, zone) = time.split_at(time.find(['Z', 'z', '+', '-'])?);
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let digits = Some(fraction).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_digit()))?;
    let ms: i64 = format!("{digits:0<3.3}").parse().ok()?;
    let mut parts = time.splitn(3, ':').map(|part| part.parse().ok());
    let at = date.with_hms(parts.next()??, parts.next()??, parts.next().unwrap_or(Some(0))?).ok()?;
    u64::try_from(at.assume_offset(offset(zone)?).unix_timestamp() * 1_000 + ms).ok()
}

/// `Z`, `+01:00`, `-0530` or `+01`.
fn offset(zone: &str) -> Option<UtcOffset> {
    let (sign, digits) = match zone.as_bytes() {
        b"Z" | b"z" => return Some(UtcOffset::UTC),
        [b'+', digits @ ..] => (1, digits),
        [b'-', digits @ ..] => (-1, digits),
        _ => return None,
    };
    let digits = match *digits {
        [a, b] => [a, b, b'0', b'0'],
        [a, b, c, d] | [a, b, b':', c, d] => [a, b, c, d],
        _ => return None,
    };
    let [a, b, c, d] = digits.map(|digit| i8::try_from(char::from(digit).to_digit(10)?).ok());
    UtcOffset::from_hms(sign * (10 * a? + b?), sign * (10 * c? + d?), 0).ok()
}

#[cfg(test)]
mod tests {
    use super::{parse_utc, utc};

    #[test]
    fn a_moment_is_the_same_at_every_offset() {
        let at = 1_798_380_000_000_u64;
        for minutes in -14 * 60..=14 * 60_i64 {
            let local = utc(at.saturating_add_signed(minutes * 60_000))
                .replace('Z', if minutes < 0 { "-" } else { "+" });
            for colon in [":", ""] {
                let text = format!("{local}{:02}{colon}{:02}", minutes.abs() / 60, minutes.abs() % 60);
                assert_eq!(parse_utc(&text), Some(at), "{text}");
            }
        }
        assert_eq!(
            ["2026-12-27 15:00+01", "2026-12-27t14:00z", "1798380000000"].map(parse_utc),
            [Some(at); 3]
        );
        for zone in ["", "+", "+1", "+01:60", "+99:00", "+-1:00", "+é", "Z+01"] {
            assert_eq!(parse_utc(&format!("2026-12-27T15:00{zone}")), None, "{zone}");
        }
        assert_eq!(["2026", "1798380000", "1970-01-01T00:00+01:00"].map(parse_utc), [None; 3]);
    }

    #[test]
    fn a_moment_is_written_as_in_the_log() {
        assert_eq!(utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(utc(1_709_210_096_007), "2024-02-29T12:34:56.007Z");
        assert_eq!(parse_utc("2024-02-29T12:34:56.007Z"), Some(1_709_210_096_007));
        let fractions =
            ["9", "123456", "x"].map(|digits| parse_utc(&format!("1970-01-01T00:00:00.{digits}Z")));
        assert_eq!(fractions, [Some(900), Some(123), None]);
        assert_eq!(utc(u64::MAX).len(), "1970-01-01T00:00:00.000Z".len(), "out of range, and no panic");
    }
}
