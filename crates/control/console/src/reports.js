// The open reports of a chain's failovers: what each has cost.

import { below, post, request } from "./api.js";
import { Confirmation } from "./dialog.js";
import { useForm } from "./form.js";
import { count, date, number } from "./format.js";
import { card, command, download, failure, html, table, twoLines, when } from "./ui.js";
import { useState } from "./vendor/hooks.js";

/** @typedef {import("./chain.js").NamedChain} NamedChain */
/** @typedef {NonNullable<Api.Chain["failover_reports"]>[number]} Report */

/** The reports whose failover has, or may have, cost records. @param {Api.Chain} chain */
export const graveReports = (chain) => (chain.failover_reports ?? []).filter((report) => report.needs_attention);

/** @param {Report} report @returns {Generator<string>} */
function* costs({ from, lost_records: lost, missing_records: missing, discarded_records: discarded, uncertain_partitions }) {
  if (lost) yield `at least ${count(lost, "record")} lost with ${from}`;
  if (missing) yield `at least ${count(missing, "record")} only on ${from}`;
  if (discarded) yield `${count(discarded, "record")} discarded`;
  if (uncertain_partitions) yield `${count(uncertain_partitions, "partition")} may lack records that are not counted`;
}

/** @param {NamedChain} of @param {string} page @returns {Generator<import("./problems.js").Problem>} */
export function* reportProblems({ chain, label }, page) {
  for (const report of graveReports(chain))
    yield [
      report.lost_records ? "bad" : "warn",
      `Failover report ${report.id} of ${label}: ${[...costs(report)].join("; ")}`,
      page,
    ];
}

/** @param {{ of: NamedChain, session: Api.Session }} props */
export function ReportsCard({ of, session }) {
  const [closing, setClosing] = useState(/** @type {Report | null} */ (null));
  const [error, setError] = useState(/** @type {import("./api.js").Failure | undefined} */ (undefined));
  /** @param {Report} report */
  const path = ({ id }) => below(of.owner.name, "failovers", String(id));
  /** @param {Report} report */
  const save = async (report) =>
    download(`failover-${report.id}.csv`, await (await request(`${path(report)}?format=csv`)).blob());
  /** @param {Report} report */
  const actions = (report) => html`<div class="row">
    <button onClick=${() => save(report).then(() => setError(undefined), setError)}>Export as CSV</button>
    ${command(session, "Close…", () => setClosing(report))}
  </div>`;
  const rows = table(of.chain.failover_reports ?? [], [
    ["Report", (report) => twoLines(report.id, `${report.from} → ${report.to}`)],
    ["When", (report) => twoLines(when(report.at_ms), date(report.at_ms))],
    ["Lost", (report) => number(report.lost_records), "figure"],
    ["Missing", (report) => number(report.missing_records), "figure"],
    ["Late", (report) => number(report.late_records), "figure"],
    ["Discarded", (report) => number(report.discarded_records), "figure"],
    ["Uncertain partitions", (report) => number(report.uncertain_partitions), "figure"],
    ["Actions", actions, "actions"],
  ]);
  return html`${rows && card(`Open failover reports of ${of.label}`, [failure(error), rows])}
    ${closing && html`<${CloseDialog} report=${closing} path=${path(closing)} onClose=${() => setClosing(null)} />`}`;
}

/** @param {{ report: Report, path: string, onClose: () => void }} props */
function CloseDialog({ report, path, onClose }) {
  const { values, inputs } = useForm(() => [{ key: "reason", label: "Reason", long: true }], {});
  const act = () => post(`${path}/close`, values);
  return html`<${Confirmation} title="Close failover report ${report.id}" confirm="Close report" act=${act} onClose=${onClose}>
    <p>The status and the console stop showing it. Export it first if producers still have to resend records.</p>
    <div class="fields">${inputs}</div>
  <//>`;
}
