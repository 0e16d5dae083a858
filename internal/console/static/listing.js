import { button, card, filterField, h, note, patch, table, withQuery } from "./dom.js";
import { contains, number } from "./format.js";

// Listing filters, sorts and pages a table in the browser, and keeps that state in the URL. Of the
// options, text gives what the filter searches in an item, cells its row, and lag, if set, a second order.
// changed is called when the user selects other items, and size is the number of rows of a page.
export class Listing {
  size = 50;
  #items = [];
  #box = h("div");
  #range = h("span", { class: "muted" });
  #previous = button("Previous page", () => this.#change({ skip: Math.max(this.#skip - this.size, 0) || null }));
  #next = button("Next page", () => this.#change({ skip: this.#skip + this.size }));
  #sort = button("Largest lag first", () => this.#change({ skip: null, sort: this.params.sort ? null : "lag" }));
  #pager = h("div", { class: "buttons" }, this.#range, this.#previous, this.#next);
  #skip = 0;

  constructor(page, view, options) {
    Object.assign(this, { params: page.params, view }, options);
    const filter = filterField(this.label, page, view, () => this.#change({ skip: null }));
    this.element = card(null, h("div", { class: "toolbar" }, filter, this.lag && this.#sort, this.#pager), this.#box, this.footnote && note(this.footnote));
    this.element.hidden = true;
  }

  #change(params) {
    history.replaceState(null, "", withQuery(`#${this.view}`, Object.assign(this.params, params)));
    this.show();
    this.changed?.();
  }

  show(items = this.#items) {
    this.#items = items;
    const { filter, sort, skip } = this.params;
    const matches = items.filter((item) => contains(this.text(item), filter));
    if (sort && this.lag) matches.sort((a, b) => (this.lag(b) ?? -1) - (this.lag(a) ?? -1));
    this.#skip = skip > 0 && skip < matches.length ? Math.floor(skip) : 0;
    this.shown = matches.slice(this.#skip, this.#skip + this.size);
    patch(this.#box, table(this.headings, this.shown.map(this.cells), items.length ? "Nothing matches the filter." : this.empty));
    patch(this.#range, `${number(this.#skip + 1)}–${number(this.#skip + this.shown.length)} of ${number(matches.length)}`);
    this.#previous.disabled = !this.#skip;
    this.#next.disabled = this.#skip + this.size >= matches.length;
    this.#pager.hidden = this.shown.length === matches.length;
    this.#sort.ariaPressed = Boolean(sort);
    this.element.hidden = false;
    this.element.firstChild.hidden = !items.length;
    if (this.footnote) this.element.lastChild.hidden = !items.length;
  }
}
