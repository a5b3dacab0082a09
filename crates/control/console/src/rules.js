// Commands for limits and circuit breakers.

import { below, post } from "./api.js";
import { ownerField, plainOptions } from "./form.js";
import { number } from "./format.js";
import { facts, html, name, notice } from "./ui.js";

/** @typedef {import("./form.js").Values} Values */
/** @typedef {import("./form.js").Action<Api.Limits | Api.Breakers>} Action */
/** @typedef {Api.Limits["limits"][number]} Limit */

const SELECTOR = [
  { key: "topic", label: "Topic", hint: "a name, or logs.*" },
  { key: "principal", label: "Principal", hint: "a name, or team-*" },
  { key: "client_id", label: "Client id", hint: "a name, or batch-*" },
];
const SIDES = Object.entries({ produce: "Producers", consume: "Consumers" });
const MODES = Object.entries({ hold: "Hold: clients wait", slow: "Slow: to a rate", refuse: "Refuse: with an error" });
const BUDGETS = Object.entries({ "": "Unchanged", each: "One for each name", shared: "One for all names" });

/** @param {string[]} path @param {(values: Values) => Values} bodyOf @returns {Pick<Action, "dryRun" | "act" | "view">} */
function sending(path, bodyOf) {
  /** @param {Values} values */
  const send = ({ virtual_cluster, ...body }) => post(below(String(virtual_cluster), ...path), body);
  return { dryRun: (values) => send({ ...bodyOf(values), dry_run: true }), act: (values) => send(bodyOf(values)), view: effect };
}

/** @param {Api.Status} status @param {Values} initial @returns {Action} */
export const openBreaker = (status, initial) => ({
  title: "Open a circuit breaker",
  confirm: "Open breaker",
  initial,
  fields: ({ mode }) => [
    ...SELECTOR,
    ownerField(status),
    { key: "cluster", label: "Only on cluster", options: [["", "any"], ...plainOptions(status.clusters.map((c) => c.name))] },
    { key: "side", label: "Side", options: SIDES },
    { key: "mode", label: "Mode", options: MODES },
    mode === "slow" && { key: "limit", label: "Rate", hint: "such as 1MB/s", required: true },
    { key: "for", label: "Duration", hint: "until closed, or 10m" },
    { key: "name", label: "Name", hint: "what it applies to" },
    { key: "reason", label: "Reason", hint: "for clients and the log", long: true },
  ],
  ...sending(["breakers", "open"], (values) => values),
});

/** @param {Api.Breakers["breakers"][number]} breaker @returns {Action} */
export const closeBreaker = ({ virtual_cluster, name, side }) => ({
  title: `Close breaker ${name}`,
  confirm: "Close breaker",
  complete: true,
  ...sending(["breakers", "close"], () => ({ virtual_cluster, name, side })),
});

/** @param {Limit} limit */
export const selectorOf = ({ virtual_cluster, topic, principal, client_id }) => ({
  virtual_cluster,
  topic,
  principal,
  client_id,
});

/** Empty quantities stay as they are. @param {Api.Status} status @param {Values} initial @returns {Action} */
export const setLimit = (status, initial) => ({
  title: "Set a limit",
  confirm: "Set limit",
  initial,
  fields: ({ topic }) => [
    ...SELECTOR,
    ownerField(status),
    { key: "produce", label: "Produce", hint: "such as 5MB/s" },
    { key: "fetch", label: "Fetch", hint: "such as 20MB/s" },
    !topic && { key: "requests", label: "Requests", hint: "such as 100/s" },
    !topic && { key: "connections", label: "Connections", hint: "such as 200" },
    !topic && { key: "connection_rate", label: "New connections", hint: "such as 10/s" },
    { key: "burst", label: "Burst", hint: "such as 1s" },
    { key: "budget", label: "Budget", options: BUDGETS },
  ],
  ...sending(["limits", "set"], ({ budget, ...values }) => ({ ...values, shared: budget && budget === "shared" })),
});

/** @param {Limit} limit @returns {Action} */
export const removeLimit = (limit) => ({
  title: `Remove limit ${limit.name}`,
  confirm: "Remove limit",
  complete: true,
  ...sending(["limits", "remove"], () => selectorOf(limit)),
});

/** @param {string[]} first @param {number} total @param {string} otherwise */
const names = (first, total, otherwise) =>
  total
    ? [first.map((text, i) => [i > 0 && ", ", name(text)]), total > first.length && ` and ${number(total - first.length)} more`]
    : otherwise;

/** @param {Api.Limits | Api.Breakers} answer */
const effect = ({ preview, warnings }) =>
  preview && [
    notice(
      "info",
      preview.effects.map((sentence) => html`<p>${sentence}</p>`),
    ),
    facts({
      Topics: names(preview.topics, preview.topics_total, "No topic matches"),
      Clients: names(preview.client_ids, preview.client_ids_total, "No connected client matches"),
    }),
    warnings.slice(-5).map((warning) => notice("warn", warning)),
  ];
