// Topics, and one topic: where it is and who uses it.

import { useApi, withQuery } from "../api.js";
import { count, number, short } from "../format.js";
import { ownerColumn, useList, whyEmpty } from "../list.js";
import { badge, card, empty, facts, heading, html, link, loaded, name, table } from "../ui.js";
import { ClientList } from "./clients.js";
import { groupTable } from "./groups.js";
import { Rules, Usage } from "./traffic.js";

/** A rate needs two requests. @param {Api.Status} status @param {import("../api.js").Params} query
 * @returns {import("../api.js").Loaded<Api.Topics>} */
const useTopics = (status, query) =>
  useApi(withQuery("topics", query), {
    version: status.generation,
    soon: ({ topics }, round) => round < 3 && topics.some((topic) => topic.records_per_s === null),
  });

/** @param {Api.Topic} topic @param {Api.Topic["clusters"][number]} on */
function presence(topic, { cluster, partitions }) {
  if (partitions === null) return badge("warn", `not on ${cluster}`);
  if (partitions !== topic.partitions) return badge("warn", `${cluster}: ${count(partitions, "partition")}`);
  return badge(cluster === topic.active ? "good" : "plain", cluster);
}

/** @param {import("../ui.js").Page} page */
export function Topics(page) {
  const list = useList(page.params, { clients: "Most clients", name: "By name", rate: "Highest rate", records: "Most records" });
  const answer = useTopics(page.status, list.query);
  /** @type {(import("../ui.js").Column<Api.Topic> | false)[]} */
  const columns = [
    ["Topic", (t) => link("topic", t.virtual_cluster, t.topic)],
    ownerColumn(page.status),
    ["Served by", (t) => badge(t.active ? "good" : "bad", t.active ?? "no cluster")],
    ["Standby", (t) => t.clusters.filter((on) => on.cluster !== t.active).map((on) => presence(t, on))],
    ["Partitions", (t) => number(t.partitions), "figure"],
    ["Records", (t) => number(t.records), "figure"],
    ["Records/s", (t) => short(t.records_per_s), "figure"],
    ["Producers", (t) => number(t.producers), "figure"],
    ["Consumers", (t) => number(t.consumers), "figure"],
  ];
  const body = loaded(answer, (data) => [
    table(data.topics, columns, whyEmpty(page, "No topic is known.")),
    list.pager(data.total),
  ]);
  return html`${heading("Topics", "Where each topic is, and who uses it")}
    ${card(answer.data ? count(answer.data.total, "topic") : "Topics", body, list.controls)}
    ${page.status.virtual_clusters.map((v) => html`<${Migrations} status=${page.status} owner=${v.name} key=${v.name} />`)}`;
}

/** @param {Api.Status} status @param {string | undefined} owner
 * @returns {import("../api.js").Loaded<Api.Migrations>} */
function useMigrations(status, owner = "") {
  const isMesh = status.virtual_clusters.some((v) => v.name === owner && v.routes.length > 0);
  return useApi(isMesh ? `virtual-clusters/${encodeURIComponent(owner)}/migrations` : null, {
    version: status.generation,
    soon: ({ jobs }) => jobs[0]?.state === "running",
  });
}

/** @param {Api.MigratedTopic["former"][number]} former */
function remains({ cluster, records, stray_records }) {
  if (stray_records) return badge("bad", `${cluster}: ${count(stray_records, "stray record")}`);
  if (records === null) return badge("warn", `${cluster}: unknown`);
  return badge("plain", `${cluster}: ${records ? count(records, "record") : "can be retired"}`);
}

/** @param {{ status: Api.Status, owner: string }} props */
function Migrations({ status, owner }) {
  const { topics = [], jobs = [] } = useMigrations(status, owner).data ?? {};
  const moved = table(topics, [
    ["Topic", (t) => link("topic", owner, t.topic)],
    ["Now on", (t) => badge("good", t.cluster)],
    ["Former clusters", (t) => (t.former.length > 0 ? t.former.map(remains) : "retired")],
    ["Migrations", (t) => number(t.moves), "figure"],
  ]);
  const history = table(jobs, [
    ["Job", ({ order }) => `${order.action} ${order.from ?? order.topics?.join(", ")}${order.dry_run ? " (dry run)" : ""}`],
    ["To", (job) => job.order.to ?? ""],
    ["State", (job) => badge(job.state === "done" ? "good" : "warn", job.state)],
    ["Reason", (job) => job.reason ?? ""],
    ["Producers held, ms", (job) => number(job.held_ms), "figure"],
  ]);
  return html`${topics.length > 0 && card(`Migrated topics of ${owner}`, moved)}
    ${jobs.length > 0 && card(`Migration jobs of ${owner}`, history)}`;
}

/** @param {import("../ui.js").Page} page */
export function Topic(page) {
  const { virtual_cluster, topic = "" } = page.params;
  const answer = useTopics(page.status, { virtual_cluster, topic });
  const version = page.status.generation;
  /** @type {import("../api.js").Loaded<Api.Groups>} */
  const groups = useApi(withQuery("groups", { virtual_cluster, topic, sort: "lag" }), { version });
  const isMigrated = useMigrations(page.status, virtual_cluster).data?.topics.some((t) => t.topic === topic);
  const oneLog = isMigrated || page.status.virtual_clusters.some((v) => v.name === virtual_cluster && v.one_log);
  const path = ["virtual-clusters", virtual_cluster, "offsets", topic].map(encodeURIComponent).join("/");
  /** @type {import("../api.js").Loaded<Api.TopicOffsets>} */
  const offsets = useApi(oneLog ? path : null, { version });
  return html`${heading(name(topic), `Topic of ${virtual_cluster}`)}
    ${loaded(answer, ({ topics: [found] }) => (found ? figures(found) : empty("The active cluster does not have this topic.")))}
    <${ClientList} ...${page} />
    ${card(
      "Groups",
      loaded(groups, (data) => groupTable(data.groups, page)),
    )}
    ${answer.data?.topics.map(clusters)}
    ${oneLog && card("Spans", loaded(offsets, spans))}
    <${Usage} ...${page} />
    <${Rules} ...${page} />`;
}

/** @param {Api.Topic} topic */
const figures = ({ active, partitions, records, records_per_s }) =>
  facts(
    {
      "Served by": active ?? "no cluster",
      Partitions: number(partitions),
      Records: number(records),
      "Records per second": short(records_per_s),
    },
    "stats",
  );

/** @param {Api.Topic} topic */
function clusters(topic) {
  const rows = table(topic.clusters, [
    ["Cluster", (on) => presence(topic, on)],
    ["Partitions", (on) => number(on.partitions), "figure"],
    ["Records", (on) => number(on.records), "figure"],
  ]);
  return card("Clusters", rows);
}

/** @param {Api.TopicOffsets} offsets */
const spans = ({ partitions }) =>
  table(
    partitions.flatMap(({ partition, spans }) => spans.map((span) => ({ partition, ...span }))),
    [
      ["Partition", (span) => span.partition],
      ["Cluster", (span) => badge(span.live ? "good" : "warn", `${span.cluster ?? "removed"}${span.live ? "" : ", left out"}`)],
      ["First offset", (span) => number(span.first), "figure"],
      ["End offset", (span) => (span.end === null ? "open" : number(span.end)), "figure"],
      ["First offset on the cluster", (span) => number(span.cluster_first), "figure"],
    ],
  );
