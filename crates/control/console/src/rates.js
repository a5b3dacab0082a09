// The traffic of the whole fleet. An instance that runs alone has its own in the event stream.

import { useApi } from "./api.js";
import { BYTES, Chart, Plot, REQUESTS } from "./chart.js";
import { count } from "./format.js";
import { card, href, html } from "./ui.js";

/** Without `data` a page shows the figures of its own instance. @typedef {import("./api.js").Loaded<Api.Rates>} FleetRates */

/** @param {Api.Status} status @returns {FleetRates} */
export function useRates({ fleet }) {
  /** @type {FleetRates} */
  const { data, error } = useApi(fleet ? "rates" : null, { soon: () => true });
  return error ? { error } : { data };
}

/** Whose traffic is counted, in a fleet. @param {Api.Status} status @param {FleetRates} rates */
export function counted({ fleet }, { data }) {
  if (!fleet) return null;
  if (!data) return "this instance only";
  const all = count(data.instances.length + (data.warnings?.length ?? 0), "instance");
  return data.warnings ? `${data.instances.length} of ${all}` : all;
}

/** @param {Api.VirtualCluster} owner @param {FleetRates} rates */
const sums = (owner, { data }) => data?.virtual_clusters.find(({ name }) => name === owner.name);

/** @param {Api.VirtualCluster} owner @param {FleetRates} rates */
export const connections = (owner, rates) => (sums(owner, rates) ?? owner).connections;

/** @param {FleetRates} rates @returns {Generator<import("./problems.js").Problem>} */
export function* rateProblems({ data, error }) {
  if (error) yield ["warn", `The traffic of the other instances is unknown: ${error.message}`, href("fleet")];
  for (const warning of data?.warnings ?? []) yield ["warn", `Traffic is incomplete: ${warning}`, href("fleet")];
}

/** @param {Api.VirtualCluster} owner @param {import("./ui.js").Page} page @param {FleetRates} rates */
export function trafficCard(owner, { status, live }, rates) {
  const [{ data }, steps] = [rates, sums(owner, rates)?.steps];
  /** @param {import("./chart.js").Measure} measure */
  function chart(measure) {
    if (!data || !steps)
      return html`<${Chart} key=${measure.unit} measure=${measure} samples=${live.traffic.get(owner.name) ?? []} origin=${live.origin} />`;
    const times = steps.map((_, i) => data.at_ms - (steps.length - 1 - i) * data.step_ms);
    // A step has the columns of a sample, without its time.
    const series = measure.series.map(([, column]) => steps.map((step) => step[column - 1]));
    return html`<${Plot} key=${measure.unit} measure=${measure} times=${times} series=${series} />`;
  }
  const charts = (owner.mode === "kafka" ? [REQUESTS, BYTES] : [BYTES]).map(chart);
  const whose = counted(status, rates);
  return card(
    `Traffic of ${owner.name}`,
    html`<div class="body columns">${charts}</div>`,
    whose && html`<small>${whose}</small>`,
  );
}
