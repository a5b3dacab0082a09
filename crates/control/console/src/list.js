// Search, order and pages of a list. They are part of the address, so links and the back button keep them.

import { withQuery } from "./api.js";
import { number } from "./format.js";
import { html, withControl } from "./ui.js";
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

  /** @param {number} total */
  const pager = (total) =>
    (total > PAGE || offset > 0) &&
    html`<footer>
      <span class="muted">${number(Math.min(total, offset + 1))}–${number(Math.min(total, offset + PAGE))} of ${number(total)}</span>
      <div class="row">
        <button disabled=${offset === 0} onClick=${() => go({ offset: Math.max(0, offset - PAGE) })}>Previous</button>
        <button disabled=${offset + PAGE >= total} onClick=${() => go({ offset: offset + PAGE })}>Next</button>
      </div>
    </footer>`;
  return { query, controls, pager };
}

/** The column of the virtual cluster, if there are several. @param {Api.Status} status
 * @returns {import("./ui.js").Column<{ virtual_cluster: string }> | false} */
export const ownerColumn = (status) => status.virtual_clusters.length > 1 && ["Virtual cluster", (row) => row.virtual_cluster];

/** Why a list is empty. @param {import("./ui.js").Page} page @param {string} otherwise */
export function whyEmpty({ status, params }, otherwise) {
  const blind = status.virtual_clusters.every((v) => v.mode === "passthrough");
  if (blind) return "In passthrough mode Pointsman cannot see clients, topics or groups.";
  return params.search ? "Nothing matches the search." : otherwise;
}
