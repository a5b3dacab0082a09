// Certificates, the configuration in force, and reloads.

import { post, useApi } from "../api.js";
import { Confirmation } from "../dialog.js";
import { date, words } from "../format.js";
import { badge, card, command, facts, heading, html, loaded, notice, table, twoLines, when } from "../ui.js";
import { useState } from "../vendor/hooks.js";
import { yaml } from "../yaml.js";

/** @param {import("../ui.js").Page} page */
export function Configuration({ status, session }) {
  const [asking, setAsking] = useState(false);
  /** @type {import("../api.js").Loaded<Api.Config>} */
  const answer = useApi("config", { version: asking });
  // The page shows the faults of the file, as it does after a reload by SIGHUP.
  const reload = () => post("config/reload").catch((error) => [409, 422].includes(error.status) || Promise.reject(error));
  const dialog = html`<${Confirmation} title="Reload the configuration" confirm="Reload" act=${reload} onClose=${() => setAsking(false)}>
    <p>This instance reads <code>${answer.data?.file}</code> and applies it as a whole. A file with faults changes nothing.</p>
  <//>`;
  return html`${heading(
    "Configuration",
    "Certificates, and the file in force",
    command(session, "Reload…", () => setAsking(true)),
  )}
    ${asking && dialog}
    ${lastReload(answer.data?.last_reload)}
    ${card("Certificates", certificates(status.certificates))}
    ${card("In force", loaded(answer, inForce))}`;
}

/** @param {Api.Certificate[]} all */
const certificates = (all) =>
  table(
    all.toSorted((a, b) => a.expires_at_ms - b.expires_at_ms),
    [
      ["Expires", (c) => badge(c.expires_at_ms < Date.now() ? "bad" : c.note ? "warn" : "good", when(c.expires_at_ms))],
      ["Date", (c) => date(c.expires_at_ms)],
      ["Used by", (c) => twoLines(`${words(c.of)} ${c.name}`, c.key)],
      ["File", (c) => twoLines(html`<code>${c.file}</code>`, c.note), "prose"],
    ],
    "The configuration names no certificates.",
  );

/** @param {Api.Config["last_reload"] | undefined} last */
function lastReload(last) {
  if (!last) return null;
  const applied = ["changed", "unchanged"].includes(last.outcome);
  const details = last.details.map((line) => notice(applied ? "info" : "bad", html`<code>${line}</code>`));
  const body = html`<div class="body" role="status"><p>${applied ? "The file is in force." : "Nothing was applied."}</p>${details}</div>`;
  return card("Last reload", body, [when(last.at_ms), badge(applied ? "good" : "bad", last.outcome)]);
}

/** @param {Api.Config} config */
const inForce = ({ file, since_ms, hash, config }) => html`<div class="body">
  ${facts({ File: file && html`<code>${file}</code>`, Since: date(since_ms), "SHA-256": hash && html`<code>${hash}</code>` })}
  <pre>${yaml(config ?? {})}</pre>
</div>`;
