// Numbers and times as text. Times are in UTC, as in the log.

const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @typedef {number | null | undefined} Figure */

/** @param {Figure} n */
export const number = (n) => (n == null ? "–" : WHOLE.format(n));

/** @param {Figure} n */
export const short = (n) => (n == null ? "–" : SHORT.format(n));

/** @param {number} n @param {string} noun */
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;

/** The first three of some names. @param {string[]} names @param {number} total */
export const listed = (names, total) => names.slice(0, 3).join(", ") + (total > 3 ? ` and ${number(total - 3)} more` : "");

/** @param {Figure} n */
export function bytes(n) {
  if (n == null) return "–";
  const power = Math.min(4, Math.floor(Math.log10(Math.max(n, 1)) / 3));
  return `${Number((n / 1000 ** power).toPrecision(3))} ${["B", "kB", "MB", "GB", "TB"][power]}`;
}

/** @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 120_000) return `${Number((ms / 1000).toPrecision(3))} s`;
  if (ms < 7_200_000) return `${Math.floor(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.floor(ms / 3_600_000)} h` : count(Math.floor(ms / 86_400_000), "day");
}

/** @param {number} at Unix time in milliseconds */
export function relative(at) {
  const ms = Math.round((at - Date.now()) / 1000) * 1000;
  if (Math.abs(ms) < 2000) return "just now";
  return ms > 0 ? `in ${duration(ms)}` : `${duration(-ms)} ago`;
}

/** @param {number} at */
export const date = (at) => `${new Date(at).toISOString().slice(0, 19).replace("T", " ")} UTC`;

/** The time of day with milliseconds. @param {number} at */
export const clock = (at) => new Date(at).toISOString().slice(11, 23);

/** @param {string} word such as `quorum_lost` */
export const words = (word) => word.replaceAll("_", " ");
