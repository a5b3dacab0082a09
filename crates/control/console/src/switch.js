// Commands for a chain: a switch after a dry run, and the return to automatic failback.

import { post } from "./api.js";
import { Confirmation } from "./dialog.js";
import { directSummary, directTable } from "./direct.js";
import { count, number } from "./format.js";
import { HoldCommands } from "./hold.js";
import { copyFacts } from "./replication.js";
import { command, facts, html, loaded, name, notice, table, withControl } from "./ui.js";
import { useEffect, useState } from "./vendor/hooks.js";

/** @typedef {{ of: import("./chain.js").NamedChain, status: Api.Status }} Target */

const OUTDATED = "The active cluster has changed since the dry run. Cancel, and look at the new state.";

/** @param {Target["of"]} of @param {string} verb @param {object} [body] */
const send = (of, verb, body) =>
  post(`virtual-clusters/${encodeURIComponent(of.owner.name)}/${verb}`, { chain: of.name, ...body });

/** @param {Api.TopicDifference} d */
export const difference = (d) =>
  d.difference === "missing" ? "missing" : `${count(d.found ?? 0, "partition")}, expected ${d.expected}`;

/** @param {Target & { session: Api.Session }} props */
export function ChainCommands({ of, status, session }) {
  const [open, setOpen] = useState("");
  const close = () => setOpen("");
  if (of.chain.chain.length < 2 || of.owner.scope === "broker") return null;
  const release = html`<${Confirmation} title="Unpin ${of.label}" confirm="Unpin" act=${() => send(of, "automatic")} onClose=${close}>
    <p>Pointsman decides again. With automatic failback, clients may move to ${of.chain.chain[0]} at once.</p>
  <//>`;
  return html`
    ${of.chain.pinned && command(session, "Unpin…", () => setOpen("release"))}
    <${HoldCommands} of=${of} session=${session} />
    ${command(session, "Switch…", () => setOpen("switch"))}
    ${open === "release" && release}
    ${open === "switch" && html`<${SwitchDialog} of=${of} status=${status} onClose=${close} />`}`;
}

/** @param {string} label @param {boolean} checked @param {(checked: boolean) => void} set */
const consent = (label, checked, set) =>
  html`<label class="notice bad"><input type="checkbox" checked=${checked} onChange=${withControl((box) => set(box.checked))} /> ${label}</label>`;

/** @param {Target & { onClose: () => void }} props */
function SwitchDialog({ of, status, onClose }) {
  /** @param {string} cluster */
  const hasQuorum = (cluster) => status.clusters.some((c) => c.name === cluster && c.quorum);
  const [from] = useState(of.chain.active);
  const outdated = from !== of.chain.active;
  const [targets] = useState(of.chain.chain.filter((cluster) => cluster !== of.chain.active));
  const [choice, setChoice] = useState({ to: targets.find(hasQuorum) ?? targets[0], force: false });
  const [accepted, setAccepted] = useState(false);
  const [cutOff, setCutOff] = useState(false);
  const [reason, setReason] = useState("");
  const [answer, setAnswer] = useState(/** @type {import("./api.js").Loaded<Api.Decided> & { choice?: object }} */ ({}));
  useEffect(() => {
    let current = true;
    setAccepted(false);
    setCutOff(false);
    setAnswer({});
    send(of, "switch", { ...choice, dry_run: true })
      .then(
        (data) => ({ data }),
        (error) => ({ error }),
      )
      .then((result) => current && setAnswer({ ...result, choice }));
    return () => {
      current = false;
    };
  }, [choice, hasQuorum(choice.to), Boolean(of.chain.draining), Boolean(directSummary(of.chain.direct))]);

  const dryRun = answer.choice === choice ? answer : {};
  const [to, preview] = [choice.to, dryRun.data?.preview];
  // With `seen`, Pointsman refuses the command if there was a switch after the dry run.
  const act = () =>
    send(of, "switch", {
      ...choice,
      seen: dryRun.data?.generation,
      accept_differences: accepted,
      cut_off_direct: cutOff || undefined,
      reason: reason.trim() || undefined,
    });
  const isBehind = dryRun.error?.details.code === "not_in_sync";
  const lack = hasQuorum(to) && of.chain.one_log?.synchronous ? "is not in sync" : "has no quorum";
  const risk = `${lack}: acknowledged records can be lost`;
  const differs = Boolean(preview?.refused && preview.differences_in_use);
  const direct = directSummary(preview?.direct);
  const ready = Boolean(!outdated && preview && (accepted || !differs) && (cutOff || !direct));
  return html`<${Confirmation} title="Switch ${of.label}" confirm="Switch to ${to}" ready=${ready} act=${act} onClose=${onClose}>
    <label class="field">Move clients from ${from ?? "no cluster"} to
      <select value=${to} onChange=${withControl(({ value }) => setChoice({ to: value, force: false }))}>
        ${targets.map((cluster) => html`<option>${cluster}</option>`)}
      </select>
    </label>
    <h3>Dry run: nothing has changed yet</h3>
    ${outdated ? notice("warn", OUTDATED) : loaded(dryRun, (decided) => decided.preview && consequences(decided.preview, to, status))}
    ${(choice.force || isBehind || !hasQuorum(to)) && consent(`Switch although ${to} ${risk}`, choice.force, (force) => setChoice({ to, force }))}
    ${direct && consent(`Cut off the direct ${direct}: they stay on ${from}`, cutOff, setCutOff)}
    ${differs && consent("Switch although topics in use differ", accepted, setAccepted)}
    <label class="field">Reason, for the history
      <input maxlength="200" value=${reason} onInput=${withControl(({ value }) => setReason(value))} />
    </label>
  <//>`;
}

/** @param {Api.Preview} preview @param {string} to @param {Api.Status} status */
function consequences(preview, to, { fleet }) {
  const figures = {
    [fleet ? "Connections to this instance" : "Connections"]: number(preview.connections),
    "Groups with lag": number(preview.unread_total),
    "Topics that differ": number(preview.differences_total),
    Transactions: number(preview.open_transactions),
  };
  const unread = table(preview.unread.slice(0, 5), [
    ["Groups with most lag", (row) => name(row.group)],
    ["Unread records", (row) => number(row.records), "figure"],
  ]);
  const differences = table(preview.differences.slice(0, Math.max(5, preview.differences_in_use)), [
    ["Topic", (row) => name(row.topic)],
    [`On ${to}`, difference],
    ["In use", (row) => (row.in_use ? "yes" : "no")],
  ]);
  const behind = (preview.instances_behind ?? []).map((instance) => `Instance ${instance} is behind, and may delay the switch`);
  const silent = (preview.instances_silent ?? []).map((instance) => `Instance ${instance} does not answer`);
  return [
    facts(figures, "stats"),
    preview.copy && copyFacts(preview.copy),
    preview.direct && directSummary(preview.direct) && directTable(preview.direct, 5),
    unread,
    differences,
    [...behind, ...silent, ...preview.notes].map((note) => notice("warn", note)),
  ];
}
