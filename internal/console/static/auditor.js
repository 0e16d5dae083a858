import { activity } from "./activity.js";
import { command } from "./commands.js";
import { removalText } from "./deletes.js";
import { badge, card, code, h, link, list, note, pager, table } from "./dom.js";
import { bytes, count, number, relative } from "./format.js";

const DUTIES = {
  "settle": "Compact uploaded slots",
  "pack-merge": "Merge small packs",
  "tail-fill": "Merge the ends of streams",
  clean: "Clean compacted topics",
  "teardown": "Release rows of trimmed and deleted streams",
  "reclaim": "Release rows expired by retention",
  "gc": "Rewrite objects that hold deleted rows",
  "dead-bytes": "Enforce rewrite deadlines",
  "purge": "Purge deleted streams",
  "trim-check": "Delete compacted slots",
  "reap-check": "Delete objects with no live rows",
  "orphan": "Clean up unfinished uploads and deleted keys",
  "sweep": "Look for untracked objects",
};

// By kind: the badge's tone, and a sentence in which % is the subject.
const EVENTS = {
  "takeover": ["", "A writer took over %."],
  "close": ["", "A topology change closed %."],
  "mirror": ["", "An operator % the mirror."],
  "grace": ["", "An operator changed the %."],
  "min-ack": ["", "An operator set the minimum acknowledgement to %."],
  "catalog-failover": ["", "An operator declared database failovers %."],
  "lost-commits": ["bad", "Evidence that the database lost commits was %."],
  "delete": ["", "Stream % was deleted."],
  "delete-idle": ["", "Idle streams that start with % were deleted."],
  "delete-prefix": ["", "Streams that start with % were deleted."],
  "trim": ["", "Stream % was trimmed."],
  "erase": ["", "Rows were erased, with receipt %."],
  "receipt-complete": ["good", "Receipt % is complete."],
  "receipt-dropped": ["warn", "The partial receipt % was dropped."],
  "receipt-partial": ["warn", "Receipt % is only partial."],
  "retention-rule": ["", "The retention rule for prefix % was changed."],
  "cursor-create": ["", "A cursor was created on stream %."],
  "cursor-reset": ["", "A cursor of stream % was reset."],
  "cursor-delete": ["", "A cursor of stream % was deleted."],
  "group-reset": ["", "Offsets of consumer group % were reset."],
  "group-delete": ["", "Consumer group % was deleted."],
  "group-offsets-delete": ["", "Offsets of consumer group % were deleted."],
  "consumer-create": ["", "A consumer was created on %."],
  "consumer-delete": ["", "A consumer of % was deleted."],
  "topic-create": ["", "Topic % was created."],
  "topic-defaults": ["", "The defaults of the topics in % were changed."],
  "acl-create": ["", "An ACL for % was created."],
  "acl-delete": ["", "An ACL for % was deleted."],
  "user-set": ["", "A password of % was set."],
  "user-delete": ["", "A password of % was deleted."],
  "topic-change": ["", "Topic % was changed."],
  "topic-delete": ["", "Topic % was deleted."],
  "transaction-abort": ["warn", "An operator aborted the Kafka transaction of %."],
  "stranded": ["bad", "A failover may have left acknowledged rows of % on its old writer's disk."],
  "dismissed": ["warn", "An operator dismissed the report of rows left behind in %."],
  "fenced": ["warn", "The writer of % was replaced and stopped."],
  "quarantine": ["warn", "Unpublished rows of % were quarantined."],
  "void": ["warn", "An invalid slot was skipped: %."],
  "orphan": ["", "Deleted %, left by an unfinished job."],
  "sweep": ["warn", "Found untracked objects, starting with %."],
  "gone": ["warn", "Something else deleted the unreferenced object %."],
  "loss": ["warn", "An operator accepted the loss of %."],
  "delete-kept": ["bad", "A forced delete kept rows of % that may be newer."],
  "delete-incomplete": ["bad", "A forced delete kept rows in %."],
  "lost": ["bad", "The object % has live rows but is missing."],
  "damage": ["bad", "Found damage in %."],
  "corruption": ["bad", "Found corrupt data in %."],
  "clock": ["bad", "Deletion was paused because a clock jumped."],
  "bucket": ["bad", "A bucket failed its deployment check."],
  "versioning": ["bad", "The bucket % keeps deleted data as old versions."],
  "purge-versions": ["warn", "The purge of % finished, but the bucket may keep old versions."],
  "rolled-back": ["bad", "The catalog is older than the bucket."],
};

// Routine steps of a reshard are recorded as quarantines, and by older writers as takeovers.
function describe({ kind, detail }) {
  if (kind === "takeover" && detail.endsWith("closes the chain")) return EVENTS.close;
  if (kind === "quarantine" && detail.includes("unacknowledged row")) return ["", "Rows of % that were never acknowledged were deleted."];
  if (kind === "quarantine" && !detail.includes("salvage")) return ["", "An old directory of % had no unpublished rows."];
  return EVENTS[kind] ?? ["", "Recorded for %."];
}

const when = (time, status) => h("time", { title: time }, relative(time, status.time));

function backlog(status) {
  const rows = Object.keys({ ...DUTIES, ...status.markers }).map((duty) => {
    const { standing = 0, due = 0, oldest_due: oldest, last_error: error } = status.markers[duty] ?? {};
    return [h("b", {}, duty), h("div", { class: "prose" }, DUTIES[duty], error && h("div", { class: "error" }, error)),
      number(standing), number(due), oldest ? when(oldest, status) : "–"];
  });
  return card("Backlog", table(["Duty", "Purpose", ">Queued", ">Due", ">Oldest task due"], rows),
    note("Settle tasks are due on upload, but wait for a full batch or ", code("--settle-age"), "."));
}

function slowConsumers(status) {
  const blocking = status.chains.flatMap((chain) => {
    const expires = status.epochs.find((e) => e.epoch === chain.epoch)?.retention.mode === "interest";
    const [slowest] = chain.consumers.toSorted((a, b) => b.lag - a.lag);
    return slowest?.lag > 0 && (expires || chain.rewritten < chain.absorbed_end) ? [{ chain, expires, ...slowest }] : [];
  }).sort((a, b) => b.lag - a.lag);
  const shown = blocking.slice(0, 5).map((c) => ["Consumer ", code(c.name), ` has not acknowledged ${count(c.lag, "row")} of shard ${c.chain.label}. `,
    c.expires ? "Retention cannot delete them." : "Their slots can be kept after compaction."]);
  return [...shown, blocking.length > shown.length && `Consumers also lag on ${count(blocking.length - shown.length, "other shard")}.`];
}

// A purge helps only while a rewrite is not due yet, and no purge is about to bring it forward.
function deadRows({ dead, dead_removal: removal, markers, receipts }) {
  const purging = markers.purge?.standing > 0 || receipts?.pending > 0;
  return [`${bytes(dead.bytes)} of deleted data remains in ${count(dead.objects, "object")} awaiting a rewrite. `, removalText(removal ?? {}),
    removal?.waiting_objects > 0 && !purging && [" For a stream that is already deleted, ", command("rm STREAM --purge"), " skips the wait."]];
}

function blockers(status) {
  const { dead, auditor: own } = status;
  const condemned = status.chains.reduce((n, chain) => n + chain.condemned - chain.trimmed, 0);
  const checks = status.markers["reap-check"]?.standing;
  const reasons = [
    status.standby?.missing && "PostgreSQL is waiting for a synchronous standby.",
    !status.auditors && !status.standby?.missing && ["No auditor is running. Run ", command("auditor"), "."],
    status.deletion_paused && `Deletion is paused at ${status.server?.address}: ${status.deletion_paused}.`,
    status.rewriting_held && `Compaction is paused: ${status.rewriting_held}.`,
    ...Object.entries(status.markers).map(([duty, m]) => m.last_error && `The ${duty} job is ${m.last_error.startsWith("deferred: ") ? "waiting for other work" : "failing"}; see the backlog.`),
    ...slowConsumers(status),
    status.receipts?.overdue && [link(count(status.receipts.overdue, "receipt"), "receipts", { state: "pending" }), " passed the deadline, so purged or erased rows may still be stored."],
    dead.objects && deadRows(status),
    condemned && `The read grace (${status.read_grace}) delays the deletion of ${count(condemned, "slot")}.`,
    checks && `The auditor must check ${count(checks, "object")} twice, one read grace (${status.read_grace}) apart, before deleting.`,
  ].filter(Boolean);
  return card("What blocks deletion", reasons.length ? list(reasons) : note("No blockers found."),
    !own && note("An auditor's own console also shows whether it has paused deletion."));
}

function eventRow(event, status) {
  const chain = event.subject.match(/^([0-9a-f]{8})\.([0-9a-f]{8})$/);
  const subject = chain ? `shard ${parseInt(chain[2], 16)} of epoch ${parseInt(chain[1], 16)}` : event.subject;
  const [tone, text] = describe(event);
  return [when(event.time, status), badge(event.kind, tone),
    h("div", { class: "prose" }, text.replace("%", () => subject), h("div", { class: "muted" }, event.detail))];
}

export function auditor(page) {
  return [h("h1", {}, "Auditor"), page.poll(async () => {
    const { before } = page.params;
    const [status, { events, next }, work] = await Promise.all([page.api.status(), page.api.json("v1/events", { before, limit: 25 }), page.api.json("v1/activity")]);
    return [
      !before && [h("div", { class: "columns" }, blockers(status), activity("Recent compactions and cleanup", [...work.deletes, ...work.compactions], status.time)), backlog(status)],
      card("Events", table(["When", "Kind", "Event"], events.map((e) => eventRow(e, status)), "No events recorded."),
        pager("auditor", page.params, "before", next)),
    ];
  })];
}
