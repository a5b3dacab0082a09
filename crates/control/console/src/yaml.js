// JSON values as YAML that reads back as the same values.

import { html } from "./ui.js";

/** Text that needs no quotes, also between brackets. */
const PLAIN = /^(?:[\w/.]|-\d)[\w/.:@%+-]*(?<!:)$/;
/** Text that would read as something else. Fractions and negative numbers come as text from the API, and stay plain. */
const TYPED = /^(?:true|false|yes|no|on|off|null|[\d_:]+|0[xo].*|\.inf|\.nan)$/i;
/** What JSON leaves as it is, and YAML forbids or takes for a line break. */
const UNPRINTABLE = /[\u007f-\u009f\u2028\u2029\ufeff\ufffe\uffff]/g;

/** @param {unknown} value @returns {string} */
function inline(value) {
  if (Array.isArray(value)) return `[${value.map(inline).join(", ")}]`;
  if (typeof value === "string" && PLAIN.test(value) && !TYPED.test(value)) return value;
  return JSON.stringify(value).replace(UNPRINTABLE, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** @param {unknown} value @returns {boolean} */
const isBlock = (value) =>
  Array.isArray(value) ? value.some(isBlock) : value instanceof Object && Object.keys(value).length > 0;

/** Lines with highlighted keys. The caller indents the first one. @param {object} node @returns {import("./ui.js").View} */
export function yaml(node, indent = "") {
  const [isList, deeper] = [Array.isArray(node), `${indent}  `];
  return Object.entries(node).map(([key, value], i) => [
    i > 0 && indent,
    isList ? "-" : html`<b>${inline(key)}:</b>`,
    isBlock(value) ? [isList ? " " : `\n${deeper}`, yaml(value, deeper)] : ` ${inline(value)}\n`,
  ]);
}
