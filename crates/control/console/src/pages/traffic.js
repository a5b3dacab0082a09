// Usage, limits and circuit breakers, of everybody or of one topic.

import { request, useApi, withQuery } from "../api.js";
import { useDialog } from "../form.js";
import { bytes, count, duration, number, words } from "../format.js";
import { ownerColumn, PAGE, pagedTable } from "../list.js";
import { closeBreaker, openBreaker, removeLimit, selectorOf, setLimit } from "../rules.js";
import {
  badge,
  card,
  command,
  download,
  failure,
  heading,
  html,
  loaded,
  name,
  notice,
  table,
  twoLines,
  withControl,
} from "../ui.js";
import { useState } from "../vendor/hooks.js";

/** @typedef {"client_id" | "principal" | "topic" | "group" | "cluster" | "zone"} Dimension */
/** @typedef {(label: string, action: import("../rules.js").Action) => import("../ui.js").View} Offer */

const DIMENSIONS = {
  client_id: "Client id",
  principal: "Principal",
  topic: "Topic",
  group: "Group",
  cluster: "Cluster",
  zone: "Zone",
};
const PERIODS = { "15m": "Last 15 minutes", "1h": "Last hour", "24h": "Last day", "30d": "Last 30 days" };

/** @param {import("../ui.js").Page} page */
export const Traffic = (page) =>
  html`${heading("Traffic", "Who used what, and what holds clients back")}<${Rules} ...${page} /><${Usage} ...${page} />`;

/** @param {string} label @param {Record<string, string>} options @param {string} chosen @param {(value: string) => void} choose */
const select = (label, options, chosen, choose) =>
  html`<select aria-label=${label} value=${chosen} onChange=${withControl(({ value }) => choose(value))}>
    ${Object.entries(options).map(([value, text]) => html`<option value=${value}>${text}</option>`)}
  </select>`;

/** @param {import("../ui.js").Page} page */
export function Usage({ params: { virtual_cluster, topic } }) {
  const [by, setBy] = useState("client_id");
  const [from, setFrom] = useState("15m");
  const [version, setVersion] = useState(0);
  const [error, setError] = useState(/** @type {import("../api.js").Failure | undefined} */ (undefined));
  const query = { virtual_cluster, topic, by, from };
  // A query may read the files of many days, so it is not repeated by itself.
  /** @type {import("../api.js").Loaded<Api.Usage>} */
  const answer = useApi(withQuery("usage", query), { version, once: true });
  const save = async () => download("usage.csv", await (await request(withQuery("usage", { ...query, format: "csv" }))).blob());
  const controls = html`${select("Usage by", DIMENSIONS, by, setBy)}${select("Period", PERIODS, from, setFrom)}
    <button onClick=${() => setVersion(version + 1)}>Refresh</button>
    <button onClick=${() => save().then(() => setError(undefined), setError)}>Export as CSV</button>`;
  return card("Usage", [failure(error), loaded(answer, (usage) => usageTable(usage, virtual_cluster))], controls);
}

/** @param {Api.Usage} usage @param {string} [owner] */
function usageTable({ rows, by, recorded, damaged_lines, stopped = [] }, owner) {
  const key = /** @type {Dimension} */ (by[0]);
  const isOn = recorded.some((known) => !owner || known === owner);
  return [
    table(
      rows.slice(0, PAGE),
      [
        [DIMENSIONS[key], (row) => name(row[key] ?? "")],
        ["Produced", (row) => bytes(row.bytes_in), "figure"],
        ["Records produced", (row) => number(row.records_in), "figure"],
        ["Consumed", (row) => bytes(row.bytes_out), "figure"],
        ["Records consumed", (row) => number(row.records_out), "figure"],
      ],
      isOn ? "No traffic in this period." : html`Set <code>usage: true</code> in the virtual cluster to record it.`,
    ),
    rows.length > PAGE && html`<footer class="muted">The largest ${PAGE} of ${number(rows.length)}. The export has all.</footer>`,
    stopped.length > 0 && notice("info", `With the stored usage of stopped instances: ${stopped.join(", ")}`),
    damaged_lines > 0 && notice("warn", `Left out: ${count(damaged_lines, "damaged line")} of the usage files`),
  ];
}

/** Whether a rule may apply to a topic. Only the part before a wildcard is compared.
 * @param {{ virtual_cluster: string, topic?: string }} rule @param {Record<string, string>} params */
function mayApply({ virtual_cluster, topic = "*" }, params) {
  const [prefix, ...rest] = topic.split(/[*?/]/);
  return virtual_cluster === params.virtual_cluster && (rest.length ? params.topic.startsWith(prefix) : params.topic === topic);
}

/** @param {import("../ui.js").Page} page */
export function Rules({ status, session, params }) {
  const dialog = useDialog();
  /** @type {Offer} */
  const offer = (label, action) => command(session, label, () => dialog.open(action));
  const initial = { virtual_cluster: params.virtual_cluster, topic: params.topic };
  /** @type {import("../api.js").Loaded<Api.Limits>} */
  const limits = useApi("limits", { version: dialog.version });
  /** @type {import("../api.js").Loaded<Api.Breakers>} */
  const breakers = useApi("breakers", { version: dialog.version });
  /** @param {Parameters<typeof mayApply>[0]} rule */
  const shown = (rule) => !params.topic || mayApply(rule, params);
  const suffix = params.topic ? " that may apply" : "";
  return [
    card(
      `Circuit breakers${suffix}`,
      loaded(breakers, (data) => breakerTable(data.breakers.filter(shown), status, offer)),
      offer("Open breaker…", openBreaker(status, initial)),
    ),
    card(
      `Limits${suffix}`,
      loaded(limits, (data) => limitTable(data.limits.filter(shown), status, offer)),
      offer("Set limit…", setLimit(status, initial)),
    ),
    dialog.view,
  ];
}

/** @param {Record<string, string | number | undefined>} fields */
const listed = (fields) =>
  Object.entries(fields)
    .flatMap(([key, value]) => (value === undefined ? [] : `${words(key)} ${value}`))
    .join(", ");

/** @param {Api.Breakers["breakers"]} rows @param {Api.Status} status @param {Offer} offer */
const breakerTable = (rows, status, offer) =>
  pagedTable(
    rows.toSorted((a, b) => Number(a.state === "closed") - Number(b.state === "closed")),
    [
      [
        "Breaker",
        ({ topic, principal, client_id, cluster, ...b }) =>
          twoLines(name(b.name), listed({ topic, principal, client_id, cluster })),
      ],
      ownerColumn(status),
      ["Side", (b) => b.side],
      ["State", (b) => badge(b.state === "closed" ? "good" : b.state === "refuse" ? "bad" : "warn", words(b.state))],
      [
        "Reason",
        (b) => twoLines(b.reason ? name(b.reason) : "–", b.remaining_ms !== undefined && `${duration(b.remaining_ms)} left`),
      ],
      ["Trips", (b) => number(b.trips), "figure"],
      ["Actions", (b) => b.state !== "closed" && offer("Close…", closeBreaker(b)), "actions"],
    ],
    "No circuit breakers.",
  );

/** @param {number | undefined} n @param {(n: number) => string} format */
const perSecond = (n, format) => n && `${format(n)}/s`;

/** @param {Api.Limits["limits"][number]} limit */
const allowed = (limit) =>
  listed({
    produce: perSecond(limit.produce, bytes),
    fetch: perSecond(limit.fetch, bytes),
    requests: perSecond(limit.requests, String),
    connections: limit.connections,
    connection_rate: perSecond(limit.connection_rate, String),
  });

/** @param {Api.Limits["limits"]} rows @param {Api.Status} status @param {Offer} offer */
const limitTable = (rows, status, offer) =>
  pagedTable(
    rows,
    [
      ["Limit", (limit) => name(limit.name)],
      ownerColumn(status),
      ["Set by", (limit) => limit.source],
      ["Allows", allowed],
      ["Throttled", (limit) => number(limit.throttled), "figure"],
      [
        "Actions",
        (limit) => [
          limit.source === "command" && offer("Remove…", removeLimit(limit)),
          offer("Change…", setLimit(status, selectorOf(limit))),
        ],
        "actions",
      ],
    ],
    "No limits.",
  );
