// The filters that the servers apply to rows: a text, a field and a least severity.
import { field, filterField, form, h } from "./dom.js";

export const MAX_SEARCH = 340; // characters; the server accepts 1,024 bytes
export const NO_SEVERITY = "Rows without a severity are not shown.";
export const UNCERTAIN = "Rows that only may match the field are not shown: those that are not JSON, or have the value in another case or place.";

const LEVELS = ["trace", "debug", "info", "warn", "error", "fatal"];

// Returns a select that submits its form. A URL may name a level that is not in the list.
export function severityField(current, style = "") {
  const levels = [...new Set([...LEVELS, current].filter(Boolean))];
  const select = h("select", { name: "severity" }, h("option", { value: "" }, "Any"),
    levels.map((level) => h("option", { value: level, selected: level === current && "" }, `≥ ${level}`)));
  select.addEventListener("change", () => select.form.requestSubmit());
  return h("label", { class: `severity ${style}` }, "Severity", select);
}

export function whereField(current) {
  const label = field("Field", { name: "where", type: "search", value: current, placeholder: "customer.id=42", maxlength: MAX_SEARCH, pattern: "[^=]+=.+", title: "PATH=VALUE, such as customer.id=42" });
  label.className = "where";
  return label;
}

// Returns the parameters of a read with the page's filters.
export const serverFilter = ({ contains, where, severity }) => (contains || where || severity ? { contains, where, severity, paged: "false" } : {});

export function describeFilter({ contains, where, severity }) {
  const parts = [contains && `the text “${contains}”`, where && `the field “${where}”`, severity && `severity ${severity} or above`].filter(Boolean);
  return parts.length ? ` with ${parts.join(" and ")}` : "";
}

// Typing filters the loaded rows. Submitting filters the whole stream on the server, and calls reload.
export function streamFilter(page, list, reload) {
  const { params } = page, label = filterField("Text", page, "stream", () => list.filter()), input = label.lastChild;
  label.className = "filter";
  Object.assign(input, { value: params.filter ?? params.contains ?? "", maxLength: MAX_SEARCH });
  input.addEventListener("input", () => !input.value && params.contains && input.form.requestSubmit());
  return form(({ filter, where, severity }) => {
    // The server also matches what a line does not show, such as the resource, so its matches are not filtered again.
    Object.assign(params, { contains: filter, where, severity, filter: null });
    reload();
  }, label, whereField(params.where), severityField(params.severity), h("button", {}, "Search"));
}
