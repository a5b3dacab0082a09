// The report on one switch. It needs no script, so the page and the exported file show the same.

import { cause, move } from "./chain.js";
import { BYTES, legend, REQUESTS, rates } from "./chart.js";
import { clock, date, duration, number, words } from "./format.js";
import { card, download, facts, heading, html, name, table, twoLines } from "./ui.js";
import { render } from "./vendor/preact.js";

/** @type {Record<Api.Timeline["steps"][number]["step"], [string, string]>} */
const STEPS = {
  signal: ["Signal", "The first sign of trouble"],
  verdict: ["Verdict", "The switch is decided"],
  fence: ["Fence", "No new Produce request goes to the old cluster"],
  active: ["New cluster active", "Requests that waited go on"],
  first_acknowledged: ["First partition acknowledged", "The new cluster has written a batch"],
  last_acknowledged: ["Last partition acknowledged", "Of those that were written to during the recording"],
  consumers_moved: ["Consumers moved", "The consumer drain has ended"],
  first_fetch: ["Consumers fetch", "The new cluster has answered a Fetch"],
};

/** @param {number} part */
const percent = (part) => `${(part * 100).toFixed(2)}%`;

/** @param {Api.Timeline} line @param {Api.Sample[]} samples at least two @param {import("./chart.js").Measure} measure */
function plot({ steps }, samples, measure) {
  const [from, to, zero] = [samples[0][0], samples[samples.length - 1][0], steps[0].ms];
  /** @param {number} ms */
  const x = (ms) => Math.max(0, Math.min(1, (ms - from) / (to - from)));
  const series = measure.series.map(([, column]) => rates(samples, column));
  const peak = Math.max(10, ...series.flat());
  const unit = 10 ** Math.floor(Math.log10(peak));
  const top = Math.ceil(peak / unit) * unit;
  const paths = series.map((values, n) => {
    const stairs = values.map(
      (rate, i) => `V${(100 - (rate / top) * 100).toFixed(1)}H${(x(samples[i + 1][0]) * 1000).toFixed(1)}`,
    );
    return html`<path class="series-${n}" d="M-9 110${stairs.join("")}H1009V110" />`;
  });
  const every = ([1, 2, 5].find((seconds) => to - from < seconds * 7000) ?? 10) * 1000;
  const ticks = Array.from({ length: 8 }, (_, i) => (Math.ceil((from - zero) / every) + i) * every).filter(
    (ms) => zero + ms <= to,
  );
  // Steps that are close together share a label.
  /** @type {{ at: number, first: number, last: number }[]} */
  const labels = [];
  for (const [i, { ms }] of steps.entries()) {
    const near = labels.find((label) => x(ms) - label.at < 0.07);
    if (near) near.last = i + 1;
    else labels.push({ at: x(ms), first: i + 1, last: i + 1 });
  }
  return html`<figure>${legend(measure)}
    <div class="plot"><svg role="img" aria-label="${measure.unit} around the switch, at most ${measure.format(peak)}">
      ${[0, 0.5, 1].map((y) => html`<line x2="100%" y1=${percent(y)} y2=${percent(y)} />`)}
      ${[0, 0.5, 1].map((y) => html`<text x="-8" y=${percent(y)} dy="4" text-anchor="end">${measure.format(top * (1 - y))}</text>`)}
      ${ticks.map((ms) => html`<text x=${percent(x(zero + ms))} y="100%" dy="18">${ms > 0 && "+"}${ms / 1000} s</text>`)}
      <svg viewBox="0 0 1000 100" preserveAspectRatio="none">${paths.reverse()}</svg>
      ${steps.map(({ ms }) => html`<line class="mark" x1=${percent(x(ms))} x2=${percent(x(ms))} y2="100%" />`)}
      ${labels.map(({ at, first, last }) => html`<text class="mark" x=${percent(at)} y="-7">${first}${last > first && `–${last}`}</text>`)}
    </svg></div>
  </figure>`;
}

/** @param {Api.Timeline} line @param {boolean} whole all samples, or only those near the steps */
function plots(line, whole) {
  const [first, last] = [line.steps[0].ms, line.steps[line.steps.length - 1].ms];
  const samples = line.samples.filter(([ms]) => whole || (ms >= first - 1200 && ms <= last + 1700));
  // Passthrough mode counts no requests.
  const measure = samples.some(([, produces, fetches]) => produces + fetches > 0) ? REQUESTS : BYTES;
  const title = whole ? "The whole recording" : "Traffic around the switch";
  return samples.length > 1 && card(title, html`<div class="body">${plot(line, samples, measure)}</div>`);
}

/** @param {Api.Timeline} line */
function waterfall({ steps, origin_ms }) {
  const zero = steps[0].ms;
  const span = Math.max(1, steps[steps.length - 1].ms - zero);
  /** @param {number} from @param {number} to */
  const bar = (from, to) => html`<svg class="bar" aria-hidden="true">
    <rect x=${percent((from - zero) / span)} width=${percent((to - from) / span)} y="2" height="8" rx="4" />
    <circle cx=${percent((to - zero) / span)} cy="6" r="5" />
  </svg>`;
  return table(
    [...steps.entries()],
    [
      ["Step", ([i, { step }]) => html`<div class="step"><b>${i + 1}</b>${twoLines(...STEPS[step])}</div>`],
      ["Progress", ([i, { ms }]) => bar(steps[i - 1]?.ms ?? ms, ms), "prose"],
      ["After", ([, { ms }]) => duration(ms - zero), "figure"],
      ["UTC", ([, { ms }]) => clock(origin_ms + ms), "figure"],
    ],
  );
}

/** @param {string} owner @param {Api.Switch} entry @param {Api.Timeline | undefined} line @param {import("./ui.js").View} [actions] */
export function report(owner, entry, line, actions) {
  /** @param {string} wanted */
  const after = (wanted) => line?.steps.filter(({ step }) => step === wanted).map(({ ms }) => duration(ms - line.steps[0].ms))[0];
  const figures = {
    "Switched after": after("active"),
    "Last partition after": after("last_acknowledged"),
    "Consumers after": after("first_fetch"),
    Partitions: line?.partitions && number(line.partitions),
    "Stranded records": entry.stranded && number(entry.stranded.records),
  };
  const { drain, transactions, interrupted } = entry;
  const why = facts({
    Why: html`${cause(entry)} ${entry.reason}`,
    "Ordered by": entry.caller,
    Drain: drain && `${duration(drain.took_ms)}, ${words(drain.ended)}`,
    Transactions: transactions && `waited ${duration(transactions.took_ms)}, aborted ${transactions.aborted}`,
    "Interrupted transactions": interrupted && `${number(interrupted.total)} on ${interrupted.cluster}`,
  });
  const stranded = table(entry.stranded?.topics ?? [], [
    ["Topic", (row) => name(row.topic)],
    ["Slowest group", (row) => name(row.group)],
    ["Records", (row) => number(row.records), "figure"],
  ]);
  return html`
    ${heading(move(entry), `${owner}${line?.chain ? `/${line.chain}` : ""} · ${date(entry.at_ms)} · generation ${entry.generation}`, actions)}
    ${facts(figures, "stats")}
    <div class="card body">${why}</div>
    ${line && [plots(line, false), card("Time line", waterfall(line)), plots(line, true)]}
    ${stranded && card(`Stranded on ${entry.stranded?.cluster}`, stranded)}`;
}

/** Saves the report as one file without scripts or references. @param {Api.Timeline} line */
export function exportReport(line) {
  const main = document.createElement("main");
  render(report(line.virtual_cluster, line.switch, line, line.recording && "Exported during the recording"), main);
  const title = Object.assign(document.createElement("title"), {
    textContent: `Switch ${move(line.switch)}, ${date(line.switch.at_ms)}`,
  });
  const rules = [...document.styleSheets].flatMap((sheet) => (sheet.href?.endsWith("/style.css") ? [...sheet.cssRules] : []));
  const text = `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
${title.outerHTML}<style>${rules.map((rule) => rule.cssText).join("\n")}</style>${main.outerHTML}</html>\n`;
  download(`switch-${line.virtual_cluster}-${line.switch.generation}.html`, new Blob([text], { type: "text/html" }));
}
