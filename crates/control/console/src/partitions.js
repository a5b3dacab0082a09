// A topic's partitions with their leaders, a picture of which cluster holds which offsets, and its settings.

import { below, useApi, withQuery } from "./api.js";
import { bytes, count, duration, number } from "./format.js";
import { usePages } from "./list.js";
import { badge, card, html, loaded, notice, table, twoLines } from "./ui.js";
import { useState } from "./vendor/hooks.js";

/** @type {Record<Api.OffsetRange["role"], [tone: import("./ui.js").Tone, meaning: string]>} */
const ROLES = {
  served: ["good", "consumers read here"],
  copy: ["info", "copy"],
  left_out: ["warn", "out of reach"],
  separate: ["plain", "separate log"],
};
/** Shown even if they are defaults. */
const MAIN_SETTINGS = ["cleanup.policy", "max.message.bytes", "min.insync.replicas", "retention.bytes", "retention.ms"];
const LISTED_RANGES = 3;

/** @param {import("./ui.js").Page} page */
export function Partitions({ status, params: { virtual_cluster, topic } }) {
  const pages = usePages(12);
  /** @type {import("./api.js").Loaded<Api.TopicDetails>} */
  const answer = useApi(withQuery(below(virtual_cluster, "topics", topic), pages.query), { version: status.generation });
  return loaded(answer, ({ chains }) =>
    chains.map((on) => [
      on.problem && notice("warn", on.problem),
      card(`Partitions on ${on.cluster}`, [partitionTable(on), pages.pager(on.total)], legend(on)),
      on.settings.length > 0 && html`<${Settings} on=${on} />`,
    ]),
  );
}

/** @param {Api.TopicOnChain} on */
const legend = (on) =>
  [...new Set(on.partitions.flatMap((p) => p.ranges.map((range) => range.role)))].map((role) => badge(...ROLES[role]));

/** @param {Api.TopicOnChain} on */
const partitionTable = (on) =>
  table(on.partitions, [
    ["Partition", (p) => p.partition],
    ["Leader", (p) => (p.leader === null ? badge("bad", "none") : twoLines(`node ${p.leader}`, p.broker))],
    ["Replicas", replicas],
    ["Which cluster holds which offsets", (p) => picture(p.ranges), "wide"],
  ]);

/** @param {Api.TopicOnChain["partitions"][number]} partition */
function replicas({ replicas, in_sync }) {
  const behind = replicas.filter((node) => !in_sync.includes(node));
  if (!replicas.length) return "–";
  return twoLines(replicas.join(", "), behind.length ? badge("warn", `not in sync: ${behind.join(", ")}`) : "all in sync");
}

/** Places offsets from 0 to 100. Those that no cluster holds take no room. @param {Api.OffsetRange[]} ranges */
function scale(ranges) {
  const sorted = ranges.toSorted((a, b) => a.first - b.first);
  /** @param {number} offset */
  function heldBelow(offset) {
    let [held, reached] = [0, 0];
    for (const { first, end } of sorted) {
      held += Math.max(0, Math.min(offset, end ?? first) - Math.max(first, reached));
      reached = Math.max(reached, end ?? first);
    }
    return held;
  }
  const all = Math.max(1, heldBelow(Infinity));
  return (/** @type {number} */ offset) => (100 * heldBelow(offset)) / all;
}

/** @param {Api.OffsetRange} range */
function offsets({ first, end }) {
  if (end === null) return `from ${number(first)}`;
  return end > first ? `${number(first)}–${number(end - 1)}` : `empty at ${number(first)}`;
}

/** @param {Api.OffsetRange} range */
const describe = (range) =>
  `${offsets(range)}: ${ROLES[range.role][1]}; begins at the cluster's offset ${number(range.cluster_first)}`;

/** The offsets of a lane in ascending order. Ranges that touch or overlap become one. @param {Api.OffsetRange[]} ranges */
function joined(ranges) {
  /** @type {Api.OffsetRange[]} */
  const all = [];
  for (const range of ranges.toSorted((a, b) => a.first - b.first)) {
    const last = all.at(-1);
    if (!last || range.first > (last.end ?? last.first)) all.push({ ...range });
    else last.end = last.end === null || range.end === null ? null : Math.max(last.end, range.end);
  }
  return all;
}

/** A label for each of the last ranges. @param {Api.OffsetRange[]} ranges */
function labels(ranges) {
  const all = joined(ranges).map(offsets);
  const earlier = all.length > LISTED_RANGES ? [count(all.length - LISTED_RANGES, "earlier range")] : [];
  return [...earlier, ...all.slice(-LISTED_RANGES)].map((text) => html`<small>${text}</small>`);
}

/** A lane for each cluster. @param {Api.OffsetRange[]} ranges */
function picture(ranges) {
  const place = scale(ranges);
  /** @param {Api.OffsetRange} range */
  function bar(range) {
    const width = Math.max(1, place(range.end ?? range.first) - place(range.first));
    const x = Math.min(place(range.first), 100 - width);
    return html`<rect class=${ROLES[range.role][0]} x="${x}%" width="${width}%" height="100%" rx="2"><title>${describe(range)}</title></rect>`;
  }
  const lanes = [...new Set(ranges.map((range) => range.cluster))].map((cluster) => {
    const own = ranges.filter((range) => range.cluster === cluster);
    const last = own.slice(-LISTED_RANGES);
    return html`<span>${cluster ?? "removed"}</span>
      <svg role="img" aria-label=${last.map(describe).join(". ")}>${own.map(bar)}</svg>
      <div>${labels(own)}</div>`;
  });
  return lanes.length ? html`<div class="lanes">${lanes}</div>` : "not polled yet";
}

/** @param {Api.TopicOnChain["settings"][number]} setting */
function readable({ name, value }) {
  const n = Number(value);
  if (!Number.isSafeInteger(n) || n < 1000) return null;
  return name.endsWith(".ms") ? duration(n) : name.endsWith(".bytes") && bytes(n);
}

/** @param {{ on: Api.TopicOnChain }} props */
function Settings({ on }) {
  const [all, setAll] = useState(false);
  const rows = table(
    on.settings.filter((s) => all || s.own || MAIN_SETTINGS.includes(s.name)),
    [
      ["Setting", (s) => html`<code>${s.name}</code>`, "prose"],
      ["Value", (s) => html`<div class="row"><code>${s.value || "–"}</code><small>${readable(s)}</small></div>`],
      ["Source", (s) => (s.own ? badge("info", "set on the topic") : badge("plain", "default"))],
    ],
  );
  const toggle = html`<button onClick=${() => setAll(!all)}>${all ? "Show fewer" : `Show all ${count(on.settings.length, "setting")}`}</button>`;
  return card(`Settings on ${on.cluster}`, rows, toggle);
}
