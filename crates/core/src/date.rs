//! Moments as text, always in UTC, as in the log.

use time::{Date, Month, OffsetDateTime};

/// RFC 3339 of a Unix time in milliseconds: `2026-12-19T18:06:42.123Z`.
pub fn utc(unix_ms: u64) -> String {
    let seconds = i64::try_from(unix_ms / 1_000).unwrap_or(i64::MAX);
    let at = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let ((year, month, day), (hour, minute, second)) = (at.to_calendar_date(), at.to_hms());
    let month = u8::from(month);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", unix_ms % 1_000)
}

/// Unix time in milliseconds of `2026-12-19`, `2026-12-19T18:06Z` or `2026-12-19T18:06:42.123Z`.
pub fn parse_utc(text: &str) -> Option<u64> {
    let (date, time) = text.split_once('T').unwrap_or((text, "00:00Z"));
    let (year, rest) = date.split_once('-')?;
    let (month, day) = rest.split_once('-')?;
    let month = Month::try_from(month.parse::<u8>().ok()?).ok()?;
    let date = Date::from_calendar_date(year.parse().ok()?, month, day.parse().ok()?).ok()?;
    let time = time.strip_suffix('Z').or(time.strip_suffix("+00:00"))?;
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let digits = Some(fraction).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_digit()))?;
    let ms: i64 = format!("{digits:0<3.3}").parse().ok()?;
    let mut parts = time.splitn(3, ':').map(|part| part.parse().ok());
    let at = date.with_hms(parts.next()??, parts.next()??, parts.next().unwrap_or(Some(0))?).ok()?;
    u64::try_from(at.assume_utc().unix_timestamp() * 1_000 + ms).ok()
}

#[cfg(test)]
mod tests {
    use super::utc;

    #[test]
    fn a_moment_is_written_as_in_the_log() {
        assert_eq!(utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(utc(1_709_210_096_007), "2024-02-29T12:34:56.007Z");
        assert_eq!(super::parse_utc("2024-02-29T12:34:56.007Z"), Some(1_709_210_096_007));
        let fractions =
            ["9", "123456", "x"].map(|digits| super::parse_utc(&format!("1970-01-01T00:00:00.{digits}Z")));
        assert_eq!(fractions, [Some(900), Some(123), None]);
        assert_eq!(utc(u64::MAX).len(), "1970-01-01T00:00:00.000Z".len(), "out of range, and no panic");
    }
}
