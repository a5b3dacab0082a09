// The building blocks of all pages. Every value becomes a text node or an attribute, never markup.

import { withQuery } from "./api.js";
import { date, relative } from "./format.js";
import htm from "./vendor/htm.js";
import { h } from "./vendor/preact.js";

export const html = htm.bind(h);

/** @typedef {import("./vendor/preact.js").ComponentChildren} View */
/** @typedef {"good" | "warn" | "bad" | "info" | "plain"} Tone */
/** @template T @typedef {[title: string, cell: (row: T) => View, kind?: "figure" | "prose" | "wide" | "actions"]} Column */
/** @typedef {{ status: Api.Status, live: import("./live.js").Live, session: Api.Session, params: Record<string, string> }} Page */

/** @param {string} page @param {import("./api.js").Params} [params] */
export const href = (page, params = {}) => withQuery(`#/${page}`, params);

/** A name that a client chose. It cannot change the direction of the text around it. @param {string} text */
export const name = (text) => (text ? html`<bdi class="name">${text}</bdi>` : html`<i class="muted">no name</i>`);

/** @param {"topic" | "group"} kind @param {string} virtual_cluster @param {string} text */
export const link = (kind, virtual_cluster, text) =>
  html`<a href=${href(kind, { virtual_cluster, [kind]: text })}>${name(text)}</a>`;

/** @param {Tone} tone @param {View} text */
export const badge = (tone, text) => html`<span class="badge ${tone}">${text}</span>`;

/** @param {Tone} tone @param {View} text */
export const notice = (tone, text) => html`<div class="notice ${tone}">${text}</div>`;

/** @param {View} text */
export const empty = (text) => html`<p class="empty">${text}</p>`;

/** @param {number} at */
export const when = (at) => html`<time title=${date(at)}>${relative(at)}</time>`;

/** @param {View} first @param {View} second */
export const twoLines = (first, second) => html`<div>${first}${second && html`<small>${second}</small>`}</div>`;

/** The first three of some items. @param {View[]} items @param {number} total */
export const some = (items, total = items.length) =>
  html`<div class="row">${total ? items.slice(0, 3) : "–"}${total > 3 && html`<span class="muted">+${total - 3}</span>`}</div>`;

/** @param {View} title @param {View} subtitle @param {View} [actions] */
export const heading = (title, subtitle, actions) =>
  html`<div class="heading"><div><h1>${title}</h1><p class="muted">${subtitle}</p></div><div class="row">${actions}</div></div>`;

/** @param {string} title @param {View} body @param {View} [actions] */
export const card = (title, body, actions) =>
  html`<section class="card" aria-label=${title}><header><h2>${title}</h2><div class="row">${actions}</div></header>${body}</section>`;

/** Labels with values; those without a value are left out. @param {Record<string, View>} pairs @param {"facts" | "stats"} kind */
export function facts(pairs, kind = "facts") {
  const known = Object.entries(pairs).filter(([, value]) => value);
  return html`<dl class=${kind}>${known.map(([label, value]) => html`<div><dt>${label}</dt><dd>${value}</dd></div>`)}</dl>`;
}

/** @template T @param {T[]} rows @param {(Column<T> | false)[]} columns @param {View} [otherwise] */
export function table(rows, columns, otherwise) {
  if (!rows.length) return otherwise && empty(otherwise);
  const shown = columns.filter((column) => column !== false);
  /** @param {T} row */
  const cells = (row) => shown.map(([title, cell, kind]) => html`<td class=${kind} data-label=${title}>${cell(row)}</td>`);
  return html`<table>
    <thead><tr>${shown.map(([title, , kind]) => html`<th scope="col" class=${kind}>${title}</th>`)}</tr></thead>
    <tbody>${rows.map((row) => html`<tr>${cells(row)}</tr>`)}</tbody>
  </table>`;
}

/** @param {import("./api.js").Failure | undefined} error */
export const failure = (error) =>
  error && html`<div class="notice bad" role="alert">${twoLines(error.message, error.details?.remedy)}</div>`;

/** @template T @param {import("./api.js").Loaded<T>} answer @param {(data: T) => View} view */
export const loaded = ({ data, error }, view) =>
  html`${failure(error)}${data ? view(data) : !error && html`<p class="empty" aria-busy="true">Loading…</p>`}`;

/** A button for operators. Others see why they cannot use it. @param {Api.Session} session @param {string} label @param {() => void} act */
export function command(session, label, act) {
  const why = session.user ? "This needs the role operator" : "The console is read-only without admin.users_file";
  return html`<button disabled=${!session.commands} title=${session.commands ? undefined : why} onClick=${act}>${label}</button>`;
}

/** An event handler that gets the form control. @param {(control: HTMLInputElement) => void} act */
export const withControl = (act) => (/** @type {Event} */ event) => act(/** @type {HTMLInputElement} */ (event.currentTarget));

/** @param {string} file @param {Blob} content */
export function download(file, content) {
  const url = URL.createObjectURL(content);
  Object.assign(document.createElement("a"), { href: url, download: file }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
