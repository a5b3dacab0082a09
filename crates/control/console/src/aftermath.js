// The first line after a failover: that clients are served, and what the lost cluster has kept.

import { count, listed, relative } from "./format.js";
import { graveReports } from "./reports.js";

/** The switch that left a lost cluster, if clients have not moved since. @param {Api.Chain} chain */
function lastFailover({ switches: [last, before] }) {
  if (last?.cause === "quorum_lost") return last;
  // No cluster had quorum in between.
  return last && !last.from && before?.cause === "quorum_lost" ? before : null;
}

/** A command that left a cluster which is down now counts too. @param {Api.Chain} chain @param {(cluster: string) => boolean} isUp */
function departure(chain, isUp) {
  const [last] = chain.switches;
  return lastFailover(chain) ?? (last?.cause === "command" && last.from && !isUp(last.from) ? last : null);
}

/** @param {Api.Chain} chain @param {Api.Switch} failover @returns {Generator<string>} */
function* leftBehind({ one_log, stranded }, { from, interrupted }) {
  const copy = one_log?.standbys.find(({ cluster }) => cluster === from);
  if (copy?.late_records) yield `about ${count(copy.late_records, "late record")}, to be delivered when it is back`;
  const discarded = (copy?.discarded ?? []).reduce((sum, { cluster, records }) => sum + (cluster === from ? records : 0), 0);
  if (discarded) yield count(discarded, "discarded record");
  const uncopied = one_log?.uncopied?.find((lag) => lag.from === from)?.records;
  if (uncopied) yield `about ${count(uncopied, "uncopied record")}`;
  const unread = stranded.find(({ cluster }) => cluster === from)?.records;
  if (unread) yield `about ${count(unread, "unread record")}`;
  const waiting = [...new Set([...(one_log?.synchronous?.waiting_topics ?? []), ...(one_log?.awaited?.topics ?? [])])];
  const total = Math.max(waiting.length, one_log?.awaited?.total ?? 0);
  if (total) yield `${count(total, "waiting topic")} (${listed(waiting, total)})`;
  const ended = interrupted && interrupted.total - interrupted.transactions.filter(({ continued }) => continued).length;
  if (ended) yield count(ended, "interrupted transaction");
}

/** The figures are polled, so only a cluster that has rejoined proves that it has kept nothing. @param {Api.Chain} chain @param {string} from */
function nothingFound({ one_log }, from) {
  const copy = one_log?.standbys.find(({ cluster }) => cluster === from);
  if (copy?.reachable && copy.ready) return `Nothing is left behind on ${from}.`;
  const doubt = copy && !one_log?.synchronous ? "; its last writes are checked when it is back" : "";
  return `Nothing is known to be left behind on ${from}${doubt}.`;
}

/** @param {import("./chain.js").NamedChain} of @param {Api.Status} status @returns {[tone: "good" | "warn", served: string, left: string] | null} */
export function aftermath({ chain, label }, { clusters, fleet }) {
  /** @param {string} cluster */
  const isUp = (cluster) => clusters.some(({ name, quorum }) => name === cluster && quorum);
  const failover = departure(chain, isUp);
  const isServed = chain.active && isUp(chain.active) && fleet?.lease !== "expired" && fleet?.lease !== "fenced";
  if (!isServed || !failover?.from || failover.from === chain.active) return null;
  const event = `${failover.cause === "command" ? "switch" : "failover"} ${relative(chain.switches[0].at_ms)}`;
  const refusal = chain.one_log?.synchronous?.refusing ? ", but writes are refused" : "";
  const served = `Clients of ${label} are served by ${chain.active} after a ${event}${refusal}.`;
  const left = [...leftBehind(chain, failover)];
  const reports = graveReports(chain).map(({ id }) => `Failover report ${id} is open.`);
  const findings = left.length ? [`Left behind on ${failover.from}: ${left.join("; ")}.`, ...reports] : reports;
  if (findings.length) return ["warn", served, findings.join(" ")];
  return [refusal ? "warn" : "good", served, nothingFound(chain, failover.from)];
}
