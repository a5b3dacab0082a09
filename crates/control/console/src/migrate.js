// Commands that migrate topics, and the progress of their jobs. A dry run is a job too.

import { below, Failure, get, post } from "./api.js";
import { chainsOf } from "./chain.js";
import { plainOptions } from "./form.js";
import { bytes, count, duration, number } from "./format.js";
import { pagedTable } from "./list.js";
import { badge, html, name, notice } from "./ui.js";

/** @typedef {import("./form.js").Values} Values */
/** @typedef {import("./form.js").Field} Field */
/** @typedef {import("./form.js").Action<Api.MigrationJob>} Action */

const POLL_MS = 500;
/** Polls in which a job may be unknown: behind a load balancer, another instance may answer. */
const PATIENCE = 20;
/** @type {Record<Api.MigrationJob["state"], import("./ui.js").Tone>} */
const TONES = { running: "info", done: "good", refused: "warn", failed: "bad", cancelled: "plain" };
const CREATE = { key: "create", label: "Create missing topics, with the same partitions and settings", checkbox: true };

/** @type {import("./form.js").Fields} */
const copyFields = ({ copy }) => [
  { key: "copy", label: "Copy the records of compacted topics", checkbox: true },
  Boolean(copy) && { key: "rate", label: "Copy rate in MiB/s", hint: "10" },
];

/** The chains, and the clusters that are in none. @param {Api.Status} status @param {Api.VirtualCluster} owner
 * @param {unknown} source its chain is the last option @returns {Field} */
function targetField(status, owner, source) {
  const chains = chainsOf(owner);
  const used = chains.flatMap((of) => of.chain.chain.map(bare));
  const free = new Set(status.clusters.map((cluster) => bare(cluster.name)).filter((cluster) => !used.includes(cluster)));
  /** @param {boolean} isSource */
  const named = (isSource) => chains.filter((of) => of.chain.chain.includes(String(source)) === isSource).map((of) => of.name);
  return { key: "to", label: "To", options: plainOptions([...named(false), ...free, ...named(true)]) };
}

/** A cluster without the prefixes of `as`. @param {string} cluster */
const bare = (cluster) => cluster.split("@")[0];

/** @param {Api.Status} status @param {Api.VirtualCluster} owner @param {Api.Topic} [topic] @returns {Action} */
export const migrate = (status, owner, topic) => ({
  title: `Migrate topics of ${owner.name}`,
  confirm: "Migrate",
  initial: { topics: topic?.topic },
  fields: (values) => [
    { key: "topics", label: "Topics", hint: "names, with commas", long: true, required: true },
    targetField(status, owner, topic?.active ?? owner.active),
    CREATE,
    ...copyFields(values),
  ],
  ...ordering(owner, { action: "move" }),
});

/** @param {Api.Status} status @param {Api.VirtualCluster} owner @returns {Action} */
export const evacuate = (status, owner) => ({
  title: `Evacuate a cluster of ${owner.name}`,
  confirm: "Evacuate",
  initial: { from: owner.chain[0] },
  fields: (values) => [
    { key: "from", label: "From", options: plainOptions([...new Set(chainsOf(owner).flatMap((of) => of.chain.chain))]) },
    targetField(status, owner, values.from),
    { key: "pause_s", label: "Seconds between topics", hint: "1" },
    { key: "limit", label: "Number of topics", hint: "all" },
    CREATE,
    ...copyFields(values),
  ],
  ...ordering(owner, { action: "evacuate" }),
  // Topics that cannot move stay, and the others move.
  allows: (job) => ["done", "refused"].includes(job.state) && topicsThat(job, "can move").length > 0,
});

/** @param {Api.VirtualCluster} owner @param {string[]} topics @returns {Action} */
export const moveBack = (owner, topics) => ({
  title: `Move ${subject(topics)} back`,
  confirm: "Move back",
  complete: true,
  fields: (values) => [CREATE, ...copyFields(values)],
  ...ordering(owner, { action: "back", topics }),
});

/** @param {Api.VirtualCluster} owner @param {string} topic @returns {Action} */
export const retire = (owner, topic) => ({
  title: `Retire the former clusters of ${topic}`,
  confirm: "Retire",
  complete: true,
  ...ordering(owner, { action: "retire", topics: [topic] }),
});

/** @param {Api.VirtualCluster} owner @param {Api.MigrationOrder} fixed @returns {Pick<Action, "dryRun" | "act" | "view" | "allows">} */
function ordering(owner, fixed) {
  const path = below(owner.name, "migrations");
  /** @param {Values} values @returns {Promise<Api.MigrationJob>} */
  const send = async ({ topics, rate, pause_s, limit, ...rest }) =>
    post(path, {
      ...rest,
      topics:
        topics &&
        String(topics)
          .split(/[\s,]+/)
          .filter(Boolean),
      rate: rate && whole(rate) * 2 ** 20,
      pause_s: pause_s && whole(pause_s),
      limit: limit && whole(limit),
      ...fixed,
    });
  return {
    dryRun: async (values, progress, signal) => follow(path, await send({ ...values, dry_run: true }), progress, signal),
    act: send,
    view: (job) => [progress(job), outcomes(job), consequences(owner, job)],
    allows: (job) => job.state === "done",
  };
}

/** JSON has null for what is no number, and null would mean the default. @param {string | true} text */
function whole(text) {
  if (!/^\d{1,9}$/.test(String(text).trim())) throw new Failure(400, { error: `Expected a whole number, found "${text}"` });
  return Number(text);
}

/** @param {string} path @param {Api.MigrationJob} begun @param {(job: Api.MigrationJob) => void} show @param {AbortSignal} signal */
async function follow(path, begun, show, signal) {
  let [job, misses] = [begun, 0];
  while (job.state === "running" && !signal.aborted) {
    show(job);
    await new Promise((resume) => setTimeout(resume, POLL_MS));
    /** @type {Api.Migrations} */
    const { jobs } = await get(path);
    const found = jobs.find(({ id }) => id === begun.id);
    misses = found ? 0 : misses + 1;
    if (misses > PATIENCE) throw new Failure(0, { error: "Pointsman no longer knows this dry run", remedy: "Repeat it." });
    job = found ?? job;
  }
  return job;
}

/** @param {Api.VirtualCluster} owner @param {Api.MigrationJob} job */
function consequences(owner, job) {
  const { to } = job.order;
  const isNew = to && chainsOf(owner).every((of) => of.name !== to);
  return (
    topicsThat(job, "can move").length > 0 && [
      notice("info", "Producers wait for a moment. Consumers keep their offsets, and continue on the new cluster."),
      isNew &&
        notice(
          "warn",
          `${to} gets a chain of its own. All clients of ${owner.name} reconnect once, and the limits of a mesh apply.`,
        ),
    ]
  );
}

/** @param {Api.MigrationJob} job @param {"can move" | "moved"} outcome */
export const topicsThat = (job, outcome) =>
  Object.keys(job.topics).filter((topic) => String(job.topics[topic]).startsWith(outcome));

/** @param {string[]} topics */
const subject = (topics) => (topics.length > 3 ? count(topics.length, "topic") : topics.join(", "));

/** @param {Api.MigrationJob} job */
export function summary({ order: { action, topics = [], from, to, dry_run } }) {
  const named = subject(topics);
  const texts = {
    move: `Migrate ${named} to ${to}`,
    evacuate: `Evacuate ${from} to ${to}`,
    back: `Move ${named} back`,
    retire: `Retire ${named}`,
  };
  return `${texts[action]}${dry_run ? " (dry run)" : ""}`;
}

/** @param {Api.MigrationJob} job */
export const state = (job) => badge(TONES[job.state], job.order.dry_run && job.state === "done" ? "checked" : job.state);

/** @param {Api.MigrationJob} job */
export function progress(job) {
  const figures = [
    `${number(job.topics_done)} of ${count(job.topics_total, "topic")}`,
    job.copied_bytes > 0 && `${bytes(job.copied_bytes)} copied`,
    job.offsets_left > 0 && `${count(job.offsets_left, "offset")} to copy`,
    job.held_ms > 0 && `producers waited for up to ${duration(job.held_ms)}`,
  ];
  return html`<div class="row">${state(job)}<span class="muted">${figures.filter(Boolean).join(" · ")}</span></div>
    ${job.state === "running" && html`<progress aria-label="Topics done" value=${job.topics_done} max=${job.topics_total || 1} />`}
    ${job.reason && notice(TONES[job.state], job.reason)}`;
}

/** What has become of each topic. Warnings and refusals come first. @param {Api.MigrationJob} job */
export function outcomes(job) {
  /** @type {import("./ui.js").Column<string>[]} */
  const columns = [
    ["Topic", name],
    ["Outcome", (topic) => String(job.topics[topic]), "wide"],
  ];
  /** @param {string} topic */
  function rank(topic) {
    const outcome = String(job.topics[topic]);
    return /^stays: (the limit|it is internal|this cluster)/.test(outcome) ? -1 : Number(/^stays|warning:/.test(outcome));
  }
  const rows = Object.keys(job.topics).sort((a, b) => rank(b) - rank(a));
  return rows.length > 0 && html`<div class="card" key=${job.id}>${pagedTable(rows, columns, "", 10)}</div>`;
}
