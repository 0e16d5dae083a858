// Element builders. Strings always become text nodes.
import { clock } from "./format.js";

const present = (value) => value !== undefined && value !== null && value !== false;

// Control, bidirectional and invisible characters would make one text look like another.
const HIDDEN = /([\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\u2060\ufeff]+)/u;
const escape = (c) => ({ "\n": "\\n", "\r": "\\r", "\t": "\\t" })[c] ?? `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`;

function visible(child) {
  if (typeof child !== "string") return child;
  return child.split(HIDDEN).map((part, i) => (i % 2 ? h("span", { class: "escape" }, Array.from(part, escape).join("")) : part)).filter(Boolean);
}

// Keeps the line breaks and tabs of a text, which are otherwise shown as escapes.
export const multiline = (text) => text.split(/([\n\t]+)/).map((part, i) => (i % 2 ? new Text(part) : part));

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (present(value)) element.setAttribute(name, value);
  }
  element.append(...children.flat(Infinity).filter(present).flatMap(visible));
  return element;
}

export const h = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

// Updates target's children in place, so that a refresh keeps focus, selection and scroll position.
export function patch(target, ...children) {
  const wanted = [...h("div", {}, children).childNodes];
  wanted.forEach((next, i) => {
    const old = target.childNodes[i];
    if (!old) target.append(next);
    else if (old.isEqualNode(next)) return;
    else if (!old.tagName || old.tagName !== next.tagName) old.replaceWith(next);
    else {
      for (const name of old.getAttributeNames()) if (!next.hasAttribute(name) && name !== "open") old.removeAttribute(name); // a fold stays open
      for (const { name, value } of next.attributes) old.setAttribute(name, value);
      patch(old, ...next.childNodes);
    }
  });
  while (target.childNodes.length > wanted.length) target.lastChild.remove();
}

export function withQuery(path, params = {}) {
  const query = new URLSearchParams(Object.entries(params).filter(([, v]) => present(v) && v !== "")).toString();
  return query ? `${path}?${query}` : path;
}

// Opens a view, or loads it again if it is the current one.
export function navigate(view, params) {
  const hash = withQuery(`#${view}`, params);
  if (hash === location.hash) dispatchEvent(new Event("hashchange"));
  else location.hash = hash;
}

export const link = (text, view, params, style) => h("a", { href: withQuery(`#${view}`, params), class: style }, text);
export const code = (text) => h("code", {}, text);
export const note = (...text) => h("p", { class: "muted" }, text);
export const loadedAt = (time = Date.now()) => `As of ${clock(time)} UTC; reload the page to update.`;
export const warning = (...text) => h("p", { class: "warning" }, text);
export const badge = (text, tone = "") => h("span", { class: `badge ${tone}` }, text);
export const card = (title, ...body) => h("section", { class: "card" }, title && h("h2", {}, title), body);
export const list = (items) => h("ul", {}, items.map((item) => h("li", {}, item)));
export const tiles = (...items) => h("div", { class: "tiles" }, items);
const LONG_NUMBER = /[\d,]{10}/; // it would not fit on one line of a narrow tile
export const tile = (label, value, detail, chart) =>
  h("div", { class: "card tile" }, h("span", {}, label), h("strong", LONG_NUMBER.test(value) ? { class: "long" } : {}, value), h("span", { class: "muted" }, detail), chart);
export const field = (label, attributes) => h("label", {}, label, h("input", { autocomplete: "off", spellcheck: "false", ...attributes }));

// A heading that starts with ">" marks a right-aligned column.
export function table(headings, rows, empty) {
  if (!rows.length) return note(empty);
  const labels = headings.map((text) => text.replace(/^>/, ""));
  const align = (i) => ({ class: headings[i].startsWith(">") && "number" });
  return h("div", { class: "scroll" }, h("table", {},
    h("thead", {}, h("tr", {}, labels.map((text, i) => h("th", align(i), text)))),
    h("tbody", {}, rows.map((row) => h("tr", {}, row.map((cell, i) => h("td", { ...align(i), "data-label": labels[i] }, cell)))))));
}

export const heading = (parent, view, name) => h("div", {}, link(`‹ ${parent}`, view), h("h1", { class: "name" }, name));

// Links to the parts of a named view. The first is the default.
export function tabs(view, { name, tab }, titles) {
  const current = titles.find((title) => title.toLowerCase() === tab) ?? titles[0];
  return h("nav", { class: "tabs", "aria-label": "Sections" }, titles.map((title, i) =>
    h("a", { href: withQuery(`#${view}`, { name, tab: i > 0 && title.toLowerCase() }), "aria-current": title === current && "page" }, title)));
}

// The server's lists run only forwards, so this remembers the page that links to each next page.
const previousPages = new Map();

// Returns links to other pages of a list. next and previous are values of the parameter named cursor, where "" is the first page.
export function pager(view, params, cursor, next, previous) {
  const at = (value) => ({ ...params, [cursor]: value }), key = (value) => withQuery(`${view}/${cursor}`, at(value));
  if (next) previousPages.set(key(next), params[cursor] ?? "");
  previous ??= previousPages.get(key(params[cursor]));
  return h("div", { class: "pager" },
    params[cursor] ? [link("First page", view, at(null), "button"), present(previous) && link("Previous page", view, at(previous), "button")] : null,
    next ? link("Next page", view, at(next), "button") : null);
}

export function button(text, click) {
  const element = h("button", { type: "button" }, text);
  element.addEventListener("click", click);
  return element;
}

// Returns an input whose text is kept in the URL as the view's "filter" parameter.
export function filterField(label, page, view, change) {
  const element = field(label, { name: "filter", type: "search", value: page.params.filter, placeholder: "Press / to filter" });
  element.addEventListener("input", (event) => {
    page.params.filter = event.target.value;
    history.replaceState(null, "", withQuery(`#${view}`, page.params));
    change();
  });
  return element;
}

export function form(submit, ...children) {
  const element = h("form", {}, children);
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    submit(Object.fromEntries(new FormData(element)));
  });
  return element;
}
