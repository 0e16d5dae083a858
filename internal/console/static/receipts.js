// The receipts of erasures and purges.
import { command } from "./commands.js";
import { below, date, deadline, unbroken } from "./deletes.js";
import { badge, card, code, field, form, h, list, navigate, note, pager, table } from "./dom.js";
import { number, sentence } from "./format.js";

const KINDS = { "erase": "Erasure", "purge": "Purge", "trim": "Trim", "topic-delete": "Topic deletion" };
const ID = /^\d{8}T\d{6}Z-[0-9a-f]+$/;

function stateBadge(receipt) {
  if (receipt.overdue) return badge("overdue", "bad");
  return badge(receipt.state, receipt.state === "complete" ? "good" : "warn");
}

// A purge does not count the rows that were deleted before it, so 0 would be misleading.
function rowCount(receipt) {
  if (receipt.rows === 0 && receipt.kind !== "erase") return "–";
  return `${receipt.rows_estimated ? "about " : ""}${number(receipt.rows)}`;
}

const row = (receipt) => [
  h("div", { class: "name" }, receipt.reference ?? "–", below(unbroken(receipt.id))),
  KINDS[receipt.kind] ?? receipt.kind,
  [date(receipt.requested_at), below(`by ${receipt.requested_by}`)],
  [rowCount(receipt), receipt.unchecked ? below(`${number(receipt.unchecked)} unchecked`) : null],
  deadline(receipt.deadline),
  h("div", { class: "prose" }, stateBadge(receipt),
    receipt.completed_at ? below(deadline(receipt.completed_at)) : null,
    (receipt.reasons ?? []).map((reason) => below(sentence(reason.detail))),
    (receipt.limited_to ?? []).map((prefix) => below(["The token was limited to ", code(prefix), "."])),
    receipt.review ? below([`${receipt.review.by} reviewed and kept ${number(receipt.review.rows)} of the rows on `, date(receipt.review.at), "."]) : null,
    receipt.resolved_by ? below(["Resolved by ", unbroken(receipt.resolved_by), "."]) : null,
    (receipt.caveats ?? []).map((caveat) => below(sentence(caveat)))),
];

export function receipts(page) {
  const { after, reference, id, state } = page.params;
  const open = (text) => navigate("receipts", ID.test(text) ? { id: text } : { reference: text });
  const find = form((values) => open(values.reference.trim()),
    field("Reference or ID", { name: "reference", value: id ?? reference ?? "" }), h("button", {}, "Find"));
  return [h("h1", {}, "Receipts"), find, page.pollSlowly(async () => {
    const { receipts: all, next } = id
      ? { receipts: [await page.api.json(`v1/receipts/${encodeURIComponent(id)}`)] }
      : await page.api.json("v1/receipts", { after, reference, state, limit: 50 });
    const empty = reference || state ? "No receipt matches." : ["No receipts. ", command("erase"), " and ", code("--purge"), " create them."];
    return [
      card(null, table(["Reference", "Kind", "Requested", ">Rows", "Deadline", "State"], all.map(row), empty), pager("receipts", page.params, "after", next)),
      all.length > 0 && card("What a receipt does not cover", list(all[0].not_covered)),
    ];
  })];
}
