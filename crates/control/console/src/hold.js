// The hold of a chain's automatic failover, and its commands.

import { below, post } from "./api.js";
import { Confirmation } from "./dialog.js";
import { plainOptions, useForm } from "./form.js";
import { badge, command, html, twoLines, when } from "./ui.js";
import { useState } from "./vendor/hooks.js";

/** @typedef {import("./chain.js").NamedChain} NamedChain */

/** @type {import("./form.js").Fields} */
const fields = () => [
  { key: "purpose", label: "Purpose", options: plainOptions(["maintenance", "adopting", "leaving"]) },
  { key: "reason", label: "Reason", hint: "for the status and the log", long: true },
];

/** @param {NonNullable<Api.Chain["holds"]>} holds */
function reasons({ operator, clean_copies }) {
  const own = operator ? [`for ${operator.purpose}${operator.reason ? `: ${operator.reason}` : ""}`] : [];
  const copies = Object.keys(clean_copies).map((topic) => `until the clean copy of ${topic} is finished`);
  return [...own, ...copies].join("; ");
}

/** @param {Api.Chain} chain */
export function held({ holds }) {
  if (!holds) return null;
  const { operator } = holds;
  const since = operator && html`${when(operator.since_ms)}${operator.caller && html`, by <bdi>${operator.caller}</bdi>`}`;
  return twoLines(html`${badge("warn", "held")} <bdi>${reasons(holds)}</bdi>`, since);
}

/** @param {NamedChain} of @param {string} page @returns {Generator<import("./problems.js").Problem>} */
export function* holdProblems({ chain, label }, page) {
  if (chain.holds) yield ["warn", `Automatic failover of ${label} is held ${reasons(chain.holds)}`, page];
}

/** @param {{ of: NamedChain, session: Api.Session }} props */
export function HoldCommands({ of, session }) {
  const [open, setOpen] = useState("");
  const Dialog = open === "hold" ? HoldDialog : ResumeDialog;
  const button = of.chain.holds?.operator
    ? command(session, "Resume failover…", () => setOpen("resume"))
    : command(session, "Hold failover…", () => setOpen("hold"));
  return html`${button}${open && html`<${Dialog} of=${of} onClose=${() => setOpen("")} />`}`;
}

/** @param {{ of: NamedChain, onClose: () => void }} props */
function HoldDialog({ of, onClose }) {
  const { values, inputs } = useForm(fields, {});
  const act = () => post(below(of.owner.name, "hold"), { ...values, chain: of.name });
  return html`<${Confirmation} title="Hold failover of ${of.label}" confirm="Hold" act=${act} onClose=${onClose}>
    <p>Clients stay on ${of.chain.active ?? "their cluster"}, even if it fails. The hold binds all instances, and never expires. You can still switch.</p>
    <div class="fields">${inputs}</div>
  <//>`;
}

/** @param {{ of: NamedChain, onClose: () => void }} props */
function ResumeDialog({ of, onClose }) {
  const act = () => post(below(of.owner.name, "resume"), { chain: of.name });
  const isCopying = Object.keys(of.chain.holds?.clean_copies ?? {}).length > 0;
  const effect = isCopying
    ? "Your hold ends. The chain stays held until its clean copies are finished."
    : "Pointsman decides again. A failover or failback that is due begins at once.";
  return html`<${Confirmation} title="Resume failover of ${of.label}" confirm="Resume" act=${act} onClose=${onClose}>
    <p>${effect}</p>
  <//>`;
}
