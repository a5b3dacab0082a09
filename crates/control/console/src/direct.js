// Applications that bypass Pointsman. A switch does not move them.

import { count, number } from "./format.js";
import { card, href, html, name, some, table } from "./ui.js";

/** @typedef {NonNullable<Api.Chain["direct"]>} Direct */

/** Empty if there are none, or if nobody watches. @param {Api.Chain["direct"]} direct */
export function directSummary(direct) {
  const writers = direct?.topic_count && `writers of ${count(direct.topic_count, "topic")}`;
  const members = direct?.group_count && `members of ${count(direct.group_count, "group")}`;
  return [writers, members].filter(Boolean).join(" and ");
}

/** @param {import("./chain.js").NamedChain} of @returns {Generator<import("./problems.js").Problem>} */
export function* directProblems({ chain, label }) {
  const who = directSummary(chain.direct);
  if (who) yield ["warn", `${label}: ${who} bypass Pointsman`, href("clients")];
}

/** @param {Direct} direct @param {number} most rows of each kind */
export function directTable(direct, most) {
  const rows = [
    ...direct.topics.slice(0, most).map((topic) => ({ kind: "writers of topic", id: topic, hosts: [], client_ids: [] })),
    ...direct.groups.slice(0, most).map((group) => ({ kind: "members of group", id: group.group, ...group })),
  ];
  const more = direct.topic_count + direct.group_count - rows.length;
  /** @param {string[]} names */
  const cell = (names) =>
    names.length && most === Infinity ? html`<div class="row">${names.map(name)}</div>` : some(names.map(name));
  const body = table(
    rows,
    [
      ["Direct clients", (row) => html`<div>${row.kind} ${name(row.id)}</div>`, "prose"],
      ["Hosts", (row) => cell(row.hosts)],
      ["Client ids", (row) => cell(row.client_ids)],
    ],
    "No direct writer or group member was seen.",
  );
  return [body, more > 0 && html`<footer class="muted">and ${number(more)} more</footer>`];
}

/** @param {import("./chain.js").NamedChain} of @param {number} [most] rows of each kind */
export const directCard = ({ chain: { direct }, label }, most = Infinity) =>
  direct &&
  card(
    `Who bypasses Pointsman in ${label}`,
    directTable(direct, most),
    directSummary(direct) && html`<small>A switch does not move them</small>`,
  );
