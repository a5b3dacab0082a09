// A failover on scratch topics: the last result of a chain, the command, and the steps of the one that this page has begun.

import { below, post, useApi } from "./api.js";
import { Confirmation } from "./dialog.js";
import { useForm } from "./form.js";
import { duration } from "./format.js";
import { badge, card, command, facts, failure, html, table, twoLines, when } from "./ui.js";
import { useState } from "./vendor/hooks.js";

/** @type {Record<Api.Rehearsal["state"], import("./ui.js").Tone>} */
const TONES = { running: "info", passed: "good", failed: "bad", incomplete: "warn" };

/** @type {import("./form.js").Fields} */
const fields = () => [
  { key: "like", label: "Take the settings of these topics", hint: "names, with commas", long: true },
  { key: "transactions", label: "Skip transactions", checkbox: true },
  { key: "leave", label: "Skip the clean copy of leave", checkbox: true },
];

/** @param {{ owner: string, copy: Api.StandbyCopy, page: import("./ui.js").Page }} props */
export function RehearsalCard({ owner, copy, page }) {
  const [isOpen, setOpen] = useState(false);
  const [begun, setBegun] = useState(0);
  const path = below(owner, "rehearsal");
  /** @type {import("./api.js").Loaded<Api.Rehearsal>} */
  const { data, error } = useApi(begun ? path : null, { version: begun, soon: (of) => of.state === "running" });
  const last = page.status.readiness.chains.find(
    (of) => of.virtual_cluster === owner && of.chain === copy.chain && of.standby === copy.cluster,
  )?.rehearsal;
  /** @param {object} order */
  const begin = async (order) => setBegun((await post(path, { ...order, chain: copy.chain, standby: copy.cluster })).id);
  const result = last
    ? html`<p>${last.passed ? badge("good", "passed") : badge("bad", "failed")} ${when(last.at_ms)}</p>`
    : html`<p class="muted">No result is known.</p>`;
  return card(
    `Rehearsal of a failover to ${copy.cluster}`,
    data?.id === begun ? report(data) : html`<div class="body">${result}${failure(error)}</div>`,
    html`${command(page.session, "Rehearse…", () => setOpen(true))}
      ${isOpen && html`<${RehearsalDialog} copy=${copy} begin=${begin} onClose=${() => setOpen(false)} />`}`,
  );
}

/** @param {{ copy: Api.StandbyCopy, begin: (order: object) => Promise<unknown>, onClose: () => void }} props */
function RehearsalDialog({ copy, begin, onClose }) {
  const { values, inputs } = useForm(fields, {});
  const like = String(values.like ?? "").match(/[^\s,]+/g) ?? [];
  const skip = ["transactions", "leave"].filter((part) => values[part]);
  return html`<${Confirmation} title="Rehearse a failover" confirm="Rehearse" act=${() => begin({ like, skip })} onClose=${onClose}>
    <p>Pointsman plays the loss of ${copy.from} on scratch topics. Applications notice nothing. It ends within 2 minutes.</p>
    <div class="fields">${inputs}</div>
  <//>`;
}

/** @param {Api.Rehearsal} rehearsal */
function report({ state, steps, steps_total, notes }) {
  const rows = table(steps, [
    ["Step", (step) => twoLines(step.title, step.state === "running" && step.cause), "prose"],
    ["State", (step) => badge(TONES[step.state], step.state)],
    ["Time", (step) => step.elapsed_ms !== null && duration(step.elapsed_ms), "figure"],
  ]);
  const faults = steps
    .filter((step) => step.state !== "running" && step.cause)
    .map(({ cause, consequence, remedy }) => facts({ Cause: cause, Consequence: consequence, Remedy: remedy }));
  return html`<div class="body">
      <p role="status">${badge(TONES[state], state)} ${state === "running" && `step ${steps.length} of ${steps_total}`}</p>
      ${faults}${notes.map((note) => html`<p class="muted">${note}</p>`)}
    </div>
    ${rows}`;
}
