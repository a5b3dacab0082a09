//! The results of `--scale`: medians over the rounds, as tables and as curves.

use std::collections::BTreeSet;

use serde::Serialize;

use super::super::load::storm::Storm;
use super::super::mesh::goal_table;
use super::super::stats::{interval, median};
use super::super::table::layout;
use super::axis::Axis;
use super::chart::{Curve, Row};

/// All clients of a storm must be served within this time.
const STORM_SECONDS: f64 = 5.0;
/// `MIN_MEMORY` and `LIGHT_CONNECTION` of Pointsman's limits, in bytes.
const MEMORY: (u64, u64) = (32 << 20, 16 << 10);

/// One point in one round, as it is written to the results.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Reading {
    pub(super) round: usize,
    pub(super) axis: &'static str,
    pub(super) size: usize,
    /// `None`: no request was answered in the measured time.
    pub(super) cpu_us_per_request: Option<f64>,
    pub(super) rest_cpu_ms_per_s: f64,
    pub(super) resident_mib: f64,
}

type Figure = fn(&Reading) -> Option<f64>;

const FIGURES: [(&str, Figure); 3] = [
    ("CPU µs per small request", |r| r.cpu_us_per_request),
    ("CPU ms per second at rest", |r| Some(r.rest_cpu_ms_per_s)),
    ("resident MiB", |r| Some(r.resident_mib)),
];

/// The measured points of an axis, in order.
fn sizes(readings: &[Reading], axis: Axis) -> Vec<usize> {
    let sizes: BTreeSet<usize> = readings.iter().filter(|r| r.axis == axis.name()).map(|r| r.size).collect();
    sizes.into_iter().collect()
}

/// A figure of one point, for each round.
fn rounds(readings: &[Reading], axis: Axis, size: usize, figure: Figure) -> Vec<f64> {
    readings.iter().filter(|r| (r.axis, r.size) == (axis.name(), size)).filter_map(figure).collect()
}

/// A line for each point, with its ratios to the first point of its axis.
pub(super) fn table(readings: &[Reading]) -> String {
    let heading = std::iter::once("").chain(FIGURES.iter().flat_map(|(name, _)| [*name, "× first"]));
    let mut rows: Vec<Vec<String>> = vec![heading.map(str::to_owned).collect()];
    for axis in Axis::ALL {
        let sizes = sizes(readings, axis);
        for size in &sizes {
            let mut row = vec![format!("{}: {size}", axis.name())];
            for (_, figure) in FIGURES {
                let first = median(&rounds(readings, axis, sizes[0], figure));
                row.extend(cells(&rounds(readings, axis, *size, figure), first));
            }
            rows.push(row);
        }
    }
    layout(&rows)
}

/// The median with its interval, and its ratio to `first`.
fn cells(values: &[f64], first: Option<f64>) -> [String; 2] {
    let Some((middle, (low, high))) = median(values).zip(interval(values)) else {
        return ["-", "-"].map(str::to_owned);
    };
    let spread = if values.len() > 1 { format!(" [{low:.2}–{high:.2}]") } else { String::new() };
    let ratio = first.filter(|first| *first > 0.0).map(|first| format!("{:.2}", middle / first));
    [format!("{middle:.2}{spread}"), ratio.unwrap_or_else(|| "-".to_owned())]
}

/// The medians, for the image.
pub(super) fn curves(readings: &[Reading]) -> Vec<Row> {
    let curve = |axis: Axis, figure: Figure| {
        let point = |size: usize| Some((size, median(&rounds(readings, axis, size, figure))?));
        Curve { axis: axis.name(), points: sizes(readings, axis).into_iter().filter_map(point).collect() }
    };
    FIGURES
        .map(|(title, figure)| Row { title, curves: Axis::ALL.map(|axis| curve(axis, figure)).into() })
        .into()
}

/// The goals of a storm, from its rounds.
pub(super) fn storm_table(storms: &[Storm]) -> Result<String, String> {
    let &Storm { clients, connected, .. } = storms.first().ok_or("no storm was measured")?;
    let mib = (MEMORY.0 + MEMORY.1 * connected as u64).div_ceil(1 << 20);
    let together = if connected < clients { format!("{connected} at a time") } else { "at once".to_owned() };
    let time = format!("seconds until {clients} clients that reconnect {together} are served");
    let figures: Vec<Vec<f64>> =
        vec![storms.iter().map(|s| s.seconds).collect(), storms.iter().map(|s| s.peak_mib).collect()];
    let mut table =
        goal_table(&[(time.as_str(), STORM_SECONDS), ("peak MiB meanwhile", mib as f64)], figures)?;
    if connected < clients {
        // A smaller storm can miss the goal, but cannot show that it is reached.
        table = table.replace("| reached |", &format!("| reached for {connected} only |"));
    }
    let retries: u64 = storms.iter().map(|storm| storm.retries).sum();
    Ok(format!("{table}\n\nretries of these clients in all rounds: {retries}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_point_is_compared_with_the_first_of_its_axis() {
        let reading = |axis: Axis, size: usize, cpu: f64| Reading {
            round: 0,
            axis: axis.name(),
            size,
            cpu_us_per_request: Some(cpu),
            rest_cpu_ms_per_s: 0.0,
            resident_mib: 16.0,
        };
        let chains = [(1, 4.0), (20, 5.0), (20, 7.0)].map(|(size, cpu)| reading(Axis::Chains, size, cpu));
        let readings = [&[reading(Axis::Clusters, 1, 2.0)], &chains[..]].concat();

        let text = table(&readings);

        let last = text.lines().next_back().unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(last, "chains: 20 6.00 [5.00–7.00] 1.50 0.00 [0.00–0.00] - 16.00 [16.00–16.00] 1.00");
        assert_eq!(curves(&readings)[0].curves[3].points, [(1, 4.0), (20, 6.0)]);
    }

    #[test]
    fn a_storm_is_judged_by_its_time_and_its_memory() {
        let storm = Storm { clients: 10_000, connected: 10_000, seconds: 5.5, retries: 3, peak_mib: 150.0 };

        let text = storm_table(&[storm]).unwrap();

        assert!(text.contains("| 5 | missed |") && text.contains("| 189 | reached |"), "{text}");
        let text = storm_table(&[Storm { connected: 9_600, ..storm }]).unwrap();
        assert!(text.contains("9600 at a time") && text.contains("| 5 | missed |"), "{text}");
        assert!(text.contains("| 182 | reached for 9600 only |"), "{text}");
    }

    #[cfg(feature = "sim")]
    #[test]
    fn the_memory_of_a_storm_is_that_of_the_limits() {
        use pointsman_core::limits::{LIGHT_CONNECTION, MIN_MEMORY};

        assert_eq!(MEMORY, (MIN_MEMORY, LIGHT_CONNECTION));
    }
}
