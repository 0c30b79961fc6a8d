// Connects the console's forms to the person's key, and loads the parts of a page that change.

import { startDesk } from "./desk.js";
import { startEditor } from "./editor.js";
import { find } from "./elements.js";
import { ProductsPage } from "./products.js";
import { offerRecoveryFile, registerRecoveryKey, signRecovery } from "./recovery.js";
import { startServerKeys } from "./server-keys.js";
import { startShopForm } from "./shop-form.js";
import { startRegulator } from "./regulator.js";
import { forgetKey, hasKey, INVITED, openKey, signForm } from "./signing.js";
import { startUploads } from "./upload.js";

const POLL_PAUSE_MS = 500;
const CLUSTER_PAUSE_MS = 2000;
const QUALITY_PAUSE_MS = 3000;
const QUALITY_PAUSE_MS_MAX = 60_000;
const WATCH_MS_MAX = 3_600_000;

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const parsePage = (text) => new DOMParser().parseFromString(text, "text/html");
const showNotice = (error) => find("#notice").replaceChildren(error.message);
const session = JSON.parse(find("#session").dataset.session);
/** The editor's text is kept under this name, so that it outlasts a reload or a new login. */
const unsavedName = `${session.account} ${location.search}`;

/** Returns the router's response. Throws the router's own words, with the status, if it refuses. */
async function fetchRouter(path, options) {
  const headers = { "content-type": "application/json", "x-csrf-token": session.csrfToken, ...options.headers };
  const response = await fetch(path, { ...options, headers }).catch((cause) => {
    throw new Error("The router does not answer. Reload the page before you repeat a step.", { cause });
  });
  if (response.status === 413) throw new Error("The file is too large for a pack.");
  if (response.ok) return response;
  const text = await response.text();
  throw Object.assign(new Error(parsePage(text).querySelector("#problem")?.textContent ?? text), { status: response.status });
}

/** Gets a path, or sends a message to it. Returns the answer's text. */
async function callRouter(path, message, method = message === undefined ? "GET" : "POST") {
  return (await fetchRouter(path, { method, body: JSON.stringify(message) })).text();
}

const sendStatement = (signed) => callRouter("/console/statements", signed);

/** Returns a function that fills `target` from the router. A late answer never replaces a newer one. */
function createLoader(target, selector = "body") {
  let latest = 0;
  return async (path, message) => {
    const turn = ++latest;
    const pick = (text) => parsePage(text).querySelector(selector).childNodes;
    const nodes = await callRouter(path, message).then(pick, (error) => [error.message]);
    if (turn === latest) target.replaceChildren(...nodes);
  };
}

function explainObstacle({ sign, role, only, except }, grant) {
  if (sign === "recoverKey") return grant && !grant.isWaiting ? "This browser's key is in the ledger already." : "";
  if (!grant) return "This browser can't sign yet. Ask your operator for an invitation, or give its key, from the page Keys, to a colleague who adds keys.";
  if (grant.isWaiting) return session.keys.length ? "Your key waits for a colleague with the role “keys”." : "Your key counts once all invited people have joined.";
  if (grant.revoked) return "The key of this browser was revoked.";
  if (role && !grant.roles?.includes(role)) return `Your key lacks the role “${role}”.`;
  if (only && only !== grant.person) return `This step is for ${only}.`;
  if (except?.split(" ").includes(grant.person)) return "You have signed this draft. Another person must do this.";
  return "";
}

async function connectForm(form, key, grant) {
  const [button, output] = [form.querySelector("button"), form.querySelector("output")];
  const obstacle = explainObstacle(form.dataset, grant);
  if (!obstacle && form.dataset.sign === "approve" && effectLoaded) {
    output.value = "Waiting for the draft's warnings…";
    await effectLoaded;
    // Staff must be able to change the law while a node is down.
    if (!find("#effect .figures")) form.dataset.question = "The draft's warnings could not be loaded. Approve it without them?";
  }
  output.value = obstacle;
  button.disabled = obstacle !== "";
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (form.ariaBusy || (form.dataset.question && !confirm(form.dataset.question))) return;
    form.ariaBusy = "true";
    try {
      const signing = form.dataset.sign === "recoverKey" ? signRecovery(form.elements.file.files[0], session, key) : signForm(form, session.audience, key);
      const next = await sendStatement(await signing);
      sessionStorage.removeItem(unsavedName);
      location.assign(next);
    } catch (error) {
      output.value = error.message;
      form.ariaBusy = null;
    }
  });
}

function showRecovery(key, grant) {
  const canSign = !explainObstacle({}, grant);
  const button = find("#new-recovery");
  find("#recover").hidden = Boolean(grant && !grant.isWaiting);
  button.hidden = !canSign;
  find("#recovery-advice").textContent = !canSign ? "" : grant.recovery_key ? "You have a recovery key." : "You have no recovery key. If this browser loses its key, you can't sign any more.";
  button.onclick = () => {
    if (grant.recovery_key && !confirm("Once you have saved the new file, your present one will no longer work. Make a new one?")) return;
    const register = async () => {
      await registerRecoveryKey(key, grant, session.audience, sendStatement);
      showRecovery(key, grant);
      find("#notice").replaceChildren("The new file is your recovery key now.");
      button.focus();
    };
    offerRecoveryFile({ keyName: key.name, person: grant.person, account: session.account }, register).catch(showNotice);
  };
}

function showOwnKey(key, grant) {
  showRecovery(key, grant);
  find("#own-key").textContent = key.publicKey;
  find("#key-advice").textContent = explainObstacle({}, grant) || `It signs as ${grant.person}, with this key:`;
  find("#renew-key").hidden = !grant?.revoked;
  find("#renew-key").onclick = () => forgetKey(key.name).then(() => location.reload(), showNotice);
}

function findGrant({ publicKey }) {
  const waiting = session.waitingKeys.map((grant) => ({ ...grant, isWaiting: true }));
  return [...session.keys, ...waiting].find((grant) => grant.key === publicKey);
}

/** Returns the key of this login. Unless that is valid, the key of an invitation comes first. */
async function chooseKey() {
  const own = { name: session.account, ...(await openKey(session.account)) };
  const grant = findGrant(own);
  if ((grant && !grant.revoked) || !(await hasKey(INVITED))) return own;
  return { name: INVITED, ...(await openKey(INVITED)) };
}

async function startSigning() {
  const key = await chooseKey();
  let grant = findGrant(key);
  if (!grant && session.isDev) grant = JSON.parse(await callRouter("/console/dev/keys", key.publicKey));
  for (const form of document.querySelectorAll("[data-sign]")) connectForm(form, key, grant);
  // The next page tries again. Only the page Keys tells of a failure.
  if (!explainObstacle({}, grant)) await registerRecoveryKey(key, grant, session.audience, sendStatement).catch((error) => find("#own-key") && showNotice(error));
  find("#signer").textContent = !explainObstacle({}, grant) ? `Signs as ${grant.person}` : "Can't sign yet";
  if (!find("#own-key")) return;
  showOwnKey(key, grant);
  if (await navigator.storage.persisted()) return;
  const warning = document.createElement("p");
  warning.className = "muted";
  warning.textContent = "This browser may delete the key; Safari does after seven days without a visit.";
  find("#key-advice").before(warning);
}

function startTrial(form) {
  const load = createLoader(find("#answer"), "#answer");
  form.addEventListener("change", () => {
    history.replaceState(null, "", `?${new URLSearchParams(new FormData(form))}`);
    load(location.href);
  });
}

/** Reloads the page when a change that waits or spreads has moved on. An empty time means now. */
async function watchChange(at) {
  const wait = at ? Date.parse(at) - Date.now() : 0;
  if (wait > WATCH_MS_MAX) return;
  await sleep(wait);
  for (let pause = POLL_PAUSE_MS; ; pause *= 1.2) {
    await sleep(pause);
    const page = parsePage(await callRouter(location.href));
    if (page.querySelector("[data-changes-at]")?.dataset.changesAt !== at) return location.reload();
  }
}

/** Keeps the cluster's page current. An unchanged part stays, so that it keeps its focus and its scrolling. */
async function watchCluster(target) {
  for (;;) {
    await sleep(CLUSTER_PAUSE_MS);
    if (document.hidden) continue;
    const fresh = await callRouter(location.href).then((text) => parsePage(text).querySelector("#cluster"), () => null);
    find("#notice").replaceChildren(fresh ? "" : "This page is out of date: the router does not answer, or your login has ended.");
    if (fresh) fresh.querySelector("details").open = target.querySelector("details").open;
    if (!fresh || fresh.isEqualNode(target)) continue;
    const { scrollLeft } = target.querySelector(".scroller");
    const hadFocus = target.contains(document.activeElement);
    target.replaceChildren(...fresh.childNodes);
    target.querySelector(".scroller").scrollLeft = scrollLeft;
    if (hadFocus) target.querySelector(".scroller").focus({ preventScroll: true });
  }
}

/** Asks again for some minutes, since the result may lack the orders of a recent upload. */
async function watchQuality(target) {
  const load = createLoader(target);
  for (let pause = QUALITY_PAUSE_MS; target.isConnected && pause < QUALITY_PAUSE_MS_MAX; pause *= 1.3) {
    await load("/console/products/quality");
    await sleep(pause);
  }
}

async function countOpenRequests() {
  if (!find("#open-requests")) return;
  const count = await callRouter("/console/open-requests").then(Number, () => 0);
  find("#open-requests").textContent = count ? `${count} open` : "";
}

find("#logout").onclick = () => {
  if (session.person && !confirm("Log out? You then need a new invitation. To come back without one, just close this tab.")) return;
  callRouter("/console/logout", null).then(() => location.assign("/console"), showNotice);
};
// The browser has kept this page for its Back button, and the login may have ended since.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted) return;
  document.body.replaceChildren();
  location.reload();
});
find("#notice").onclick = () => find("#notice").replaceChildren();
if (find("#source")) startEditor({ callRouter, createLoader, showNotice, unsavedName });
if (find("#find-user")) startDesk({ callRouter, createLoader, showNotice });
if (find("#products")) new ProductsPage(callRouter).start();
if (find("#shop-form")) startShopForm(find("#shop-form"), callRouter);
if (find("#quality")) watchQuality(find("#quality"));
if (find("#server-keys")) startServerKeys(callRouter);
if (find("#cases")) new MutationObserver(countOpenRequests).observe(find("#cases"), { childList: true });
if (find("#cluster")) watchCluster(find("#cluster"));
if (find("#sign-report")) startRegulator(find("#sign-report"), { callRouter, parsePage });
if (find("#upload")) startUploads({ fetchRouter, parsePage });
if (find("#trial")) startTrial(find("#trial"));
const effectLoaded = find("#effect") && createLoader(find("#effect"))(find("#effect").dataset.path);
if (find("[data-changes-at]")) watchChange(find("[data-changes-at]").dataset.changesAt).catch(showNotice);
countOpenRequests();
startSigning().catch(showNotice);
