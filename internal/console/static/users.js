// The SCRAM users and ACLs of the Kafka listener.
import { command } from "./commands.js";
import { badge, card, code, h, link, loadedAt, note, tabs, tile, tiles, warning } from "./dom.js";
import { count, number } from "./format.js";
import { Listing } from "./listing.js";

const MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512"];

const name = (text) => h("span", { class: "name" }, text);
const denies = (acl) => acl.permission === "Deny";

const userTable = {
  label: "Filter by user or mechanism",
  text: (user) => [user.name, ...Object.keys(user.iterations)].join(" "),
  headings: ["User", ...MECHANISMS.map((mechanism) => `>${mechanism}`)],
  cells: (user) => [
    // The trailing space keeps the ACLs of "app2" out of those of "app".
    link(user.name, "users", { tab: "acls", filter: `User:${user.name} ` }, "name"),
    ...MECHANISMS.map((mechanism) => (user.iterations[mechanism] ? count(user.iterations[mechanism], "iteration") : "–")),
  ],
  empty: ["No SCRAM users. Create one with ", code("kafka-configs"), "."],
  footnote: "Principals that log in with a certificate or OAuth appear only in the ACLs.",
};

const aclTable = {
  label: "Filter by any column",
  text: (acl) => [acl.principal, acl.permission, acl.operation, acl.resource_type, acl.pattern_type, acl.resource_name, acl.host].join(" "),
  headings: ["Principal", "Permission", "Operation", "Resource", "Pattern", "Name", "Host"],
  cells: (acl) => [
    name(acl.principal), badge(acl.permission, denies(acl) ? "bad" : "good"), acl.operation,
    acl.resource_type, acl.pattern_type, name(acl.resource_name), acl.host,
  ],
  empty: ["No ACLs, so only tokens have access. Create one with ", code("kafka-acls"), "."],
  footnote: "ACLs for User:* apply to every principal. Deny overrides Allow. ACLs do not apply to tokens.",
};

// Returns null for a token that is not the superuser, which must stay signed in for the other views.
async function fetchUsers(api) {
  try {
    return await api.json("v1/users");
  } catch (error) {
    if (error.body?.status === 403) return null;
    throw error;
  }
}

export function users(page) {
  const showsACLs = page.params.tab === "acls";
  const list = new Listing(page, "users", showsACLs ? aclTable : userTable);
  // The response can be megabytes long, so it is not polled.
  const summary = page.once(async () => {
    const all = await fetchUsers(page.api);
    if (!all) return card(null, note("Only the superuser can see users and ACLs. Sign in with an unlimited token that has the scopes ", code("append,read,admin"), "."));
    if (!all.enabled) return card(null, note("Users and ACLs need authentication. Start this process with ", code("--token-file"), "."));
    list.show(showsACLs ? all.acls : all.users);
    const principals = new Set(all.acls.map((acl) => acl.principal));
    return [
      all.suspended && warning("Only tokens can log in, because a rebuild may have restored revoked rights. Check the users and ACLs, then run ", command("retention confirm"), "."),
      tiles(tile("Users", number(all.users.length), "With a SCRAM password"), tile("ACLs", number(all.acls.length), `For ${count(principals.size, "principal")}`)),
      note(loadedAt()), tabs("users", page.params, ["SCRAM users", "ACLs"]),
    ];
  });
  return [h("h1", {}, "Users and ACLs"), summary, list.element];
}
