// Why connections were closed or refused.

import { useApi } from "../api.js";
import { number } from "../format.js";
import { missing, ownerColumn, scope, useList } from "../list.js";
import { badge, card, heading, html, loaded, name, table, twoLines, when } from "../ui.js";

/** @param {import("../ui.js").Page} page */
export function Connections({ status, params }) {
  const list = useList(params, { problems: "Problems first", newest: "Newest first" });
  const { search = "", sort, offset, limit } = list.query;
  /** @type {import("../api.js").Loaded<Api.Connections>} */
  const answer = useApi("connections?state=closed");
  /** @type {(import("../ui.js").Column<Api.ClosedConnection> | false)[]} */
  const columns = [
    ["Client", (c) => twoLines(c.client, c.principal && name(c.principal))],
    ownerColumn(status),
    ["Reason", (c) => badge(c.remedy ? "bad" : "plain", c.reason)],
    ["What happened, and what to do", (c) => twoLines(c.detail, c.remedy), "prose"],
    ["Side", (c) => c.leg],
    ["Last", (c) => twoLines(when(c.at_ms), c.instance)],
    ["Count", (c) => number(c.count), "figure"],
  ];
  const body = loaded(answer, ({ connections }) => {
    const rows = connections.filter((c) =>
      [c.client, c.principal, c.reason, c.detail, c.instance].join(" ").toLowerCase().includes(search.toLowerCase()),
    );
    if (sort === "problems") rows.sort((a, b) => Number(!a.remedy) - Number(!b.remedy));
    return [table(rows.slice(offset, offset + limit), columns, "No closed connections found."), list.pager(rows.length)];
  });
  return html`${heading("Closed connections", `Why clients were refused or disconnected${scope(status)}`)}
    ${card("Reasons", [missing(answer.data), body], list.controls)}`;
}
