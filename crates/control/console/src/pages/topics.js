// Topics, and one topic: where it is and who uses it.

import { useApi, withQuery } from "../api.js";
import { useDialog } from "../form.js";
import { count, number, short } from "../format.js";
import { missing, ownerColumn, useList, usePages, whyEmpty } from "../list.js";
import { migrate } from "../migrate.js";
import { Partitions } from "../partitions.js";
import { badge, card, command, empty, facts, heading, href, html, link, loaded, name, table } from "../ui.js";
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
    missing(data),
    table(data.topics, columns, whyEmpty(page, "No topic is known.")),
    list.pager(data.total),
  ]);
  return html`${heading("Topics", "Where each topic is, and who uses it")}
    ${card(answer.data ? count(answer.data.total, "topic") : "Topics", body, list.controls)}`;
}

/** @param {import("../ui.js").Page} page */
export function Topic(page) {
  const { virtual_cluster, topic = "" } = page.params;
  const answer = useTopics(page.status, { virtual_cluster, topic });
  const version = page.status.generation;
  const pages = usePages(20);
  /** @type {import("../api.js").Loaded<Api.Groups>} */
  const groups = useApi(withQuery("groups", { virtual_cluster, topic, sort: "lag", ...pages.query }), { version });
  const dialog = useDialog();
  const [known, owner] = [answer.data?.topics[0], page.status.virtual_clusters.find((v) => v.name === virtual_cluster)];
  const move =
    known && owner && command(page.session, "Migrate…", () => dialog.open(thenShowJob(migrate(page.status, owner, known))));
  return html`${heading(name(topic), `Topic of ${virtual_cluster}`, move)}${dialog.view}
    ${loaded(answer, ({ topics: [found] }) => (found ? figures(found) : empty("The active cluster does not have this topic.")))}
    ${known && html`<${Partitions} ...${page} />`}
    <${ClientList} ...${page} />
    ${card(
      "Groups",
      loaded(groups, (data) => [groupTable(data.groups, page), pages.pager(data.total)]),
    )}
    ${answer.data?.topics.map(clusters)}
    <${Usage} ...${page} />
    <${Rules} ...${page} />`;
}

/** @param {import("../migrate.js").Action} action @returns {import("../migrate.js").Action} */
const thenShowJob = (action) => ({
  ...action,
  act: (values) => action.act(values).then(() => location.assign(href("migrations"))),
});

/** @param {Api.Topic} topic */
const figures = ({ active, partitions, records, records_per_s }) =>
  facts(
    {
      "Served by": active ?? "no cluster",
      Partitions: number(partitions),
      "Records there": number(records),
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
