// Migrations: the last job with its progress, migrated topics, and earlier jobs.

import { below, post, useApi } from "../api.js";
import { Confirmation } from "../dialog.js";
import { owners, useDialog } from "../form.js";
import { count, number } from "../format.js";
import { pagedTable, useList, whyEmpty } from "../list.js";
import { evacuate, migrate, moveBack, outcomes, progress, retire, state, summary, topicsThat } from "../migrate.js";
import { badge, card, command, empty, heading, html, link, loaded, notice, table } from "../ui.js";
import { useState } from "../vendor/hooks.js";

/** @param {import("../ui.js").Page} page */
export function Migrations(page) {
  const [list, all] = [useList(page.params), owners(page.status)];
  return html`${heading("Migrations", "Move topics to another cluster while clients use them", list.controls)}
    ${all.length ? all.map((owner) => html`<${OfOwner} key=${owner.name} owner=${owner} ...${page} />`) : empty(whyEmpty(page, ""))}`;
}

/** @param {import("../ui.js").Page & { owner: Api.VirtualCluster }} props */
function OfOwner({ owner, status, session, params: { search = "" } }) {
  const dialog = useDialog();
  const [cancelled, setCancelled] = useState("");
  /** @type {import("../api.js").Loaded<Api.Migrations>} */
  const answer = useApi(below(owner.name, "migrations"), {
    version: `${status.generation} ${dialog.version} ${cancelled}`,
    soon: ({ jobs }, round) => round === 0 || jobs.some((job) => job.state === "running"),
  });
  const { topics = [], jobs = [] } = answer.data ?? {};
  const last = jobs.find((job) => job.state === "running") ?? jobs.find((job) => !job.order.dry_run);

  /** @param {Api.MigrationJob} job */
  function jobView(job) {
    // A follower in a fleet lists only some topics of a large job.
    const moved = Object.keys(job.topics).length === job.topics_done ? topicsThat(job, "moved") : [];
    const action =
      job.state === "running"
        ? command(session, "Cancel job…", () => setCancelled(job.id))
        : moved.length > 0 && command(session, "Move all back…", () => dialog.open(moveBack(owner, moved)));
    return html`<div class="body">
      <div class="heading"><h3>${summary(job)}</h3>${action}</div>
      <div class="effect" role="status">${progress(job)}</div>${outcomes(job)}
    </div>`;
  }
  /** @type {import("../ui.js").Column<Api.MigratedTopic>[]} */
  const columns = [
    ["Topic", (t) => link("topic", owner.name, t.topic)],
    ["Now on", (t) => badge("good", t.cluster)],
    ["Former clusters", (t) => (t.former.length > 0 ? t.former.map(remains) : "retired")],
    ["Migrations", (t) => number(t.moves), "figure"],
    [
      "Actions",
      (t) => [
        t.former.length > 0 && command(session, "Retire…", () => dialog.open(retire(owner, t.topic))),
        command(session, "Move back…", () => dialog.open(moveBack(owner, [t.topic]))),
      ],
      "actions",
    ],
  ];
  const found = topics.filter((t) => t.topic.toLowerCase().includes(search.toLowerCase()));
  const earlier = history(jobs.filter((job) => job !== last));
  return [
    card(
      `Last job of ${owner.name}`,
      loaded(answer, () => (last ? jobView(last) : empty("No migration since the start."))),
      [
        command(session, "Migrate…", () => dialog.open(migrate(status, owner))),
        command(session, "Evacuate…", () => dialog.open(evacuate(status, owner))),
      ],
    ),
    topics.length > 0 && card(`Migrated topics of ${owner.name}`, pagedTable(found, columns, "Nothing matches the search.")),
    earlier && card(`Other jobs of ${owner.name}`, earlier),
    dialog.view,
    jobs.filter((job) => job.id === cancelled).map((job) => cancellation(job, () => setCancelled(""))),
  ];
}

/** @param {Api.MigrationJob} job @param {() => void} onClose */
function cancellation(job, onClose) {
  const isRunning = job.state === "running";
  const effect =
    "The job ends before it changes another topic. Topics that have moved stay on their new cluster until you move them back.";
  const act = () => post(below(job.virtual_cluster, "migrations", "cancel"));
  return html`<${Confirmation} title="Cancel the job" confirm="Cancel job" dismiss="Close" ready=${isRunning} act=${act} onClose=${onClose}>
    <h3>${summary(job)}</h3>${progress(job)}${notice("info", isRunning ? effect : "The job has ended.")}
  <//>`;
}

/** @param {Api.MigratedTopic["former"][number]} former */
function remains({ cluster, records, stray_records }) {
  if (stray_records) return badge("bad", `${cluster}: ${count(stray_records, "stray record")}`);
  if (records === null) return badge("warn", `${cluster}: unknown`);
  return badge("plain", `${cluster}: ${records ? count(records, "record") : "can be retired"}`);
}

/** @param {Api.MigrationJob[]} jobs */
const history = (jobs) =>
  table(jobs, [
    ["Job", summary, "prose"],
    ["State", state],
    ["Reason", (job) => job.reason ?? "–", "prose"],
    ["Producers held", (job) => (job.held_ms ? `${number(job.held_ms)} ms` : "–"), "figure"],
  ]);
