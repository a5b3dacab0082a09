// What needs an operator's attention, from the status.

import { chainsOf, serving } from "./chain.js";
import { count } from "./format.js";
import { href } from "./ui.js";

/** @typedef {[tone: "bad" | "warn", text: string, link?: string]} Problem */

/** @param {Api.Status} status @returns {Generator<Problem>} */
function* find(status) {
  for (const owner of status.virtual_clusters) {
    const link = href("virtual-cluster", { virtual_cluster: owner.name });
    for (const of of chainsOf(owner)) {
      const { absent_groups: absent, topic_differences: differences } = of.chain;
      if (!serving(of).length) yield ["bad", `No cluster serves ${of.label}`, link];
      if (absent.total) yield ["warn", `${of.label}: ${count(absent.total, "group")} not seen since the switch`, link];
      for (const { cluster, total } of differences)
        if (total) yield ["warn", `${cluster} differs in ${count(total, "topic")}`, link];
    }
    for (const fault of [owner.acls?.fault, owner.token_keys?.fault]) if (fault) yield ["warn", `${owner.name}: ${fault}`];
  }
  for (const { name, quorum, healthy, needed, brokers } of status.clusters) {
    const health = `${healthy} of ${brokers.length} brokers are healthy, ${needed} needed`;
    if (!quorum) yield ["bad", `${name} has no quorum: ${health}`];
    else if (healthy < brokers.length) yield ["warn", `${name}: ${health}`];
  }
  for (const { file, note, expires_at_ms } of status.certificates) {
    if (note) yield [expires_at_ms < Date.now() ? "bad" : "warn", `${file.split("/").pop()} ${note}`, href("configuration")];
  }
  if (status.state_write_failures)
    yield ["warn", `${count(status.state_write_failures, "write")} of the state failed: see the log`];
}

/** The worst first. @param {Api.Status} status */
export const problems = (status) => [...find(status)].sort(([a], [b]) => Number(b === "bad") - Number(a === "bad"));
