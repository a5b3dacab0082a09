// Connected clients with their protocol versions, and principals.

import { useApi, withQuery } from "../api.js";
import { chainsOf } from "../chain.js";
import { directCard } from "../direct.js";
import { count, number } from "../format.js";
import { missing, ownerColumn, PAGE, scope, useList, whyEmpty } from "../list.js";
import { badge, card, heading, html, link, loaded, name, some, table, twoLines } from "../ui.js";

/** @param {import("../ui.js").Page} page */
export function Clients(page) {
  const principals = table(
    page.status.virtual_clusters.flatMap((v) => v.principals.map((row) => ({ ...row, virtual_cluster: v.name }))),
    [
      ["Principal", (row) => name(row.principal)],
      ownerColumn(page.status),
      ["Mechanism", (row) => row.mechanism],
      ["Connections", (row) => number(row.connections), "figure"],
    ],
  );
  return html`${heading("Clients", `Who is connected now${scope(page.status)}`)}
    <${ClientList} ...${page} />
    ${page.status.virtual_clusters.flatMap(chainsOf).map((of) => directCard(of))}
    <${Advice} ...${page} />
    ${principals && card(page.status.fleet ? "Principals on this instance" : "Principals", principals)}`;
}

/** All clients, or those of the page's topic or group. @param {import("../ui.js").Page} page */
export function ClientList(page) {
  const { virtual_cluster, topic, group } = page.params;
  const list = useList(page.params, { old: "Old versions first", name: "By name", connections: "Most connections" });
  /** @type {import("../api.js").Loaded<Api.Clients>} */
  const answer = useApi(withQuery("clients", { virtual_cluster, topic, group, ...list.query }));
  /** @type {(import("../ui.js").Column<Api.Client> | false)[]} */
  const columns = [
    ["Client id", (c) => twoLines(name(c.client_id), c.software)],
    ownerColumn(page.status),
    ["From", (c) => twoLines(c.address, c.principal && name(c.principal))],
    ["Protocol", versions],
    topic
      ? ["Use", (c) => use(c.topics[0])]
      : [
          "Topics",
          (c) =>
            some(
              c.topics.map((t) => link("topic", c.virtual_cluster, t.topic)),
              c.topics_total,
            ),
        ],
    ["Groups", (c) => some(c.groups.map((id) => link("group", c.virtual_cluster, id)))],
    [
      "Connections",
      (c) =>
        twoLines(
          number(c.connections),
          c.instances?.map((instance) => html`<div>${instance}</div>`),
        ),
      "figure",
    ],
  ];
  const body = loaded(answer, (data) => [
    missing(data),
    table(data.clients, columns, whyEmpty(page, "No client is connected.")),
    list.pager(data.total),
  ]);
  const old = answer.data?.old_total ?? 0;
  return card("Connected clients", body, [old > 0 && badge("warn", `${count(old, "client")} with old versions`), list.controls]);
}

/** @param {Api.Client["topics"][number]} topic */
const use = ({ produces, consumes }) => [produces && badge("info", "produces"), consumes && badge("good", "consumes")];

/** @param {Api.Client} client */
function versions({ apis, old }) {
  const main = apis.filter((api) => (old ? api.old : ["Produce", "Fetch"].includes(api.api)));
  const text =
    main
      .slice(0, 2)
      .map((api) => `${api.api} v${api.version}`)
      .join(", ") || count(apis.length, "API");
  return html`<details>
    <summary>${old ? badge("warn", `old: ${text}`) : text}</summary>
    ${apis.map((api) => html`<small>${api.api} v${api.version}, newest ${api.newest ?? "not offered"}${api.old && " (old)"}</small>`)}
  </details>`;
}

/** @param {import("../ui.js").Page} page */
function Advice({ status, params: { search = "" } }) {
  /** @type {import("../api.js").Loaded<Api.Advice>} */
  const answer = useApi("advice");
  /** @type {(import("../ui.js").Column<Api.Advice["findings"][number]> | false)[]} */
  const columns = [
    ["Client id", (f) => twoLines(name(f.client_id), `${f.host} ${f.principal}`)],
    ownerColumn(status),
    ["Finding", (f) => twoLines(badge("warn", f.kind), [f.evidence, f.instance && `, on ${f.instance}`])],
    ["What to change", (f) => twoLines(f.change, f.benefit), "prose"],
  ];
  const body = loaded(answer, ({ findings, observed }) => {
    const rows = findings.filter((f) => `${f.client_id} ${f.principal} ${f.host}`.toLowerCase().includes(search.toLowerCase()));
    const none = observed.length
      ? "No findings."
      : html`Set <code>advice: true</code> in a virtual cluster to get advice on client settings.`;
    const more = html`<footer class="muted">${PAGE} of ${number(rows.length)}. Search for a client to see its findings.</footer>`;
    return [table(rows.slice(0, PAGE), columns, none), rows.length > PAGE && more];
  });
  return card("Advice", [missing(answer.data), body]);
}
