// Rates from samples, and the live charts.

import { bytes, clock, short } from "./format.js";
import { html } from "./ui.js";
import { useLayoutEffect, useRef, useState } from "./vendor/hooks.js";
import uPlot from "./vendor/uplot.js";

/** @typedef {{ unit: string, format: (n: number | null) => string, series: [label: string, column: number][] }} Measure */

/** @type {Measure} */
export const REQUESTS = {
  unit: "Requests per second",
  format: short,
  series: [
    ["Produce", 1],
    ["Fetch", 2],
    ["Refused", 3],
  ],
};
/** @type {Measure} */
export const BYTES = {
  unit: "Bytes per second",
  format: bytes,
  series: [
    ["From clients", 4],
    ["To clients", 5],
  ],
};

const HEIGHT = 150;

/** The rate per second before each sample but the first. @param {Api.Sample[]} samples @param {number} column */
export const rates = (samples, column) =>
  samples.slice(1).map((sample, i) => ((sample[column] - samples[i][column]) * 1000) / Math.max(1, sample[0] - samples[i][0]));

/** @param {Measure} measure @param {(number | null | undefined)[]} [values] */
export function legend({ unit, series, format }, values = []) {
  const keys = series.map(
    ([label], i) => html`<span class="key series-${i}">${label} <b>${values[i] != null && format(values[i])}</b></span>`,
  );
  return html`<figcaption><span>${unit}</span>${keys}</figcaption>`;
}

/** @param {HTMLElement} figure @param {Measure} measure @param {(index: number | null) => void} onCursor @returns {uPlot.Options} */
function options(figure, measure, onCursor) {
  // A canvas knows no CSS variables: colours are read from the legend at each draw, so they follow the theme.
  /** @param {string} selector */
  const style = (selector) => getComputedStyle(figure.querySelector(selector) ?? figure);
  const axis = { stroke: () => style("figcaption").color, font: "11px system-ui, sans-serif", ticks: { show: false } };
  const lines = measure.series.map((_, i) => {
    const stroke = () => style(`.series-${i}`).stroke;
    return { stroke, fill: () => stroke().replace(")", ", 0.08)"), width: 1.5, points: { show: false } };
  });
  return {
    width: 0,
    height: HEIGHT,
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    hooks: { setCursor: [(plot) => onCursor(plot.cursor.idx ?? null)] },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - 20), max] },
      y: { range: (_, _min, max) => [0, Math.max(4, max * 1.1)] },
    },
    series: [{}, ...lines],
    axes: [
      {
        ...axis,
        size: 24,
        space: 90,
        grid: { show: false },
        values: (_, ticks) => ticks.map((s) => clock(s * 1000).slice(0, 8)),
      },
      { ...axis, size: 54, grid: { stroke: "#8882", width: 1 }, values: (_, ticks) => ticks.map(measure.format) },
    ],
  };
}

/** @param {{ samples: Api.Sample[], origin: number, measure: Measure }} props */
export function Chart({ samples, origin, measure }) {
  const series = measure.series.map(([, column]) => rates(samples, column));
  return html`<${Plot} times=${samples.slice(1).map(([ms]) => origin + ms)} series=${series} measure=${measure} />`;
}

/** @param {{ times: number[], series: (number | null)[][], measure: Measure }} props `times`: Unix milliseconds */
export function Plot({ times, series, measure }) {
  const area = useRef(/** @type {HTMLElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | null} */ (null));
  const [cursor, setCursor] = useState(/** @type {number | null} */ (null));
  useLayoutEffect(() => {
    const target = area.current;
    if (!target?.parentElement) return;
    const made = new uPlot({ ...options(target.parentElement, measure, setCursor), width: target.clientWidth }, [[]], target);
    const observer = new ResizeObserver(() => made.setSize({ width: target.clientWidth, height: HEIGHT }));
    observer.observe(target);
    plot.current = made;
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, []);
  useLayoutEffect(() => plot.current?.setData([times.map((ms) => ms / 1000), ...series]), [times]);
  return html`<figure>
    ${legend(
      measure,
      series.map((values) => values.at(cursor ?? -1)),
    )}
    <div class="chart" role="img" aria-label="${measure.unit} in the last minutes" ref=${area} />
  </figure>`;
}
