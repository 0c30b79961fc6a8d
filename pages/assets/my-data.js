// Fills the page of a user's data from the public API. All text goes in as text.

import { saveFile } from "./download.js";
import { build, buildAction, find } from "./elements.js";

const LISTED_MAX = 20;
const ENDED = "This link has ended, or is not valid. Open this page from the app again.";
const DEEDS = { view: "viewed", like: "liked", rate: "rated", purchase: "bought", play: "played", cart: "put into the cart", follow: "followed" };

const words = JSON.parse(find("#my-data").dataset.words);
const formatDay = (at) => new Date(at).toLocaleDateString("en", { dateStyle: "long" });
const nameDomain = (domain) => words.domains[domain] ?? `the region “${domain}”`;
const items = new Map();
let contested = {};

// The token leaves the address, so that no bookmark or shared link has it.
if (location.hash.includes(".")) sessionStorage.setItem("token", location.hash.slice(1));
history.replaceState(null, "", location.pathname);
addEventListener("hashchange", () => location.hash.includes(".") && location.reload());

async function call(method, path, message) {
  const headers = { authorization: `Bearer ${sessionStorage.getItem("token")}`, "x-request-timeout-ms": "30000" };
  const response = await fetch(path, { method, headers, body: JSON.stringify(message), redirect: "manual" }).catch((cause) => {
    throw new Error("The service does not answer. Try again in a moment.", { cause });
  });
  if (response.type === "opaqueredirect") throw new Error("Your data are kept elsewhere. Open this page from the app again.");
  if (response.status === 401) throw new Error(ENDED);
  const answer = await response.json();
  if (!response.ok) throw new Error(`That did not work: ${answer.error.message}.`);
  return answer;
}

/** Runs a change, and shows its result and the new state. */
async function act(change) {
  const said = await change().catch((error) => error.message);
  if (said) await show().finally(() => find("#notice").replaceChildren(said));
}

function buildButton(label, subject, change) {
  return buildAction(label, subject, () => act(change));
}

function fill(selector, rows, empty) {
  find(selector).replaceChildren(...(rows.length || !empty ? rows : [build("li", "muted", empty)]));
}

function buildRow(title, note, ...buttons) {
  return build("li", "", build("span", "", title), build("span", "buttons", ...buttons), build("small", "", note));
}

async function send(events, said) {
  const answer = await call("POST", "/v1/events", { events: events.map((event) => ({ id: crypto.getRandomValues(new BigUint64Array(2)).join("-"), ...event })) });
  return answer.stored === "none" && !answer.undone ? "Nothing was stored, since your choices allow no profile." : said;
}

const titleOf = (item) => items.get(item)?.title || item;

function showLikes(data, liked, deeds) {
  const counts = new Map();
  for (const name of liked.flatMap(({ item }) => items.get(item)?.category ?? [])) counts.set(name, (counts.get(name) ?? 0) + 1);
  const top = [...counts].sort((one, other) => other[1] - one[1]).slice(0, 3).map(([name]) => name);
  find("#categories").textContent = top.length ? `Mostly: ${top.join(", ")}.` : "";
  const rows = liked.map(({ item, kind, at }) => {
    const kinds = new Set(deeds.filter((deed) => deed.item === item && deed.kind in DEEDS).map((deed) => deed.kind));
    const less = () => send([{ item, kind: "dislike" }], "You will see less like this.");
    const wrong = () => send([...kinds].map((of) => ({ item, kind: "undo", of })), "This no longer counts for you.");
    const title = titleOf(item);
    return buildRow(title, `You ${DEEDS[kind]} this on ${formatDay(at)}.`, buildButton("Less", title, less), buildButton("Wrong", title, wrong));
  });
  const { categories, creators, languages } = data.interests;
  const chosen = { categories, creators, languages };
  for (const [field, names] of Object.entries(chosen)) {
    const drop = (name) => call("PUT", "/v1/me/interests", { ...chosen, [field]: names.filter((other) => other !== name) });
    rows.push(...names.map((name) => buildRow(name, "You chose this interest.", buildButton("Wrong", name, () => drop(name).then(() => "The interest is gone.")))));
  }
  const ofGuests = new Set(data.guests.flatMap(({ interests }) => Object.keys(chosen).flatMap((field) => interests[field].filter((name) => !chosen[field].includes(name)))));
  rows.push(...[...ofGuests].map((name) => buildRow(name, "You chose this interest before you logged in. A fresh start deletes it.")));
  fill("#likes", rows, "Nothing. Your lists rest on no profile.");
}

function showImpressions(data, impressions) {
  const decisions = new Map(data.decisions.map((decision) => [decision.log_id, decision]));
  const rows = impressions.map(({ item, at, log_id }) => {
    const decision = decisions.get(log_id);
    const why = decision ? [words.variants[decision.variant], ...decision.reason_codes.map((code) => words.reasons[code])] : ["How this list was made is not on record here."];
    const contest = async () => {
      contested = { item, log_id };
      find("#contested").textContent = `About: ${titleOf(item)}`;
      find("#contest textarea").focus();
    };
    return buildRow(titleOf(item), `${formatDay(at)}. ${why.join(" ")}`, buildButton("Contest", titleOf(item), contest));
  });
  fill("#shown", rows, "Nothing is on record.");
}

/** Adds a line about the entries that a list leaves out. */
function countRest(selector, count) {
  if (count > LISTED_MAX) find(selector).append(build("li", "muted", `${count - LISTED_MAX} more are in the download.`));
}

function showChoices({ consent: { consent, sensitive, toggle }, blocked, guests }) {
  const choose = (choice) => () => call("PUT", "/v1/me/consent", choice).then(() => "Your choice holds from now on.");
  const isGiven = (answer) => ["granted", "parental"].includes(answer);
  const withdraw = buildButton("Withdraw", "consent", choose({ consent: "withdrawn" }));
  const grant = buildButton("Consent", "to a profile", choose({ consent: "granted" }));
  const buildConsentRow = () => {
    if (isGiven(consent)) return buildRow("You consent to a profile.", "", withdraw);
    if (consent !== "none") return buildRow("You refuse a profile.", "", grant);
    if (guests.some((guest) => isGiven(guest.consent.consent))) {
      return buildRow("You consented to a profile before you logged in.", "That holds for what you did on that device, and not for your account.", grant, withdraw);
    }
    return buildRow("You have given no consent.", "", grant, buildButton("Refuse", "a profile", choose({ consent: "refused" })));
  };
  fill("#choices", [
    buildConsentRow(),
    ...([sensitive, ...guests.map((guest) => guest.consent.sensitive)].includes("yes") ? [buildRow("You allow the use of sensitive traits.", "", buildButton("Withdraw", "sensitive traits", choose({ sensitive: "no" })))] : []),
    toggle === "off"
      ? buildRow("Personal lists are off.", "", buildButton("Switch on", "personal lists", choose({ toggle: "on" })))
      : buildRow("You have not switched personal lists off.", "", buildButton("Switch off", "personal lists", choose({ toggle: "off" }))),
    ...blocked.slice(0, LISTED_MAX).map((item) =>
      buildRow(titleOf(item), "You have hidden this.", buildButton("Show again", titleOf(item), () => send([{ item, kind: "unblock" }], "It may be shown again.")))),
  ]);
}

async function showPlace({ found, consent, visitor_slices, guests }) {
  const { edges } = await call("GET", "/v1/edges");
  const own = edges.find(({ url }) => new URL(url).origin === location.origin);
  const home = own ? `Your data are stored in ${nameDomain(own.domain)}, encrypted.` : "Your data are stored in your home region, encrypted.";
  const slices = new Set([...visitor_slices, ...guests.flatMap((guest) => guest.visitor_slices)]);
  const abroad = [...slices].map((domain) => ` What you did in ${nameDomain(domain)} is stored there, as its law demands.`);
  const devices = guests.length ? " That includes what you did on a device before you logged in." : "";
  const refuses = consent.consent !== "none" || consent.toggle === "off" || consent.sensitive === "no";
  const nothing = refuses ? "Nothing is stored about you, except what you have refused." : "Nothing is stored about you.";
  find("#where").textContent = found ? home + devices + abroad.join("") : nothing;
}

async function load() {
  const data = await call("GET", "/v1/me/export");
  const profile = [data, ...data.guests].flatMap((part) => part.profile).sort((one, other) => new Date(other.at ?? 0) - new Date(one.at ?? 0));
  const disliked = new Set(profile.filter(({ kind }) => kind === "dislike").map(({ item }) => item));
  const isFirst = ({ item }, at, all) => all.findIndex((other) => other.item === item) === at;
  const allLiked = profile.filter(({ item, kind }) => kind in DEEDS && !disliked.has(item)).filter(isFirst);
  const events = [data, ...data.guests].flatMap((part) => part.events);
  const allShown = events.filter(({ kind }) => kind === "impression").sort((one, other) => new Date(other.at) - new Date(one.at));
  const [liked, impressions] = [allLiked, allShown].map((all) => all.slice(0, LISTED_MAX));
  const named = new Set([...[...liked, ...impressions].map(({ item }) => item), ...data.blocked.slice(0, LISTED_MAX)]);
  const fetchItem = (item) => call("GET", `/v1/items/${encodeURIComponent(item)}`).then((found) => items.set(item, found), () => {});
  await Promise.all([showPlace(data), ...[...named].filter((item) => !items.has(item)).map(fetchItem)]);
  showLikes(data, liked, [...events, ...profile]);
  showImpressions(data, impressions);
  showChoices(data);
  countRest("#likes", allLiked.length);
  countRest("#shown", allShown.length);
  countRest("#choices", data.blocked.length);
  fill("#complaints", [data, ...data.guests].flatMap((part) => part.complaints).map(({ text, answer, due_at }) => buildRow(text, answer ? `Answer: ${answer}` : `You get an answer by ${formatDay(due_at)}.`)));
  const claims = Uint8Array.from(atob(sessionStorage.getItem("token").split(".")[1].replaceAll("-", "+").replaceAll("_", "/")), (letter) => letter.charCodeAt(0));
  const { sub, child } = JSON.parse(new TextDecoder().decode(claims));
  return `This page is about the user “${child ?? sub}”. If that is not you, close it. Don't pass its link on.`;
}

function describeErasure({ id, found, not_asked }) {
  const elsewhere = not_asked.length ? ` If you lived in ${not_asked.map(nameDomain).join(" or ")} before, ask for an erasure there too.` : "";
  return (found === false ? "Nothing was stored about you." : `Your data are deleted. Your receipt is ${id}.`) + elsewhere;
}

async function show() {
  const lead = await load().catch((error) => error);
  find("#sections").hidden = lead instanceof Error;
  find("#lead").textContent = lead.message ?? lead;
}

find("#contest").onsubmit = (event) => {
  event.preventDefault();
  act(async () => {
    await call("POST", "/v1/me/complaints", { text: event.target.text.value, ...contested });
    event.target.reset();
    [contested, find("#contested").textContent] = [{}, ""];
    return "Your complaint was sent.";
  });
};
find("#download").onclick = () => act(async () => saveFile("my-data.json", JSON.stringify(await call("GET", "/v1/me/export"), null, 1)));
find("#reset").onclick = () =>
  confirm("Forget what you did and liked? This can't be undone.") && act(() => call("POST", "/v1/me/reset", {}).then(() => "You start afresh."));
find("#erase").onclick = () =>
  confirm("Erase all your data? This can't be undone.") && act(() => call("DELETE", "/v1/me").then(describeErasure));
find("#notice").onclick = () => find("#notice").replaceChildren();
show();
