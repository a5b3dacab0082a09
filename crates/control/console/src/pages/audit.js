// The newest entries of the audit log.

import { useApi, withQuery } from "../api.js";
import { missing, scope, useList } from "../list.js";
import { badge, card, heading, html, loaded, name, table, twoLines, when } from "../ui.js";

/** @param {import("../ui.js").Page} page */
export function Audit({ status, params }) {
  const list = useList(params);
  /** @type {import("../api.js").Loaded<Api.Audit>} */
  const answer = useApi(withQuery("audit", list.query));
  /** @type {import("../ui.js").Column<Api.AuditEntry>[]} */
  const columns = [
    ["When", (entry) => twoLines(when(Date.parse(entry.at) || 0), html`<time>${entry.at.slice(11, 19)} UTC</time>`)],
    ["Who", who],
    ["What", what, "wide"],
    ["Result", (entry) => twoLines(result(entry), entry.instance), "figure"],
  ];
  const none = params.search ? "Nothing matches the search." : "No command or refusal yet.";
  const body = loaded(answer, (data) => [missing(data), table(data.entries, columns, none), list.pager(data.total)]);
  return html`${heading("Audit log", `Who changed what, and who was refused${scope(status)}`)}
    ${card("Newest entries", body, list.controls)}`;
}

/** @param {Api.AuditEntry} entry */
function who({ user, from, agent, client_id }) {
  const origin = [from, agent, client_id && `client id ${client_id}`].filter(Boolean).join(", ");
  return twoLines(name(user ?? ""), origin && html`<bdi>${origin}</bdi>`);
}

/** @param {Api.AuditEntry} entry */
const what = ({ request, details, error }) =>
  html`<code>${request}</code>${[error, ...details.split("\n").map(readable)].map((line) => line && html`<small><bdi>${line}</bdi></small>`)}`;

/** The parameters of a request, without those that were not given. @param {string} line */
function readable(line) {
  try {
    const asked = Object.entries(JSON.parse(line.replace(/^asked: (?=\{)/, "")));
    // Only `shared` has a default other than false.
    const given = asked.filter(([key, value]) => value !== null && (value !== false || key === "shared"));
    return given.map(([key, value]) => `${key}: ${JSON.stringify(value)}`).join(", ");
  } catch {
    // It is another line, or it was cut.
    return line;
  }
}

/** @param {Api.AuditEntry} entry */
function result({ status, dry_run }) {
  if (status >= 400) return badge("bad", `${status < 500 ? "refused" : "failed"}, ${status}`);
  return dry_run ? badge("plain", "dry run") : badge("good", status === 202 ? "accepted" : "done");
}
