//! `--production`: the cost of all features at once and after a switch, beside TCP proxies that only terminate TLS.
//!
//! Each ratio is taken within a round, so that slow changes of the machine cancel out.

mod copier;
mod deployment;

use std::path::Path;

use super::cell::Cell;
use super::mesh::goal_table;
use super::options::{Options, Side, Subject, Workload};
use super::side::Broker;
use super::subject::Prepared;
use super::{About, Outcome, Results, profile, table};
use deployment::Deployment;

/// What takes a turn in each round.
enum Contender<'a> {
    Own(&'a Deployment),
    Baseline(&'a Deployment),
    Proxy(&'a Prepared),
}

/// Measures, and returns the tables.
pub(super) fn run(options: &Options, dir: &Path) -> Result<String, String> {
    let binary = options.binary.clone().map_or_else(crate::build::pointsman, Ok)?;
    let (about, broker) = (About::new(options), Broker::start(Side::TlsTls, Some(&binary))?);
    let (tls, _) = broker.tls().ok_or("a side without TLS")?;
    let own = Deployment::on_sinks(options, &binary, tls)?;
    if let Some(workload) = options.profile {
        return profile::run_under_perf(workload, &own.target, dir);
    }
    let baseline =
        options.baseline.as_ref().map(|old| Deployment::on_sinks(options, old, tls)).transpose()?;
    let (results, mut outcome) = (Results::create(dir)?, Outcome::default());
    results.write(&about)?;
    let prepared = super::prepare(options, &mut outcome.skipped);
    let mut contenders = vec![Contender::Own(&own)];
    contenders.extend(baseline.iter().map(Contender::Baseline));
    contenders.extend(prepared.iter().filter(|of| of.subject.is_tcp_proxy()).map(Contender::Proxy));
    let (cells, former) = rounds(options, &contenders, &broker, &results)?;
    own.check_translation()?;
    drop((own, baseline));
    let (costs, goals) = (table::of(&cells), goals(&options.workloads, &cells, &former)?);
    super::print(&format!("{}\n\n{costs}{goals}\n", about.text()))?;
    Ok(format!("{}\n{}", copier::run(options, &binary, tls)?, super::notes(&outcome, &results.path)))
}

/// Returns the cells of the subjects, and those of the baseline.
fn rounds(
    options: &Options,
    contenders: &[Contender<'_>],
    broker: &Broker,
    results: &Results,
) -> Result<(Vec<Cell>, Vec<Cell>), String> {
    let (mut cells, mut former) = (Vec::new(), Vec::new());
    for round in 0..options.rounds {
        eprintln!("round {} of {}", round + 1, options.rounds);
        for &workload in &options.workloads {
            for contender in contenders.iter().cycle().skip(round).take(contenders.len()) {
                let (subject, measured) = match contender {
                    Contender::Own(of) | Contender::Baseline(of) => {
                        (Subject::Pointsman, of.measure(workload))
                    }
                    Contender::Proxy(of) => (of.subject, super::measure(options, workload, 0, broker, of)),
                };
                let measured =
                    measured.map_err(|e| format!("{} {}: {e}", workload.name(), subject.name()))?;
                let cell = Cell::new(round, Side::TlsTls, workload, subject, &measured);
                if matches!(contender, Contender::Baseline(_)) {
                    former.push(cell);
                } else {
                    results.write(&cell)?;
                    cells.push(cell);
                }
            }
        }
    }
    Ok((cells, former))
}

fn goals(workloads: &[Workload], cells: &[Cell], former: &[Cell]) -> Result<String, String> {
    let mut rows = Vec::new();
    for &workload in workloads {
        let prices = |cells: &[Cell], subject: Subject| -> Vec<Option<f64>> {
            let chosen = cells.iter().filter(|cell| (cell.workload, cell.subject) == (workload, subject));
            chosen.map(table::price(workload)).collect()
        };
        let own = prices(cells, Subject::Pointsman);
        // Small requests have to match Envoy, and everything else the best proxy, which is each of them.
        let is_rival =
            |of: &&Subject| of.is_tcp_proxy() && (workload != Workload::Small || **of == Subject::Envoy);
        let rivals = Subject::ALL.iter().filter(is_rival).map(|of| (of.name(), prices(cells, *of)));
        for (name, other) in rivals.chain([("the baseline", prices(former, Subject::Pointsman))]) {
            let ratios: Vec<f64> =
                own.iter().zip(other).filter_map(|(own, other)| Some((*own)? / other?)).collect();
            if !ratios.is_empty() {
                rows.push((format!("cost of {}, × {name}", workload.name()), ratios));
            }
        }
    }
    let (names, figures): (Vec<String>, Vec<_>) = rows.into_iter().unzip();
    goal_table(&Vec::from_iter(names.iter().map(|name| (name.as_str(), 1.0))), figures)
}

#[cfg(test)]
mod tests {
    use super::super::{load::Measured, proc::Usage};
    use super::*;

    fn cells(subject: Subject, cpu: [f64; 3]) -> [Cell; 3] {
        cpu.map(|cpu| {
            let usage = Some(Usage { cpu, ..Usage::default() });
            let measured = Measured { bytes: 1, usage, ..Measured::default() };
            Cell::new(0, Side::TlsTls, Workload::Fetch, subject, &measured)
        })
    }

    #[test]
    fn ratios_are_taken_within_a_round_and_only_of_what_has_run() {
        let run = [cells(Subject::Pointsman, [1.0, 4.0, 3.0]), cells(Subject::Nginx, [2.0, 8.0, 1.0])];
        let text = goals(&[Workload::Fetch], &run.concat(), &cells(Subject::Pointsman, [1.0; 3])).unwrap();
        let expected = [
            "| cost of fetch, × nginx | 0.500 | 0.500–3.000 | 1 | reached |",
            "| cost of fetch, × the baseline | 3.000 | 1.000–4.000 | 1 | missed |",
        ];
        assert_eq!(Vec::from_iter(text.lines().skip(2)), expected);
    }
}
