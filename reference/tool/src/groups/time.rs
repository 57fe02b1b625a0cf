//! The values of `--to-datetime` and `--by-duration`.

use std::time::Duration;

use chrono::{DateTime, Datelike};

use crate::ToolError;

/// Parses an ISO 8601 time into milliseconds since 1970. Without an offset it is UTC, as in Kafka.
pub(super) fn instant(text: &str) -> Result<i64, ToolError> {
    let parse = |text: &str| DateTime::parse_from_str(text, "%Y-%m-%dT%H:%M:%S%.f%#z");
    let mut time = text.trim().to_ascii_uppercase().replace(',', ".");
    if !time.contains('T') {
        time = time.replacen(' ', "T", 1);
    }
    let time = parse(&time).or_else(|_| parse(&format!("{time}Z"))).ok();
    // Negative times have special meanings in ListOffsets; no record is older than 0.
    time.filter(|time| time.year() >= 1970).map(|time| time.timestamp_millis().max(0)).ok_or_else(|| {
        ToolError::Usage(format!(
            "--to-datetime: found '{text}', expected a time since 1970 such as 2026-01-31T12:00:00.000, optionally \
             followed by Z or an offset such as +05:00"
        ))
    })
}

/// Parses an ISO 8601 duration with days, hours, minutes and seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, ToolError> {
    let wrong = || {
        ToolError::Usage(format!("--by-duration: found '{text}', expected a duration such as PT1H30M or P7D"))
    };
    let upper = text.trim().to_ascii_uppercase().replace(',', ".");
    let rest = upper.strip_prefix('P').filter(|rest| !matches!(*rest, "" | "T")).ok_or_else(wrong)?;
    let (days, time) = rest.split_once('T').unwrap_or((rest, ""));
    let mut seconds = 0.0;
    for (part, units) in
        [(days, &[('D', 86_400.0)][..]), (time, &[('H', 3600.0), ('M', 60.0), ('S', 1.0)][..])]
    {
        let mut number = String::new();
        for letter in part.chars() {
            match units.iter().find(|(unit, _)| *unit == letter) {
                Some((_, factor)) => {
                    seconds += number.parse::<f64>().map_err(|_| wrong())? * factor;
                    number.clear();
                }
                None => number.push(letter),
            }
        }
        if !number.is_empty() {
            return Err(wrong());
        }
    }
    Duration::try_from_secs_f64(seconds).map_err(|_| wrong())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_of_days_and_time_adds_up() {
        assert_eq!(duration("P1DT2H3M4.5S").ok(), Some(Duration::from_millis(93_784_500)));
        assert!(duration("1H").is_err() && duration("PT5").is_err());
    }

    #[test]
    fn duration_is_read_in_any_case_and_is_not_empty() {
        assert_eq!(duration("pt1m0,5s").ok(), Some(Duration::from_millis(60_500)));
        assert!(duration("P").is_err() && duration("PT").is_err());
    }

    #[test]
    fn instant_honours_every_form_of_offset() {
        for time in [
            "02T05:00:00.000+0500",
            "02T05:30:00.000+05:30",
            "02T05:00:00+05",
            "01T16:00:00.000-08:00",
            "02T00:00:00.000Z",
            "02 00:00:00",
            "02 01:00:00 +0100",
        ] {
            assert_eq!(instant(&format!("1970-01-{time}")).ok(), Some(86_400_000), "{time}");
        }
        for wrong in [
            "2026-01-31",
            "26-01-31T12:00:00",
            "2026-02-30T12:00:00",
            "2026-01-31T12:00:00.000CET",
            "2026-01-31T12:00:00.000+2500",
        ] {
            assert!(instant(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn instant_without_zone_is_utc() {
        assert_eq!(instant("1970-01-01T00:00:01.500").ok(), Some(1500));
    }
}
