// Fills the page of a user's data from the public API. All text goes in as text.

import { saveFile } from "./download.js";
import { build, buildAction, find } from "./elements.js";

const LISTED_MAX = 20;
const DEEDS = ["view", "like", "rate", "purchase", "play", "cart", "follow"];
const PURPOSES = ["advertising", "notification"];
const CHOICE_CODES = /^(BASIS_|CONSENT_|PARENTAL_|USER_OFF)/;

const language = document.documentElement.lang;
const texts = JSON.parse(find("#my-data").dataset.texts);
const fillIn = (text, values = {}) => text.replace(/\{(\w+)\}/g, (gap, name) => values[name] ?? gap);
const formatText = (name, values) => fillIn(texts[`data.${name}`], values);
const isSkip = ({ kind, progress }) => kind === "play" && (progress ?? 1) < 0.1;
const formatDay = (at) => new Date(at).toLocaleDateString(language, { dateStyle: "long" });
const formatList = (names) => new Intl.ListFormat(language).format(names);
const nameDomain = (domain) => (/^[a-z]{2}$/.test(domain) ? new Intl.DisplayNames(language, { type: "region" }).of(domain.toUpperCase()) : domain);
/** The items by id. A deleted one is `null`. */
const items = new Map();
let contested = {};

// The token leaves the address, so that no bookmark or shared link has it.
if (location.hash.includes(".")) sessionStorage.setItem("token", location.hash.slice(1));
history.replaceState(null, "", location.pathname + location.search);
addEventListener("hashchange", () => location.hash.includes(".") && location.reload());

function readClaims() {
  const payload = atob(sessionStorage.getItem("token").split(".")[1].replaceAll("-", "+").replaceAll("_", "/"));
  return JSON.parse(new TextDecoder().decode(Uint8Array.from(payload, (letter) => letter.charCodeAt(0))));
}

/** A failure in the reader's language. The messages of the API and the browser are English, and meant for developers. */
class ReadableError extends Error {}

function describeError(error) {
  console.warn(error, error.cause);
  return error instanceof ReadableError ? error.message : formatText("failed");
}

/** Calls the edge that has served this page, unless `edge` is the address of another. */
async function call(method, path, message, edge = ".") {
  const headers = { authorization: `Bearer ${sessionStorage.getItem("token")}`, "x-request-timeout-ms": "30000" };
  // With `keepalive`, a change arrives even if the user leaves the page at once.
  const init = { method, headers, body: JSON.stringify(message), redirect: "manual", keepalive: method !== "GET" };
  const response = await fetch(edge.replace(/\/$/, "") + path, init).catch((cause) => {
    throw new ReadableError(formatText("no_answer"), { cause });
  });
  if (response.type === "opaqueredirect") throw new ReadableError(formatText("elsewhere"));
  if (response.status === 401) throw new ReadableError(formatText("ended"));
  if (response.status >= 500 || response.status === 429) throw new ReadableError(formatText("no_answer"));
  const answer = await response.json();
  if (response.ok) return answer;
  const hasNoDomain = answer.error.kind === "refused" && answer.error.field === "home";
  throw new ReadableError(hasNoDomain ? formatText("nothing") : formatText("failed"), { cause: answer.error });
}

/** Runs a change, and shows its result and the new state. */
async function act(change) {
  find("#notice").replaceChildren();
  const said = await change().catch(describeError);
  if (!said) return;
  // The buttons are made anew, so the keyboard's focus goes to the one in the same place.
  const listButtons = () => [...document.querySelectorAll("#sections button")];
  const focused = listButtons().indexOf(document.activeElement);
  await show();
  if (document.activeElement === document.body) listButtons()[focused]?.focus();
  find("#notice").replaceChildren(said);
}

function buildButton(label, subject, change) {
  return buildAction(label, subject, () => act(change));
}

function fill(selector, rows, empty) {
  find(selector).replaceChildren(...(rows.length || !empty ? rows : [build("li", "muted", empty)]));
}

function buildRow(title, note, ...buttons) {
  return build("li", "", build("bdi", "", title), build("span", "buttons", ...buttons), build("small", "", note));
}

async function send(events, said) {
  const answer = await call("POST", "/v1/events", { events: events.map((event) => ({ id: crypto.getRandomValues(new BigUint64Array(2)).join("-"), ...event })) });
  return answer.stored === "none" && !answer.undone ? formatText("not_stored") : said;
}

const titleOf = (item) => (items.get(item) === null ? `${item} (${formatText("deleted_item")})` : items.get(item)?.title || item);

/** Returns the reason that stood on an impression's card. It names no item that has left the history or the catalog. */
function describeReason({ reason, reason_item }) {
  const text = texts[`reason.${reason}`] ?? formatText("no_reason");
  const title = items.get(reason_item)?.title;
  return title || !text.includes("{title}") ? fillIn(text, { title }) : (texts[`unnamed.${reason}`] ?? texts["reason.your_history"]);
}

/** Suggests the categories of the items on this page. */
function offerInterests(chosen, isRefusalsOnly) {
  const form = find("#add-interest");
  const known = new Set([...items.values()].flatMap((item) => item?.category ?? []));
  find("#known-categories").replaceChildren(...[...known].sort().map((name) => new Option(name)));
  form.hidden = Boolean(isRefusalsOnly);
  form.onsubmit = (event) => {
    event.preventDefault();
    act(async () => {
      const categories = [...new Set([...chosen.categories, form.category.value.trim()])];
      await call("PUT", "/v1/me/interests", { ...chosen, categories });
      form.reset();
      return texts["row.saved"];
    });
  };
}

function showLikes(data, liked, deeds) {
  const counts = new Map();
  for (const name of liked.flatMap(({ item }) => items.get(item)?.category ?? [])) counts.set(name, (counts.get(name) ?? 0) + 1);
  const top = [...counts].sort((one, other) => other[1] - one[1]).slice(0, 3).map(([name]) => name);
  find("#categories").textContent = top.length ? formatText("mostly", { categories: formatList(top) }) : "";
  const rows = liked.map(({ item, kind, at }) => {
    const kinds = new Set(deeds.filter((deed) => deed.item === item && DEEDS.includes(deed.kind)).map((deed) => deed.kind));
    const less = () => send([{ item, kind: "dislike" }], formatText("less_done"));
    const wrong = () => send([...kinds].map((of) => ({ item, kind: "undo", of })), formatText("wrong_done"));
    const title = titleOf(item);
    return buildRow(title, formatText(`did_${kind}`, { day: formatDay(at) }), buildButton(formatText("less"), title, less), buildButton(formatText("wrong"), title, wrong));
  });
  const { categories, creators, languages } = data.interests;
  const chosen = { categories, creators, languages };
  for (const [field, names] of Object.entries(chosen)) {
    const drop = (name) => call("PUT", "/v1/me/interests", { ...chosen, [field]: names.filter((other) => other !== name) });
    rows.push(...names.map((name) => buildRow(name, formatText("interest"), buildButton(formatText("wrong"), name, () => drop(name).then(() => formatText("wrong_done"))))));
  }
  const ofGuests = new Set(data.guests.flatMap(({ interests }) => Object.keys(chosen).flatMap((field) => interests[field].filter((name) => !chosen[field].includes(name)))));
  rows.push(...[...ofGuests].map((name) => buildRow(name, formatText("guest_interest"))));
  fill("#likes", rows, formatText("no_likes"));
  offerInterests(chosen, data.consent.refusals_only);
}

/** Returns a decision's reasons. If home did not tell the user's choices, the codes about them were only assumed. */
function describeDecision({ reason_codes }) {
  const isAssumed = reason_codes.includes("HOME_UNREACHABLE") && reason_codes.includes("USER_OFF");
  const codes = isAssumed ? reason_codes.filter((code) => !CHOICE_CODES.test(code)) : reason_codes;
  return codes.map((code) => texts[`code.${code}`]).join(" ");
}

function showImpressions(data, impressions) {
  const decisions = new Map(data.decisions.map((decision) => [decision.log_id, decision]));
  const rows = impressions.map((impression) => {
    const { item, at, log_id } = impression;
    const law = decisions.has(log_id) && describeDecision(decisions.get(log_id));
    const contest = async () => {
      contested = { item, log_id };
      find("#contested").textContent = formatText("about", { title: titleOf(item) });
      find("#contest textarea").focus();
    };
    const row = buildRow(titleOf(item), [formatDay(at), law].filter(Boolean).join(" · "), buildButton(formatText("contest"), titleOf(item), contest));
    row.lastChild.before(build("p", "", describeReason(impression)));
    return row;
  });
  fill("#shown", rows, formatText("none_shown"));
}

/** Adds a line about the entries that a list leaves out. */
function countRest(selector, count) {
  const rest = count - LISTED_MAX;
  const text = texts[`data.more_${new Intl.PluralRules(language).select(rest)}`] ?? texts["data.more_other"];
  if (rest > 0) find(selector).append(build("li", "muted", fillIn(text, { count: rest.toLocaleString(language) })));
}

function showChoices({ consent: { consent, sensitive, toggle, purposes, refusals_only }, blocked, decisions, guests, consent_obstacle }) {
  const choose = (choice) => () => call("PUT", "/v1/me/consent", choice).then(() => texts["row.saved"]);
  const isGiven = (answer) => ["granted", "parental"].includes(answer);
  const withdraw = buildButton(formatText("withdraw"), formatText("consent"), choose({ consent: "withdrawn" }));
  // A home that has lost its domain stores no permission, so the page offers none.
  const offerPermission = (label, subject, change) => (refusals_only ? "" : buildButton(label, subject, change));
  // A child's own consent would have no effect, so only a guardian's link offers one.
  const needsParent = consent_obstacle === "PARENTAL_REQUIRED";
  const canGrant = !refusals_only && (!needsParent || readClaims().child);
  const grant = canGrant ? buildButton(texts["row.allow"], formatText("consent"), choose({ consent: needsParent ? "parental" : "granted" })) : "";
  const noEffect = consent_obstacle === "CONSENT_NO_EFFECT" ? texts["code.CONSENT_NO_EFFECT"] : "";
  const question = [needsParent && texts["row.parental"], canGrant && texts["row.ask"], noEffect].filter(Boolean).join(" ");
  const buildConsentRow = () => {
    if (needsParent && consent === "granted") return buildRow(texts["row.parental"], canGrant ? texts["row.ask"] : "", grant, withdraw);
    if (isGiven(consent)) return buildRow(formatText("consented"), noEffect, withdraw);
    if (consent !== "none") return buildRow(formatText("refused"), question, grant);
    if (guests.some((guest) => isGiven(guest.consent.consent))) {
      return buildRow(formatText("guest_consented"), question, grant, withdraw);
    }
    return buildRow(formatText("undecided"), question, grant, buildButton(formatText("refuse"), formatText("consent"), choose({ consent: "refused" })));
  };
  // A switch for advertising would only puzzle the customers of a shop that has none.
  const hasSwitch = (purpose) => ["on", "off"].includes(purposes?.[purpose]) || decisions.some((decision) => decision.purpose === purpose);
  const buildPurposeRow = (purpose) => {
    const setSwitch = (value) => choose({ purposes: { [purpose]: value } });
    return purposes?.[purpose] === "off"
      ? buildRow(formatText(`${purpose}_is_off`), "", offerPermission(formatText("switch_on"), formatText(purpose), setSwitch("on")))
      : buildRow(formatText(`${purpose}_is_on`), "", buildButton(formatText("switch_off"), formatText(purpose), setSwitch("off")));
  };
  fill("#choices", [
    buildConsentRow(),
    ...([sensitive, ...guests.map((guest) => guest.consent.sensitive)].includes("yes") ? [buildRow(formatText("sensitive"), "", buildButton(formatText("withdraw"), formatText("sensitive"), choose({ sensitive: "no" })))] : []),
    toggle === "off"
      ? buildRow(formatText("is_off"), "", offerPermission(formatText("switch_on"), texts["row.personalize"], choose({ toggle: "on" })))
      : buildRow(formatText("is_on"), "", buildButton(formatText("switch_off"), texts["row.personalize"], choose({ toggle: "off" }))),
    ...PURPOSES.filter(hasSwitch).map(buildPurposeRow),
  ]);
  fill("#blocked", blocked.slice(0, LISTED_MAX).map((item) =>
    buildRow(titleOf(item), formatText("hidden"), buildButton(formatText("show_again"), titleOf(item), () => send([{ item, kind: "unblock" }], texts["row.saved"])))));
}

const isOwnEdge = ({ url }) => new URL(`${url.replace(/\/$/, "")}/`).href === new URL(".", location).href;
const listSlices = (data) => [...new Set([data, ...data.guests].flatMap((part) => part.visitor_slices))];
const namePlaces = (domains) => ({ places: formatList(domains.map(nameDomain)) });

async function showPlace(data) {
  const { found, consent, guests } = data;
  const { edges } = await call("GET", "/v1/edges");
  const own = edges.find(isOwnEdge);
  const home = own ? formatText("stored_in", { place: nameDomain(own.domain) }) : formatText("stored_at_home");
  const slices = listSlices(data);
  const abroad = slices.map((domain) => formatText("stored_abroad", { place: nameDomain(domain) }));
  const devices = guests.length ? [formatText("stored_as_guest")] : [];
  const switches = [consent.toggle, ...Object.values(consent.purposes ?? {})];
  const refuses = consent.consent !== "none" || switches.includes("off") || consent.sensitive === "no";
  const nothing = refuses ? formatText("only_refusals") : formatText("nothing");
  // If home has nothing and still names a slice, an erasure has yet to reach it.
  const afterErasure = slices.length ? formatText("erase_pending", namePlaces(slices)) : nothing;
  find("#where").textContent = found ? [home, ...devices, ...abroad].join(" ") : afterErasure;
}

/** Keeps the first entry of each name. */
function dropRepeats(entries, nameEntry) {
  const first = new Map();
  for (const entry of entries) {
    const name = nameEntry(entry);
    if (!first.has(name)) first.set(name, entry);
  }
  return [...first.values()];
}

async function load() {
  const data = await call("GET", "/v1/me/export");
  const profile = [data, ...data.guests].flatMap((part) => part.profile).sort((one, other) => new Date(other.at ?? 0) - new Date(one.at ?? 0));
  const disliked = new Set(profile.filter(({ kind }) => kind === "dislike").map(({ item }) => item));
  const allLiked = dropRepeats(profile.filter((entry) => DEEDS.includes(entry.kind) && !isSkip(entry) && !disliked.has(entry.item)), ({ item }) => item);
  const events = [data, ...data.guests].flatMap((part) => part.events);
  const showings = events.filter(({ kind }) => kind === "impression").sort((one, other) => new Date(other.at) - new Date(one.at));
  const allShown = dropRepeats(showings, ({ item, reason, reason_item }) => JSON.stringify([item, reason, reason_item]));
  const [liked, impressions] = [allLiked, allShown].map((all) => all.slice(0, LISTED_MAX));
  const seeds = impressions.flatMap(({ reason_item }) => reason_item ?? []);
  const named = new Set([...[...liked, ...impressions].map(({ item }) => item), ...seeds, ...data.blocked.slice(0, LISTED_MAX)]);
  const fetchItem = (item) =>
    call("GET", `/v1/items/${encodeURIComponent(item)}`).then((found) => items.set(item, found), ({ cause }) => cause?.kind === "not_found" && items.set(item, null));
  await Promise.all([showPlace(data), ...[...named].filter((item) => !items.has(item)).map(fetchItem)]);
  showLikes(data, liked, [...events, ...profile]);
  showImpressions(data, impressions);
  showChoices(data);
  countRest("#likes", allLiked.length);
  countRest("#shown", allShown.length);
  countRest("#blocked", data.blocked.length);
  fill("#complaints", [data, ...data.guests].flatMap((part) => part.complaints).map(({ text, answer, due_at }) => buildRow(text, answer ? formatText("answer", { answer }) : formatText("answer_due", { day: formatDay(due_at) }))));
  const { sub, child } = readClaims();
  return formatText("lead", { user: child ?? sub });
}

async function erase() {
  const { id, found, not_asked } = await call("DELETE", "/v1/me");
  const isConfirmed = await call("GET", `/v1/erasures/${id}`).then(({ slices }) => slices.every(({ done }) => done), () => false);
  const outcome = found === false ? formatText("nothing") : formatText("erase_done", { id });
  const elsewhere = not_asked.length ? [formatText("erase_elsewhere", namePlaces(not_asked))] : [];
  return [isConfirmed ? outcome : formatText("erase_begun", { id }), ...elsewhere].join(" ");
}

/** Returns an export with all its decisions. One answer has only the newest. */
async function fetchExport(path, edge) {
  const data = await call("GET", path, undefined, edge);
  while (data.decisions_since) {
    const older = await call("GET", `${path}?decisions_before=${encodeURIComponent(data.decisions_since)}`, undefined, edge);
    // A search that has run out of time before its first step leaves the file marked as incomplete.
    if (older.decisions_since === data.decisions_since) break;
    data.decisions = [...older.decisions, ...data.decisions];
    data.missing_nodes = [...new Set([...data.missing_nodes, ...older.missing_nodes])];
    data.decisions_since = older.decisions_since;
  }
  return data;
}

/** Returns the user's visitor slice in another domain, from the first of its edges that answers. */
async function fetchSlice(domain, edges) {
  for (const { url } of edges.filter((edge) => edge.domain === domain).sort((one, other) => one.is_down - other.is_down)) {
    const slice = await fetchExport("/v1/me/export/local", url).catch(console.warn);
    if (slice) return slice;
  }
  return undefined;
}

/** The logs of lost nodes are stored nowhere, so no export lacks them. */
const isComplete = (data) => data && !data.decisions_since && data.missing_nodes.every((node) => data.lost_logs.includes(node));

/** Saves the data of all domains as one file. The browser asks each domain itself, so nothing crosses to another. */
async function download() {
  const [data, { edges }] = await Promise.all([fetchExport("/v1/me/export"), call("GET", "/v1/edges")]);
  const abroad = Object.fromEntries(await Promise.all(listSlices(data).map(async (domain) => [domain, await fetchSlice(domain, edges)])));
  const incomplete = new Set(Object.keys(abroad).filter((domain) => !isComplete(abroad[domain])));
  if (!isComplete(data)) incomplete.add(edges.find(isOwnEdge)?.domain ?? location.host);
  // What a guest did abroad stays under the guest's id, which the account's token does not open.
  for (const domain of data.guests.flatMap((guest) => guest.visitor_slices)) incomplete.add(domain);
  saveFile("my-data.json", JSON.stringify({ ...data, abroad, incomplete: [...incomplete] }, null, 1));
  return incomplete.size ? formatText("download_partial", namePlaces([...incomplete])) : "";
}

async function show() {
  const lead = await load().catch((error) => error);
  find("#sections").hidden = lead instanceof Error;
  find("#lead").textContent = lead instanceof Error ? describeError(lead) : lead;
}

find("#contest").onsubmit = (event) => {
  event.preventDefault();
  act(async () => {
    await call("POST", "/v1/me/complaints", { text: event.target.text.value, ...contested });
    event.target.reset();
    [contested, find("#contested").textContent] = [{}, ""];
    return formatText("sent");
  });
};
find("#download").onclick = () => act(download);
find("#reset").onclick = () =>
  confirm(formatText("reset_confirm")) && act(() => call("POST", "/v1/me/reset", {}).then(() => formatText("reset_done")));
find("#erase").onclick = () => confirm(formatText("erase_confirm")) && act(erase);
find("#notice").onclick = () => find("#notice").replaceChildren();
// The browser has kept this page for its Back button. Meanwhile the data may have changed, or the link may have ended.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted) return;
  find("#sections").hidden = true;
  find("#lead").textContent = formatText("loading");
  show();
});
show();
