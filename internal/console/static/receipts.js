// The receipts of erasures and purges.
import { badge, card, code, field, form, h, list, navigate, note, pager, table } from "./dom.js";
import { number, sentence, timestamp } from "./format.js";

const KINDS = { "erase": "Erasure", "purge": "Purge", "trim": "Trim", "topic-delete": "Topic deletion" };

const when = (time) => h("time", { title: time }, `${timestamp(time).slice(0, 19)} UTC`);
const below = (...text) => h("div", { class: "muted" }, text);

function state(receipt) {
  if (receipt.overdue) return badge("overdue", "bad");
  return badge(receipt.state, receipt.state === "complete" ? "good" : "warn");
}

const row = (receipt) => [
  h("div", { class: "name" }, receipt.reference ?? "–", below(receipt.id)),
  KINDS[receipt.kind] ?? receipt.kind,
  h("div", {}, when(receipt.requested_at), below(`by ${receipt.requested_by}`)),
  h("div", {}, `${receipt.rows_estimated ? "about " : ""}${number(receipt.rows)}`, receipt.unchecked ? below(`${number(receipt.unchecked)} unchecked`) : null),
  when(receipt.deadline),
  h("div", { class: "prose" }, state(receipt),
    receipt.completed_at ? below(when(receipt.completed_at)) : null,
    (receipt.reasons ?? []).map((reason) => below(sentence(reason.detail))),
    (receipt.caveats ?? []).map((caveat) => below(sentence(caveat)))),
];

export function receipts(page) {
  const { after, reference } = page.params;
  const find = form((values) => navigate("receipts", { reference: values.reference.trim() }),
    field("Reference", { name: "reference", value: reference ?? "" }), h("button", {}, "Find"));
  return [h("h1", {}, "Receipts"), find, page.pollSlowly(async () => {
    const { receipts: all, next } = await page.api.json("v1/receipts", { after, reference, limit: 50 });
    const empty = reference ? "No receipt has this reference." : ["No receipts. ", code("strandline erase"), " and ", code("--purge"), " create them."];
    return [
      card(null, table(["Reference", "Kind", "Requested", ">Rows", "Deadline", "State"], all.map(row), empty), pager("receipts", page.params, "after", next)),
      all.length > 0 && card("What a receipt does not cover", list(all[0].not_covered)),
    ];
  })];
}
