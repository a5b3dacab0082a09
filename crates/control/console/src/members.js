// The members of a group, and the partitions that each one has.

import { below, useApi, withQuery } from "./api.js";
import { count, number } from "./format.js";
import { usePages } from "./list.js";
import { badge, card, html, link, loaded, name, table, twoLines } from "./ui.js";

/** @typedef {Api.Members["members"][number]} Member */

/** @param {import("./ui.js").Page} page */
export function Members({ status, params: { virtual_cluster, group } }) {
  const pages = usePages(20);
  /** @type {import("./api.js").Loaded<Api.Members>} */
  const answer = useApi(withQuery(below(virtual_cluster, "groups", group, "members"), pages.query), {
    version: status.generation,
    soon: ({ state }) => !["Stable", "Empty", "Dead"].includes(state),
  });
  /** @type {import("./ui.js").Column<Member>[]} */
  const columns = [
    ["Member", (m) => twoLines(name(m.client_id), name(m.instance_id ?? m.member_id))],
    ["Assignment", (m) => assignment(virtual_cluster, m), "prose"],
    ["Partitions", (m) => number(m.partitions), "figure"],
  ];
  const { data } = answer;
  const state = data &&
    data.state !== "Dead" && [
      html`<small>${data.protocol} protocol</small>`,
      badge(data.state === "Stable" ? "good" : "plain", data.state),
    ];
  const none = "No classic or KIP-848 consumer is a member.";
  return card(
    "Members",
    loaded(answer, ({ members, total }) => [table(members, columns, none), pages.pager(total)]),
    state,
  );
}

/** @param {string} owner @param {Member} member */
function assignment(owner, { assignment, partitions }) {
  if (!partitions) return partitions === null ? "not that of a consumer" : "none";
  const more = assignment.reduce((left, of) => left - of.partitions.length, partitions);
  const topics = assignment.map((of) => html`<div>${link("topic", owner, of.topic)} ${runs(of.partitions)}</div>`);
  return twoLines(topics, more > 0 && `and ${count(more, "more partition")}`);
}

/** Such as `0–3, 7`. @param {number[]} sorted */
function runs(sorted) {
  const ends = sorted.filter((n, i) => sorted[i + 1] !== n + 1);
  return sorted
    .filter((n, i) => sorted[i - 1] !== n - 1)
    .map((n, i) => (n === ends[i] ? n : `${n}–${ends[i]}`))
    .join(", ");
}
