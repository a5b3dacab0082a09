// Users, ACLs, and whether a principal may do something.

import { below, get, useApi, withQuery } from "../api.js";
import { ownerField, plainOptions, useAnswer, useForm } from "../form.js";
import { words } from "../format.js";
import { ownerColumn, useList, usePages } from "../list.js";
import { badge, card, failure, heading, html, loaded, name, notice, table, twoLines } from "../ui.js";

/** By type of resource. @type {Record<string, string[]>} */
const OPERATIONS = {
  TOPIC: ["READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"],
  GROUP: ["READ", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"],
  TRANSACTIONAL_ID: ["WRITE", "DESCRIBE", "TWO_PHASE_COMMIT"],
  CLUSTER: ["DESCRIBE", "CREATE", "ALTER", "DESCRIBE_CONFIGS", "ALTER_CONFIGS", "IDEMPOTENT_WRITE", "CLUSTER_ACTION"],
};

/** @param {import("../ui.js").Page} page */
export function Access({ status, params }) {
  const list = useList(params);
  /** @type {import("../api.js").Loaded<Api.Acls>} */
  const answer = useApi(withQuery("acls", list.query));
  const none = params.search ? "No ACL has this in its principal or resource." : "There are no ACLs.";
  return html`${heading("Access", "Who can log in, and what they may do", list.controls)}
    ${status.virtual_clusters.map((v) => v.acls?.fault && notice("warn", `${v.name}: ${v.acls.fault}`))}
    <${Check} status=${status} />
    <${Users} key=${params.search} search=${params.search} />
    ${card(
      "ACLs",
      loaded(answer, (data) => [aclTable(data.acls, status, none), list.pager(data.total)]),
    )}`;
}

/** @param {{ status: Api.Status }} props */
function Check({ status }) {
  const { values, inputs } = useForm(
    ({ resource_type: type }) => [
      { key: "principal", label: "Principal", hint: "such as User:alice", required: true },
      { key: "operation", label: "Operation", options: plainOptions(OPERATIONS[String(type)]) },
      { key: "resource_type", label: "Resource type", options: plainOptions(Object.keys(OPERATIONS)) },
      type !== "CLUSTER" && { key: "resource", label: "Resource name", required: true },
      { key: "host", label: "From address", hint: "127.0.0.1" },
      ownerField(status),
    ],
    { resource_type: "TOPIC", virtual_cluster: status.virtual_clusters.find((v) => v.acls)?.name },
  );
  /** @type {import("../form.js").Ask<Api.AclVerdict>} */
  const ask = ({ virtual_cluster, ...question }) => get(withQuery(below(String(virtual_cluster), "acls", "check"), question));
  const { data, error, submit } = useAnswer(values, ask);
  const body = html`<form class="body fields" onSubmit=${submit}>
    ${inputs}<div class="row"><button>Check</button><div role="status">${data && verdict(data)}</div></div>
  </form>`;
  return card("May this principal do that?", [body, failure(error), data && aclTable(data.acls, status)]);
}

/** @param {Api.AclVerdict} verdict */
const verdict = ({ allowed, principal, host, reason }) =>
  html`${allowed ? badge("good", "Allowed") : badge("bad", "Denied")} for ${name(principal)} from ${host}: ${reason}.${allowed && " The cluster may have ACLs of its own."}`;

/** @param {Api.Acl[]} acls @param {Api.Status} status @param {string} [otherwise] */
const aclTable = (acls, status, otherwise) =>
  table(
    acls,
    [
      ["Principal", (acl) => name(acl.principal)],
      ownerColumn(status),
      ["Permission", (acl) => badge(acl.permission === "ALLOW" ? "good" : "bad", acl.permission.toLowerCase())],
      ["Operation", (acl) => acl.operation],
      ["Resource", (acl) => twoLines(name(acl.resource), words(`${acl.resource_type}, ${acl.pattern}`).toLowerCase())],
      ["From", (acl) => (acl.host === "*" ? "anywhere" : acl.host)],
    ],
    otherwise,
  );

/** @param {{ search?: string }} props */
function Users({ search }) {
  const pages = usePages(10);
  /** @type {import("../api.js").Loaded<Api.Users>} */
  const answer = useApi(withQuery("users", { search, ...pages.query }));
  /** @type {import("../ui.js").Column<Api.Users["users"][number]>[]} */
  const columns = [
    ["User", (user) => name(user.name)],
    ["Logs in to", (user) => (user.virtual_cluster ? `virtual cluster ${user.virtual_cluster}` : "console and admin API")],
    ["Role", ({ role }) => badge(["operator", "super_user"].includes(role) ? "info" : "plain", words(role))],
    ["Credentials", (user) => user.credentials.join(", ")],
  ];
  const none = search ? "No user matches the search." : "Pointsman keeps no users.";
  return card(
    "Users",
    loaded(answer, (data) => [table(data.users, columns, none), pages.pager(data.total)]),
  );
}
