// Suggested commands, with the flags that make them reach this deployment.
import { token } from "./api.js";
import { code, h } from "./dom.js";

// The commands that take --server, by their first words. Any server can respond to the first kind.
const ANY_SERVER = /^(cat|cursors ls|du|events|explain|export|groups (describe|list)|ready|receipts|retention ls|scan|status|streams|tail|topics (describe|list)|transactions (describe|list))( |$)/;
const WRITER = /^(append|backup undelete|consume|consumers|cursors|erase|groups|retention (protect|rm|set|unprotect)|rm|topics (alter|create|delete)|transactions|trim)( |$)/;
const NAMES_DEPLOYMENT = /--(server|dir|store|catalog) |topics import /;
// In a sentence, a command ends at punctuation or at a conjunction.
const IN_SENTENCE = /(?<=^|[ (])strandline ([a-z].*?)(?=[,.;](?: |$)|\)| \(| (?:and|or|to|includes) |$)/;

export let servedByWriter = true;

// A limited token cannot ask for the process's role.
export const setRole = (role) => (servedByWriter = ["up", "writer", "limited"].includes(role));

export const shellWord = (text) => (/^[\w./:@%+=,-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

// Returns a command's text. needsWriter is for a command that other servers answer only in part.
export function commandLine(words, { needsWriter = !ANY_SERVER.test(words) } = {}) {
  const takesServer = ANY_SERVER.test(words) || WRITER.test(words);
  if (!takesServer || NAMES_DEPLOYMENT.test(words)) return `strandline ${words}`;
  const server = needsWriter && !servedByWriter ? "WRITER_URL" : shellWord(new URL(".", location).href.slice(0, -1));
  return `strandline ${words} --server ${server}${token.get() && !words.startsWith("ready") ? " --token-from FILE" : ""}`;
}

// The server does not reveal its directory or its catalog's URL.
const lacksDeployment = (words) => !NAMES_DEPLOYMENT.test(commandLine(words));
const deploymentHint = () => h("span", { class: "muted" }, " (with the server's ", code("--dir"), ", or its ", code("--catalog"), " and ", code("--store"), ")");

// Returns a command for use in a sentence. words are those after "strandline".
export const command = (words, options) => [code(commandLine(words, options)), lacksDeployment(words) && deploymentHint()];

// Marks and completes the commands in a server's advice. Only the last one that needs it gets the hint.
export function advice(text) {
  const parts = text.split(IN_SENTENCE), isCommand = (i) => i % 2 === 1;
  const hinted = text.includes("--dir") ? -1 : parts.findLastIndex((part, i) => isCommand(i) && lacksDeployment(part) && parts[i + 1].search(/^(\)| includes)/) < 0);
  return parts.map((part, i) => (isCommand(i) ? [code(commandLine(part)), i === hinted && deploymentHint()] : part));
}

// Completes the command in the last clause of an error. Quoted text is a user's, and stays as it is.
export function errorAdvice(message) {
  const start = message.search(/; [^;"]*$/);
  return start < 0 ? message : [message.slice(0, start), advice(message.slice(start))];
}
