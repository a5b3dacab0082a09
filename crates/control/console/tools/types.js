// Writes the declarations for the type check: those of the libraries, and the namespace `Api` from the OpenAPI description.

import { readFileSync, writeFileSync } from "node:fs";

/**
 * @typedef {object} Schema
 * @property {string} [$ref]
 * @property {string | string[]} [type]
 * @property {unknown[]} [enum]
 * @property {Schema} [items]
 * @property {Record<string, Schema>} [properties]
 * @property {string[]} [required]
 * @property {unknown} [additionalProperties]
 */

/** @param {Schema} schema @returns {string} */
function typeOf(schema) {
  if (schema.$ref) return schema.$ref.replace(/.*\//, "");
  if (schema.enum) return schema.enum.map((value) => JSON.stringify(value)).join(" | ");
  const kinds = [schema.type ?? "unknown"].flat().map((kind) => {
    if (kind === "array") return `(${typeOf(schema.items ?? {})})[]`;
    return kind === "object" ? objectOf(schema) : kind.replace("integer", "number");
  });
  return kinds.join(" | ");
}

/** @param {Schema} schema */
function objectOf({ properties = {}, required = [], additionalProperties }) {
  const fields = Object.entries(properties).map(
    ([name, field]) => `"${name}"${required.includes(name) ? "" : "?"}: ${typeOf(field)};`,
  );
  return `{ ${fields.join(" ")} ${additionalProperties ? "[key: string]: unknown" : ""} }`;
}

const { schemas } = JSON.parse(readFileSync("../src/api/openapi.json", "utf8")).components;
const types = Object.entries(schemas).map(([name, schema]) => `  type ${name} = ${typeOf(schema)};\n`);
writeFileSync("src/openapi.d.ts", `declare namespace Api {\n${types.join("")}}\n`);
writeFileSync("src/vendor/preact.d.ts", 'export * from "preact";\n');
writeFileSync("src/vendor/hooks.d.ts", 'export * from "preact/hooks";\n');
for (const name of ["htm", "uplot"]) writeFileSync(`src/vendor/${name}.d.ts`, `export { default } from "${name}";\n`);
