// Routing, sign-in and themes. A view's whole state is in the URL fragment.
import { token } from "./api.js";
import { auditor } from "./auditor.js";
import { servedByWriter, setRole } from "./commands.js";
import { cursors } from "./cursors.js";
import { deletes } from "./deletes.js";
import { card, code, field, form, h, link, note } from "./dom.js";
import { group, groups } from "./groups.js";
import { outageNotice } from "./outage.js";
import { overview } from "./overview.js";
import { Page } from "./page.js";
import { receipts } from "./receipts.js";
import { explain, storage } from "./storage.js";
import { stream, streams } from "./streams.js";
import { topic, topics } from "./topics.js";
import { users } from "./users.js";

const views = new Map(Object.entries({ overview, topics, topic, groups, group, streams, stream, cursors, storage, explain, deletes, auditor, receipts, users }));
const parents = { topic: "topics", group: "groups", stream: "streams", explain: "storage", deletes: "storage" };
const unavailable = {
  auditor: ["topics", "groups", "streams", "cursors", "users"],
  cache: ["topics", "groups", "streams", "cursors", "storage", "auditor", "receipts", "users"],
  limited: ["overview", "explain", "auditor", "users"],
};
const $ = (selector) => document.querySelector(selector);
let page, role; // the process's command, or "limited" if the token may not ask for it

function show(...content) {
  $("main").replaceChildren(h("div", { class: "region" }, content));
  $("main").focus({ preventScroll: true });
  $("#sign-out").hidden = !token.get();
  document.title = `${$("h1")?.textContent ?? "Console"} · Strandline`;
  scrollTo(0, 0);
}

function signIn(status) {
  page.close();
  const rejected = token.get() && (status === 403 ? "This token does not have the view or read scope." : "The server rejected this token.");
  token.clear();
  role = null;
  const submit = (values) => {
    token.set(values.token.trim());
    route();
  };
  show(h("h1", {}, "Sign in"), card(null,
    note("Enter a token with the ", code("view"), " or ", code("read"), " scope. It is kept in this tab only."),
    form(submit, field("Token", { name: "token", type: "password", required: "", pattern: "[ -~]+" }), h("button", {}, "Sign in")),
    rejected && h("p", { class: "error", role: "alert" }, rejected)));
  $("input").focus();
}

async function identify(api) {
  try {
    return (await api.metrics()).role ?? "server";
  } catch (error) {
    if (error.body?.status !== 403) throw error;
    await api.text("v1/streams", { limit: 1 }); // fails too if the token lacks the scope
    return "limited";
  }
}

function route() {
  const [, path, query] = location.hash.match(/^#?([^?]*)(.*)$/);
  const limited = role === "limited", home = limited ? "streams" : "overview";
  const name = path && path !== "overview" ? path : home;
  page?.close();
  page = new Page({ params: Object.fromEntries(new URLSearchParams(query)), signIn, limited });
  if (!role) {
    return show(page.once(async () => {
      role = await identify(page.api);
      setRole(role);
      $("#role").textContent = `${role === "limited" ? "limited token" : role} · ${location.host}`;
      route();
    }));
  }
  const tab = parents[name] ?? name;
  for (const a of document.querySelectorAll("header nav a")) {
    a.hidden = unavailable[role]?.includes(a.hash.slice(1));
    a.ariaCurrent = a.hash === `#${tab}` ? "page" : null;
  }
  const notShown = (title, why) => show(h("h1", {}, title), note(why, " ", link(`Open the ${home}`, home), "."));
  if (!views.has(name)) return notShown("Page not found", "The console has no page at this address.");
  if (unavailable[role]?.some((view) => view === tab || view === name)) {
    return notShown("Not available", limited ? "This page needs a token for all streams, and yours covers only some."
      : `This address belongs to ${role === "cache" ? "an object cache" : "an auditor"}, which does not serve this page. Use the console of a writer or reader.`);
  }
  page.watchConnection();
  show(name !== "overview" && servedByWriter && outageNotice(page), views.get(name)(page, role));
}

const root = document.documentElement;
root.dataset.theme = localStorage.getItem("theme") ?? "";
$("#theme").addEventListener("click", () => {
  const dark = root.dataset.theme ? root.dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  root.dataset.theme = dark ? "light" : "dark";
  localStorage.setItem("theme", root.dataset.theme);
});
$("#sign-out").addEventListener("click", () => {
  token.clear();
  role = null;
  route();
});
addEventListener("keydown", (event) => {
  const input = $("input[type=search]");
  if (event.key === "/" && event.target.tagName !== "INPUT" && input) {
    event.preventDefault();
    input.focus();
  }
});
addEventListener("hashchange", route);
route();
