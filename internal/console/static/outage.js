// The notice of a database outage, for views that do not show the status.
import { advice } from "./commands.js";
import { h, note } from "./dom.js";

// Polls /readyz, which responds at once while the view's own requests wait for the database.
export function outageNotice(page) {
  return page.poll(async () => {
    const { outage } = await page.api.json("readyz").catch((error) => error.body ?? Promise.reject(error));
    if (!outage) return [];
    return h("section", { class: "card verdict bad", role: "status" }, h("h2", {}, "The database is unavailable"), h("p", {}, outage.what), note(advice(outage.next)));
  }, []);
}
