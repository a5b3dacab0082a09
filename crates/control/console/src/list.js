// Search, order and pages of a list. They are part of the address, so links and the back button keep them.

import { withQuery } from "./api.js";
import { number } from "./format.js";
import { html, notice, table, withControl } from "./ui.js";
import { useEffect, useState } from "./vendor/hooks.js";

export const PAGE = 50;

/** @param {Record<string, string>} params @param {Record<string, string>} [orders] labels by value of `sort`, the default first */
export function useList(params, orders = {}) {
  const offset = Math.max(0, Number.parseInt(params.offset, 10) || 0);
  const query = { search: params.search, sort: params.sort ?? Object.keys(orders)[0], offset, limit: PAGE };
  const [typed, setTyped] = useState(params.search ?? "");
  /** @param {import("./api.js").Params} change */
  const go = (change) => location.replace(withQuery(location.hash.split("?")[0], { ...params, offset: null, ...change }));
  useEffect(() => {
    if (!document.activeElement?.matches("[type=search]")) setTyped(params.search ?? "");
  }, [params.search]);
  useEffect(() => {
    const timer = setTimeout(() => typed !== (params.search ?? "") && go({ search: typed || null }), 150);
    return () => clearTimeout(timer);
  }, [typed]);

  const order = html`<select aria-label="Order" value=${query.sort} onChange=${withControl(({ value }) => go({ sort: value }))}>
    ${Object.entries(orders).map(([value, label]) => html`<option value=${value}>${label}</option>`)}
  </select>`;
  const controls = html`<input type="search" aria-label="Search" aria-keyshortcuts="/" placeholder="Search" value=${typed}
    onInput=${withControl(({ value }) => setTyped(value))} />${query.sort && order}`;

  return { query, controls, pager: pager(query, (offset) => go({ offset })) };
}

/** @param {{ offset: number, limit: number }} query @param {(offset: number) => void} go */
const pager =
  ({ offset, limit }, go) =>
  (/** @type {number} */ total) =>
    (total > limit || offset > 0) &&
    html`<footer>
      <span class="muted">${number(Math.min(total, offset + 1))}–${number(Math.min(total, offset + limit))} of ${number(total)}</span>
      <div class="row">
        ${
          total > 5 * limit &&
          html`<label class="row muted">Page<input type="number" min="1" max=${Math.ceil(total / limit)} placeholder=${Math.floor(offset / limit) + 1}
          onChange=${withControl((page) => jump(page, limit, go))} /></label>`
        }
        <button disabled=${offset === 0} onClick=${() => go(Math.max(0, offset - limit))}>Previous</button>
        <button disabled=${offset + limit >= total} onClick=${() => go(offset + limit)}>Next</button>
      </div>
    </footer>`;

/** @param {HTMLInputElement} page @param {number} limit @param {(offset: number) => void} go */
function jump(page, limit, go) {
  if (!page.value || !page.reportValidity()) return;
  go((page.valueAsNumber - 1) * limit);
  page.value = "";
}

/** The pages of a further list, which the address does not have. @param {number} limit */
export function usePages(limit) {
  const [offset, setOffset] = useState(0);
  return { query: { offset, limit }, pager: pager({ offset, limit }, setOffset) };
}

/** A table in pages, of rows that are all loaded.
 * @template T @param {{ rows: T[], columns: import("./ui.js").Column<T>[], size: number, otherwise?: string }} props */
function Paged({ rows, columns, size, otherwise }) {
  const [chosen, choose] = useState(0);
  const offset = chosen < rows.length ? chosen : 0;
  return [table(rows.slice(offset, offset + size), columns, otherwise), pager({ offset, limit: size }, choose)(rows.length)];
}

/** Like `table`, in pages.
 * @template T @param {T[]} rows @param {(import("./ui.js").Column<T> | false)[]} columns @param {string} [otherwise] */
export const pagedTable = (rows, columns, otherwise, size = PAGE) => html`<${Paged} ...${{ rows, columns, otherwise, size }} />`;

/** The column of the virtual cluster, if there are several. @param {Api.Status} status
 * @returns {import("./ui.js").Column<{ virtual_cluster: string }> | false} */
export const ownerColumn = (status) => status.virtual_clusters.length > 1 && ["Virtual cluster", (row) => row.virtual_cluster];

/** Which instances the lists cover, as the end of a sentence. @param {Api.Status} status */
export function scope({ fleet }) {
  if (!fleet) return "";
  return fleet.instances.some((i) => i.name === fleet.instance && i.peer)
    ? ", in the whole fleet"
    : `, on instance ${fleet.instance} only`;
}

/** The instances that a list lacks. @param {{ warnings?: string[] }} [list] */
export const missing = (list) => list?.warnings?.map((warning) => notice("warn", warning));

/** Why a list is empty. @param {import("./ui.js").Page} page @param {string} otherwise */
export function whyEmpty({ status, params }, otherwise) {
  const blind = status.virtual_clusters.every((v) => v.mode === "passthrough");
  if (blind) return "In passthrough mode Pointsman cannot see clients, topics or groups.";
  return params.search ? "Nothing matches the search." : otherwise;
}
