// Three people change the law by clicks, against a real cluster.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { request } from "playwright-core";

import { auditPage, launchBrowser, openPage } from "./browser.js";
import { createFolder, runDev, startCluster } from "./cluster.js";

const RULE = '\n[[rules]]\nat_most = "explicit_only"\nbasis = "opt_in"\ncite = "Order <b>7</b>, § 3"\nstatus = "firm"\n';
const folder = createFolder();
const lastChecks = [];
let cluster, browser, origin, token, revision, ada, ben, cleo;

before(async () => {
  cluster = await startCluster(folder, "--data", "none", "--policy-wait", "2");
  browser = await launchBrowser();
  ada = await logIn(cluster.output.match(/^console: (\S+)/m)[1]);
  ben = await logIn(runDev(folder, "console", "--as", "ben").stdout);
  cleo = await logIn(runDev(folder, "console", "--as", "cleo").stdout);
  for (const page of [ada, ben, cleo]) {
    page.on("dialog", (dialog) => dialog.accept());
    await see(page, "#signer", "Signs as");
  }
  origin = new URL(ada.url()).origin;
  token = runDev(folder, "token", "--sub", "lena").stdout.trim();
  ({ revision } = await callAsUser("PUT", "/v1/me/consent", { consent: "granted" }));
});
after(() => Promise.all([browser?.close(), cluster?.stop()]));

const see = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
const audit = (page, name) => auditPage(page, `console-${name}`, true);

/** Opens the console by a one-time link, in a browser profile of its own. */
async function logIn(link) {
  const client = await request.newContext();
  const url = (await client.get(link.trim())).url();
  return openPage({ after: (check) => lastChecks.push(check) }, browser, url, { storageState: await client.storageState() });
}

async function callAsUser(method, path, body, bearer = token) {
  const headers = { authorization: `Bearer ${bearer}`, "x-request-timeout-ms": "20000" };
  return (await fetch(cluster.edge + path, { method, headers, body: JSON.stringify(body) })).json();
}

async function follow(page, name) {
  await page.getByRole("link", { name, exact: true }).click();
  await page.waitForLoadState();
}

/** Presses a button that signs, and waits for the next page. */
async function sign(page, name, state) {
  await Promise.all([page.waitForEvent("load"), press(page, name)]);
  if (state) await see(page, ".state", state);
}

async function assertVariant(variant) {
  assert.equal((await callAsUser("POST", "/v1/recommendations", { revision })).decision.variant, variant);
}

async function passLoosening(summary, button) {
  await ada.locator("summary", { hasText: summary }).click();
  await ada.getByLabel("Reason").fill("The court set the order aside.");
  await ada.getByLabel("Citation").fill("Case 12/26");
  await sign(ada, button, "draft");
  await sign(ada, "Submit for approval", "submitted");
  for (const [page, state] of [[ben, "submitted"], [cleo, "approved"]]) {
    await page.goto(ada.url());
    await sign(page, "Sign the approval", state);
  }
  await sign(cleo, "Activate", "active");
}

test("a pack is checked while typing, and drafted", async () => {
  await assertVariant("profile_std");
  await ada.reload();
  await see(ada, "#overview", /\danswered/);
  await audit(ada, "overview");
  await follow(ada, "Jurisdictions");
  await audit(ada, "places");
  await press(ada, "Adult who consents");
  await follow(ada, "Germany: Profile");
  await follow(ada, "New version");
  const source = await ada.inputValue("#source");
  await ada.fill("#source", source + RULE.replace("explicit_only", "explicit"));
  await press(ada, "Line 12");
  assert.equal(await ada.evaluate(() => getSelection().toString()), 'at_most = "explicit"');
  await ada.fill("#source", source + RULE);
  await ada.reload();
  await see(ada, "#check", "A tightening");
  await audit(ada, "editor");
  await sign(ada, "Sign the draft", "draft");
  await ada.getByLabel("Open it for public comment").check();
  await sign(ada, "Submit for approval", "submitted");
  await see(ada, "output", "Another person");
});

test("the public sees the draft, and no person", async (t) => {
  const page = await openPage(t, browser, `${origin}/law`);
  const link = page.getByRole("link", { name: "EU-DE version 3" });
  for (let tries = 0; tries < 50 && !(await link.count()); tries++) await page.reload();
  for (const [name, path] of [["law", "/law"], ["draft", await link.getAttribute("href")], ["pack", "/law/US-NY"]]) {
    await page.goto(origin + path);
    assert.doesNotMatch(await page.content(), /\bada\b/);
    await audit(page, `public-${name}`);
  }
});

test("a colleague sees the effect, approves and starts it", async () => {
  await follow(ben, "Drafts");
  await audit(ben, "drafts");
  await follow(ben, "EU-DE version 3");
  await ben.locator("#effect", { hasNotText: "Checking the guarantees" }).waitFor();
  assert.match(await ben.locator("#effect").textContent(), /^0 of [1-9]\d* decisions/);
  // Lena's decision shows only among those of twenty users.
  for (let number = 1; number < 20; number++) {
    const bearer = runDev(folder, "token", "--sub", `other-${number}`).stdout.trim();
    const { revision } = await callAsUser("PUT", "/v1/me/consent", { consent: "granted" }, bearer);
    await callAsUser("POST", "/v1/recommendations", { revision }, bearer);
  }
  for (let tries = 0; tries < 50 && !(await ben.locator("#effect tbody").count()); tries++) {
    await ben.reload();
    await see(ben, "#effect .figures", "decisions");
  }
  await see(ben, "#effect tbody", "Own choices");
  await see(ben, "cite", "<b>7</b>");
  await audit(ben, "draft");
  await sign(ben, "Sign the approval", "approved");
  await sign(ben, "Activate", "active");
  await assertVariant("explicit_only");
});

test("try it follows the new law in eight steps", async () => {
  await follow(ben, "Try it");
  await see(ben, "#variant", "Own choices");
  await ben.getByLabel("Location of the request").selectOption("US-NY");
  await ben.selectOption("[name=consent]", "refused");
  await see(ben, "#variant", "Context only");
  assert.equal(await ben.locator(".timeline > li").count(), 8);
  await audit(ben, "try");
  assert.match(await (await fetch(cluster.shop)).text(), /Order &lt;b&gt;7/, "the shop cites the new rule");
});

test("the version is taken back, and can still be read", async () => {
  await follow(ada, "Open the pack");
  await audit(ada, "pack");
  await follow(ada, "Compare");
  await see(ada, "ins", "explicit_only");
  await passLoosening("Withdraw this version", "Draft the withdrawal");
  await assertVariant("profile_std");
  await follow(cleo, "Open the pack");
  await follow(cleo, "Version 3");
  await see(cleo, ".intro", "withdrawn");
});

test("one person suspends, and three lift it", async () => {
  await follow(ada, "Suspend");
  await ada.getByLabel("Why").fill("Complaint 2041 is being examined.");
  await sign(ada, "Suspend now", "active");
  await assertVariant("contextual");
  await audit(ada, "suspensions");
  await follow(ben, "Try it");
  await see(ben, "#answer", "a suspension takes away");
  await passLoosening("Lift it", "Draft the lifting");
  await assertVariant("profile_std");
  await follow(ada, "Log");
  await audit(ada, "log");
});

test("a key stays in its browser, and can be added and revoked", async () => {
  await follow(ada, "Keys");
  const isExtractable = await ada.evaluate(async () => {
    const { account } = JSON.parse(document.querySelector("#session").dataset.session);
    return (await (await import("/assets/signing.js")).openKey(account)).privateKey.extractable;
  });
  assert.equal(isExtractable, false);
  await audit(ada, "keys");
  await ada.getByLabel("Public key").fill(btoa("k".repeat(32)));
  await ada.getByLabel("Handle").fill("Zoë");
  await press(ada, "Sign the key");
  await see(ada, "output", "a handle has");
  await ada.getByLabel("Handle").fill("zoe");
  await sign(ada, "Sign the key");
  await press(ada.getByRole("row", { name: /^zoe/ }), "Revoke");
  await see(ada, ".state", "revoked");
});

test("the cluster's page shows where the groups are, and follows a drain without a reload", async () => {
  await follow(ada, "Cluster");
  await see(ada, ".alert", "No user shard has a replica outside its domain");
  await ada.getByText(/^Healthy: control/).click();
  const roles = await ada.getByRole("row", { name: /^users-eu-0/ }).locator(".state").allTextContents();
  assert.deepEqual(roles.sort(), ["leader", "voter", "voter"]);
  const state = join(folder, ".bailiwick");
  const [, node] = readFileSync(join(state, "nodes/eu-west-1/node.toml"), "utf8").match(/^edge = "([\d.:]+)"/m);
  const access = ["--dir", join(state, "pki"), "--domain", "eu", "--node", node];
  execFileSync(process.env.BAILIWICK, ["cluster", "drain", "eu-west-3", ...access]);
  await see(ada, ".machines li", /eu-west-3 drained/);
  await audit(ada, "cluster");
});

test("the report has a month that is marked as made up", async () => {
  await ada.goto(`${origin}/console/report?days=30`);
  await audit(ada, "own-report");
  await follow(ada, "See a made-up month");
  await see(ada, "#report", "These figures are made up");
  await see(ada, ".measures", "Revenue per result, EUR");
  await audit(ada, "report");
  await follow(ada, "Show your own");
  await see(ada, "#report", "See a made-up month");
});

/** Presses a button or a link that hands out a file, and returns the file's text. */
async function download(page, name) {
  const [file] = await Promise.all([page.waitForEvent("download"), page.getByText(name, { exact: true }).click()]);
  return readFileSync(await file.path(), "utf8");
}

async function auditFile(text, name) {
  const page = await browser.newPage();
  await page.setContent(text);
  await audit(page, name);
  const pdf = await page.pdf({ format: "A4" });
  await page.close();
  return pdf.toString("latin1").match(/\/Type \/Page\b/g).length;
}

test("a person sees their data, corrects them and contests a list, and an officer answers", async (t) => {
  const key = execFileSync(process.env.BAILIWICK, ["key", "create", "app", "--scope", "items:write recommend events person"], { cwd: folder, encoding: "utf8" }).trim();
  for (const item of ["dune", "emma", "odd"]) await callAsUser("PUT", "/v1/items", { item, title: `<i>${item}`, category: ["Novel"] }, key);
  const { decision } = await callAsUser("POST", "/v1/recommendations", {});
  const events = [["dune", "like"], ["emma", "view"], ["odd", "impression"]].map(([item, kind]) => ({ id: item, item, kind, log_id: decision.log_id }));
  await callAsUser("POST", "/v1/events", { events });
  const headers = { authorization: `Bearer ${key}`, "x-user": "lena", "x-user-home": "DE", "x-user-age-band": "18+" };
  const { data_page } = await (await fetch(`${cluster.edge}/v1/tokens`, { method: "POST", headers })).json();
  const page = await openPage(t, browser, data_page);
  page.on("dialog", (dialog) => dialog.accept());
  await see(page, "#where", "Place: European Union");
  await page.getByText("What you were shown").click();
  await see(page, "#shown", "You consented to the use of your profile");
  assert.equal(page.url(), `${cluster.edge}/me`);
  await press(page, "Wrong: <i>emma");
  await see(page, "#notice", "no longer counts");
  assert.equal(await page.locator("#likes li").count(), 1);
  await press(page, "Contest: <i>odd");
  await page.getByLabel("What is wrong?").fill("=CMD() <b>Why this?");
  await press(page, "Send");
  await see(page, "#complaints", "You get an answer by");

  await follow(ada, "Requests");
  await see(ada, "blockquote", "=CMD() <b>Why this?");
  await audit(ada, "requests");
  await ada.getByLabel("Answer", { exact: true }).fill("It is popular.");
  await press(ada, "Send and close");
  await see(ada, "#cases", "No complaint waits");
  await page.reload();
  await see(page, "#complaints", "Answer: It is popular.");
  await page.getByLabel("A category that interests you").fill("Poetry");
  await press(page, "Add");
  await see(page, "#likes", "Poetry");
  await page.setViewportSize({ width: 390, height: 664 });
  await page.evaluate(() => scrollTo(0, 0));
  for (const name of ["Withdraw: consent", "Delete"]) {
    const { y, height } = await page.getByRole("button", { name, exact: true }).boundingBox();
    assert.ok(y + height <= 664, `${name} is on a phone's first screen: ${y}`);
  }
  await auditPage(page, "my-data", true);
  assert.equal(JSON.parse(await download(page, "Download")).complaints[0].item, "odd");
  await press(page, "Start afresh");
  await see(page, "#likes", "Nothing");
  await page.goto(`${data_page}x`);
  await see(page, "#lead", "This link has ended");
});

test("a person who has consented only as a guest is told so, and corrects what the guest has kept", async (t) => {
  const account = runDev(folder, "token", "--sub", "gina").stdout.trim();
  const guest = runDev(folder, "token", "--sub", "gina-device", "--guest").stdout.trim();
  await callAsUser("PUT", "/v1/me/consent", { consent: "granted" }, guest);
  await callAsUser("POST", "/v1/events", { events: [{ id: "1", item: "dune", kind: "like" }] }, guest);
  await callAsUser("POST", "/v1/me/merge", { token: guest }, account);
  const page = await openPage(t, browser, `${cluster.edge}/me#${account}`);
  await see(page, "#choices", "You consented to a profile before you logged in");
  await press(page, "Wrong: <i>dune");
  await see(page, "#likes", "Nothing");
  await press(page, "Withdraw: consent");
  await see(page, "#choices", "You refuse a profile");
});

async function findPerson(id, words) {
  await ada.getByLabel("The person's id").fill(id);
  await press(ada, "Find");
  await see(ada, "#user", words);
}

test("an officer gets the letter in four clicks, in the person's language", async (t) => {
  await callAsUser("POST", "/v1/events", { events: ["dune", "sold-out"].map((item) => ({ id: `bought-${item}`, item, kind: "purchase" })) });
  await follow(ada, "Requests");
  await findPerson("\u00a0lena ", "are stored in the European Union");
  const letter = await download(ada, "Download the letter");
  await see(ada, "#cases tbody", "Access");
  await audit(ada, "person");
  await auditFile(letter, "letter");
  const page = await browser.newPage();
  t.after(() => page.close());
  await page.setContent(letter);
  for (const words of ["Auskunftsersuchen", "Speicherort: Europäische Union", "180 Tage", "<i>dune", "(sold-out)"]) await see(page, "main", words);
  const attached = JSON.parse(await download(page, "export.json"));
  assert.equal(attached.consent.consent, "granted");
  assert.deepEqual(JSON.parse(await download(ada, "Download the export")).events, attached.events);
});

test("a request by mail stays open until the officer finds the person, erases, and gets the certificate", async () => {
  await follow(ada, "Requests");
  await ada.locator("#find-user [name=received]").fill(new Date(Date.now() - 864_000_000).toISOString().slice(0, 10));
  await findPerson("lena@example.org", "No such person");
  assert.equal(await ada.locator("[data-action=erase]").count(), 0);
  await press(ada, "Keep the request open");
  await ada.getByLabel("The person asks for").selectOption("erasure");
  await ada.getByLabel("Reference, such as").fill("T-17");
  await ada.getByLabel("Note").fill("</textarea><b>By mail");
  await press(ada, "Record the request");
  await see(ada, "#cases textarea", "</textarea><b>By mail");
  await audit(ada, "open-request");
  const [, due] = (await ada.locator("#cases li").textContent()).match(/Due (\S{10})/);

  await press(ada, "Look for the person");
  await findPerson("lena", "are stored in the European Union");
  await press(ada, "Erase");
  await see(ada, "#cases", "Open: 0");
  await ada.getByLabel("Language of the letter").selectOption("en");
  const certificate = await download(ada, "Download the certificate");
  const day = new Date(due).toLocaleDateString("en-GB", { dateStyle: "long", timeZone: "UTC" });
  assert.match(certificate, new RegExp(`Interim certificate of erasure.*gone by .${day}.*lena.*T-17`, "s"));
  assert.equal(await auditFile(certificate, "certificate"), 1, "it prints on one page");
});

async function tryChildIn(place) {
  await ben.goto(`${origin}/console/try?home=${place}&location=${place}&age_band=15&consent=parental`);
  await see(ben, "#variant", "Context only");
  assert.match(await ben.locator("#answer").textContent(), /Order "16"/);
}

test("an officer bars profiling below 16 in France, without TOML", async () => {
  await follow(ada, "Jurisdictions");
  await follow(ada, "France");
  await see(ada, ".panel", "Events are kept at most");
  await follow(ada, "New version");
  await ada.getByLabel("For people below").selectOption("16");
  const atMost = ada.getByLabel("Recommendations may use at most");
  assert.equal(await atMost.inputValue(), "contextual");
  await ada.getByLabel("A profile needs").selectOption("opt_in");
  assert.equal(await atMost.inputValue(), "", "her own demand replaces the suggestion");
  await ada.getByLabel("A profile needs").selectOption("");
  await atMost.selectOption("contextual");
  await ada.getByLabel("The law behind it").fill('Order "16"');
  await see(ada, "#sentence", "For people below 16: recommendations may use the context only.");
  await press(ada, "Add the rule");
  await see(ada, "#check", "A tightening");
  await sign(ada, "Sign the draft", "draft");
  await sign(ada, "Submit for approval", "submitted");
  await ben.goto(ada.url());
  await sign(ben, "Sign the approval", "approved");
  await sign(ben, "Activate", "active");
  await tryChildIn("EU-FR");
});

test("the same in Austria, which has no pack, takes one approver and twelve clicks, and no request is STRICT", async () => {
  const child = runDev(folder, "token", "--sub", "toni", "--home", "AT", "--age", "15").stdout.trim();
  const decisions = [];
  const askAsChild = async () => decisions.push((await callAsUser("POST", "/v1/recommendations", {}, child)).decision);
  let isDone = false;
  const asking = (async () => {
    while (!isDone) await Promise.all([askAsChild(), sleep(50)]);
  })();
  const place = ada.locator("select[name=pack]");
  const clicks = [
    () => follow(ada, "Drafts"),
    () => place.focus(),
    () => place.selectOption({ label: "Austria (EU-AT)" }),
    () => Promise.all([ada.waitForEvent("load"), press(ada, "Open the editor")]),
    () => ada.getByLabel("For people below").pressSequentially("16"),
    () => ada.getByLabel("The law behind it").fill('Order "16"'),
    () => press(ada, "Add the rule").then(() => see(ada, "#check", "one approver")),
    () => sign(ada, "Sign the draft", "draft"),
    () => sign(ada, "Submit for approval", "submitted"),
    () => ben.goto(`${origin}/console`).then(() => follow(ben, "Drafts that wait for approval: 1")),
    () => sign(ben, "Sign the approval", "approved"),
    () => sign(ben, "Activate", "active"),
  ];
  try {
    for (const click of clicks) await click();
  } finally {
    isDone = true;
    await asking;
  }
  await askAsChild();
  assert.ok(clicks.length <= 12);
  assert.deepEqual(decisions.filter(({ variant }) => variant !== "contextual"), []);
  assert.ok(decisions[0].reason_codes.includes("PARENTAL_REQUIRED"));
  assert.ok(decisions.at(-1).reason_codes.includes("CONSENT_NO_EFFECT"));
  await tryChildIn("AT");
});

test("a draft that profiles children and leaves a place STRICT warns its author and its approver", async () => {
  await ada.goto(`${origin}/console/drafts/new?pack=EU-DE`);
  await ada.fill("#source", (await ada.inputValue("#source")).replace("years = 16", "years = 14").replace('["DE"]', "[]"));
  const warnings = [/ends a guarantee: No user in Germany.*under 16.*a user of age 14/, "Germany (DE) would be STRICT"];
  for (const words of warnings) await see(ada, "#check .alert", words);
  await ada.getByLabel("Reason").fill("Marketing asks for it.");
  await ada.getByLabel("Citation").fill("None");
  await sign(ada, "Sign the draft", "draft");
  await sign(ada, "Submit for approval", "submitted");
  let releaseEffect;
  const isReleased = new Promise((resolve) => (releaseEffect = resolve));
  await ben.route("**/effect", (route) => isReleased.then(() => route.continue()));
  await ben.goto(ada.url());
  await see(ben, "output", "Waiting for the draft's warnings");
  assert.ok(await ben.getByRole("button", { name: "Sign the approval" }).isDisabled());
  releaseEffect();
  await ben.locator("[data-sign=approve] button:enabled").waitFor();
  for (const words of warnings) await see(ben, "#effect .alert", words);
  await audit(ben, "counterexample");
  await sign(ben, "Discard the draft", "discarded");
});

function verifyReport(text, domain) {
  writeFileSync(join(folder, "report.html"), text);
  const words = ["audit", "verify-report", "report.html", "--root", `.bailiwick/pki/trust/${domain}.pem`];
  return execFileSync(process.env.BAILIWICK, words, { cwd: folder, encoding: "utf8", stdio: "pipe" });
}

test("an officer signs a report with all checks, and a regulator verifies it", async () => {
  await follow(ada, "Regulator");
  await see(ada, "#report", "ben activated EU-FR version 3");
  await audit(ada, "regulator");
  const [{ requests }] = JSON.parse(await download(ada, "As JSON")).domains;
  assert.deepEqual(requests.map(({ answered }) => answered), [1, 1, 1, 0, 0, 0]);
  const report = await download(ada, "Download the report");
  await see(ada, "#report output", "All checks have passed");
  await see(ada, ".first-page", "No personal data were found abroad.");
  assert.match(report, /Germany whose stated age is under 16/);
  await auditFile(report, "regulator-file");
  assert.match(verifyReport(report, "eu"), /eu: unchanged since/);
  assert.throws(() => verifyReport(report.replace("intact", "Intact"), "eu"), /changed after it was signed/);
  assert.throws(() => verifyReport(report, "us"), /no node that a given root/);
  await follow(ada, "Last month");
  await see(ada, "#report", "No list can be shown for this period");
  assert.match(report, /France[^<]* got version 3.*For people below 16/s);
  assert.doesNotMatch(report, /policies_dir|RU version/);
  assert.match(verifyReport(report.replaceAll("\n", "\r\n"), "eu"), /eu: unchanged since/);
});

test("the shop leads to the console, people switch and leave, and a link works once", async () => {
  const page = await browser.newPage();
  await page.goto(cluster.shop);
  await follow(page, "Console");
  await audit(page, "staff");
  await follow(page, "Dan");
  await follow(page, "Switch person");
  await follow(page, "Erin");
  await see(page, "#signer", "Signs as erin");
  await sign(page, "Log out");
  await audit(page, "login");
  assert.equal((await page.goto(cluster.output.match(/^console: (\S+)/m)[1])).status(), 401);
});

test("with India down, the overview and Cluster say who is affected, since when, and what to do", async () => {
  ada = await logIn(runDev(folder, "console", "--as", "ada").stdout);
  await fetch(cluster.shop, { method: "POST", body: new URLSearchParams({ cut: "in" }) });
  await ada.goto(`${origin}/console/cluster`);
  const finding = /The users of domain in get no personal.*It began \d+ s ago.*no node of in answers: start each/;
  await see(ada, ".alert.failure", finding);
  assert.doesNotMatch(await ada.locator("#cluster").textContent(), /is well/);
  const control = await ada.getByRole("row", { name: /^control/ }).textContent();
  assert.match(control, /no answer/);
  await audit(ada, "cluster-down");
  await follow(ada, "Overview");
  await see(ada, ".alert.failure", finding);
  await audit(ada, "overview-down");
});

test("no script threw, and no page asked another host", () => Promise.all(lastChecks.map((check) => check())));
