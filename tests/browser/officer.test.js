// Three officers work without their operator: a law for Delaware, the next days' logins, the desk, and lost keys.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createPrivateKey } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { after, before, test } from "node:test";

import { auditPage, launchBrowser } from "./browser.js";
import { createFolder, findServePort, startProgram } from "./cluster.js";

const FAKETIME = readdirSync("/usr/lib").map((name) => `/usr/lib/${name}/faketime/libfaketimeMT.so.1`).find(existsSync);
const folder = createFolder();
const people = {};
const recoveryFiles = {};
let serve, browser, inviting, port, origin, env, offsetMs, shopKey;

const run = (...words) => execFileSync(process.env.BAILIWICK, words, { cwd: folder, env: { ...process.env, ...env }, encoding: "utf8", stdio: "pipe" }).trim();
const see = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
const submit = (page, name) => Promise.all([page.waitForEvent("load"), press(page, name)]);
const follow = (page, name) => Promise.all([page.waitForEvent("load"), page.getByRole("link", { name, exact: true }).click()]);
const readLinks = (output) => Object.fromEntries([...output.matchAll(/^(\w+): (http\S+)/gm)].map(([, person, link]) => [person, link]));
const setClock = (page) => page.clock.setSystemTime(Date.now() + offsetMs);

/** Starts `serve` again, with its clock and those of the browsers at noon of a day. */
async function startDay(day, ...flags) {
  await serve?.stop();
  offsetMs = Date.parse(`${day}T12:00:00Z`) - Date.now();
  env = { LD_PRELOAD: FAKETIME, FAKETIME: `${offsetMs < 0 ? "" : "+"}${Math.round(offsetMs / 1000)}`, DONT_FAKE_MONOTONIC: "1" };
  const words = ["serve", "--location", "US-TX", "--bind", "127.0.0.1", "--port", port, ...flags];
  serve = await startProgram(words, { cwd: folder, env }, (output) => output.includes("Bailiwick is "));
  await Promise.all(Object.values(people).map(setClock));
}

/** Opens an invitation in a browser without any stored data. */
async function openInvitation(person, link) {
  await people[person]?.close();
  const page = (people[person] = await browser.newPage({ viewport: { width: 1440, height: 1100 } }));
  await setClock(page);
  await page.goto(link);
  return page;
}

async function logIn(page) {
  await page.goto(`${origin}/console`);
  await submit(page, "Log in with this browser");
}

async function callAs(user, age, method, path, body) {
  const headers = { authorization: `Bearer ${shopKey}`, "x-user": user, "x-user-home": "US-DE", "x-user-age-band": age };
  return (await fetch(`http://127.0.0.1:${port}${path}`, { method, headers, body: JSON.stringify(body) })).json();
}

const askVariant = async (user, age) => (await callAs(user, age, "POST", "/v1/recommendations", {})).decision.variant;

before(async () => {
  assert.ok(FAKETIME, "libfaketime is missing: run .ci/setup");
  port = await findServePort();
  origin = `http://127.0.0.1:${port + 1000}`;
  await startDay("2027-06-28");
  shopKey = run("key", "create", "shop");
  browser = await launchBrowser();
});
after(() => Promise.all([browser?.close(), inviting?.stop(), serve?.stop()]));

test("each officer downloads a recovery key, and status warns until a holder of keys has one", async () => {
  const words = ["staff", "invite", "ada", "ben", "cleo", "--role", "officer"];
  inviting = await startProgram(words, { cwd: folder, env }, (output) => output.includes("Leave this running") && output.includes("cleo: "));
  for (const [person, link] of Object.entries(readLinks(inviting.output))) {
    const page = await openInvitation(person, link);
    const [file] = await Promise.all([page.waitForEvent("download"), press(page, "Make my key and join")]);
    assert.equal(file.suggestedFilename(), `bailiwick-recovery-us-${person}.key`);
    await file.saveAs((recoveryFiles[person] = `${folder}/${person}.recovery`));
    if (person === "ada") await auditPage(page, "saving", true);
    await page.getByLabel("The file that you have saved").setInputFiles(recoveryFiles[person]);
    await see(page, "#recovery-saved", "Your recovery key is saved");
  }
  await auditPage(people.ada, "joined", true);
  assert.equal((await inviting.ended).code, 0);
  assert.match(run("status"), /no holder of the role `keys` with a recovery key/);
  for (const page of Object.values(people)) {
    await follow(page, "Open the console");
    await see(page, "#signer", "Signs as");
    await follow(page, "Keys");
    await see(page, "#recovery-advice", "You have a recovery key");
  }
  assert.doesNotMatch(run("status"), /recovery key/);
  const tabs = await people.ada.locator(".tab-group a").allTextContents();
  assert.deepEqual(tabs, ["Overview", "Requests", "Regulator", "Jurisdictions", "Drafts", "Try it", "Suspensions", "Keys", "Log"]);
});

test("the form refuses a code that names no jurisdiction", async () => {
  const { ada } = people;
  await ada.goto(`${origin}/console/drafts/new?pack=US-XX`);
  await see(ada, "#check", "US-XX names no jurisdiction");
  await press(ada, "Sign the draft");
  await see(ada, "output", "US-XX names no jurisdiction");
});

test("a law for Delaware starts on 1 July, and its approvers read that", async () => {
  const { ada, ben, cleo } = people;
  await follow(ada, "Drafts");
  await ada.locator("select[name=pack]").selectOption({ label: "Delaware (US-DE)" });
  await submit(ada, "Open the editor");
  await see(ada, "#outline", "no rule of its own");
  await ada.getByLabel("It starts on").fill("2027-06-01");
  await see(ada, "#check", "2027-06-01 has passed");
  await ada.getByLabel("It starts on").fill("2027-07-01");
  for (const age of ["21", "14"]) {
    await ada.getByLabel("For people below").selectOption(age);
    await ada.getByLabel("Recommendations may use at most").selectOption("contextual");
    await ada.getByLabel("The law behind it").fill("HB 1");
    await press(ada, "Add the rule");
    await see(ada, "#outline li", `below ${age}`);
  }
  await press(ada, "Remove rule 1");
  await ada.locator("#outline li", { hasText: "below 21" }).waitFor({ state: "detached" });
  await press(ada, "Edit rule 1");
  await ada.getByLabel("For people below").selectOption("18");
  await press(ada, "Save the rule");
  await see(ada, "#outline li", "below 18");
  assert.equal(await ada.locator("#outline li").count(), 1);
  await see(ada, "#check", "A tightening");
  await auditPage(ada, "delaware", true);
  await submit(ada, "Sign the draft");
  await submit(ada, "Submit for approval");

  await ben.goto(ada.url());
  await see(ben, ".timeline", "It starts on 1 July 2027");
  await submit(ben, "Sign the approval");
  await submit(ben, "Activate");
  await cleo.goto(ada.url());
  await cleo.getByText("Object", { exact: true }).click();
  await submit(cleo, "Draft the withdrawal");
  await see(cleo, "blockquote", "The reviewer objects");
  await cleo.goto(ada.url());
  await submit(cleo, "Sign the review");
});

test("on 29 June the old rule holds, and she logs in by herself, records an objection and gets a whole report", async () => {
  const { ada } = people;
  await startDay("2027-06-29");
  assert.equal(await askVariant("tim", "15"), "profile_std");
  await callAs("uma", "18+", "PUT", "/v1/me/interests", { categories: ["tea", "knives"] });
  assert.notEqual(await askVariant("uma", "18+"), "contextual");

  const [login] = await Promise.all([ada.waitForRequest("**/console/sessions"), logIn(ada)]);
  const replay = await ada.request.post(login.url(), { data: login.postData(), headers: { "content-type": "application/json" } });
  assert.equal(replay.status(), 401);
  await follow(ada, "Requests");
  await ada.getByLabel("The person's id").fill("uma");
  await press(ada, "Find");
  await ada.getByText("Correct the interests").click();
  assert.equal(await ada.getByLabel("Categories").inputValue(), "knives\ntea");
  await ada.getByLabel("Categories").fill("tea");
  await auditPage(ada, "desk-changes", true);
  await press(ada, "Save the correction");
  await see(ada, "#notice", "The correction is recorded");
  ada.once("dialog", (dialog) => dialog.accept());
  await press(ada, "Record an objection");
  await see(ada, "#user", "The person refuses a profile");
  await see(ada, "#cases th", "Objection");
  // She has left the home at Texas, and that must not move the user.
  await see(ada, "#user", "the home is Delaware");
  assert.deepEqual((await callAs("uma", "18+", "GET", "/v1/me/interests")).categories, ["tea"]);
  assert.equal(await askVariant("uma", "18+"), "contextual");

  await ada.getByLabel("The person's id").fill("newcomer");
  await press(ada, "Find");
  await see(ada, "#user", "No such person");
  ada.once("dialog", (dialog) => dialog.accept());
  await press(ada, "Record a withdrawal");
  await see(ada, "#notice", "The withdrawal is recorded");
  assert.equal((await callAs("newcomer", "18+", "GET", "/v1/me/consent")).consent, "withdrawn");

  await follow(ada, "Regulator");
  await ada.getByLabel("To", { exact: true }).fill("2027-06-29");
  const [file] = await Promise.all([ada.waitForEvent("download"), press(ada, "Download the report")]);
  const report = readFileSync(await file.path(), "utf8");
  assert.match(report, />passed</);
  assert.match(report, />Objection<\/th><td>1</);
  assert.doesNotMatch(report, />(incomplete|failed)</);
});

test("from 30 June the new rule holds, and a revoked officer can't log in", async () => {
  await startDay("2027-06-30");
  assert.equal(await askVariant("tim", "15"), "contextual");
  run("key", "revoke", "staff-cleo");
  await people.cleo.goto(`${origin}/console`);
  await press(people.cleo, "Log in with this browser");
  await see(people.cleo, "output", "Ask your operator for a new invitation");
});

/** Returns a key file in version 2 of PKCS #8, which `policy key new` wrote up to release 0.7. */
function convertToVersion2(file) {
  const { d, x } = createPrivateKey(readFileSync(file)).export({ format: "jwk" });
  const parts = [["3051020101300506032b657004220420", "hex"], [d, "base64url"], ["812100", "hex"], [x, "base64url"]];
  const body = Buffer.concat(parts.map((part) => Buffer.from(...part))).toString("base64");
  return { name: "cleo.key", mimeType: "text/plain", buffer: Buffer.from(`-----BEGIN PRIVATE KEY-----\n${body}\n-----END PRIVATE KEY-----\n`) };
}

test("after the console has moved and no browser has a key, each officer recovers their own", async () => {
  origin = origin.replace("127.0.0.1", "localhost");
  await startDay("2027-07-01", "--console", origin);
  assert.match(serve.output, /the console has moved/);
  for (const [person, link] of Object.entries(readLinks(run("staff", "invite", "ada", "ben", "cleo")))) {
    const page = await openInvitation(person, link);
    await submit(page, "Make my key and join");
    await follow(page, "Keys");
    if (person === "ada") {
      await page.getByLabel("Your recovery key").setInputFiles(recoveryFiles.ben);
      await press(page, "Replace my lost key");
      await see(page, "#recover output", "not the recovery key of ada");
    }
    await page.getByLabel("Your recovery key").setInputFiles(person === "cleo" ? convertToVersion2(recoveryFiles.cleo) : recoveryFiles[person]);
    if (person === "ada") await auditPage(page, "recovery", true);
    await submit(page, "Replace my lost key");
    await see(page, "#signer", `Signs as ${person}`);
  }
  const { ada, ben } = people;
  await follow(ben, "Requests");
  await ada.reload();
  ada.once("dialog", (dialog) => dialog.accept());
  await Promise.all([ada.waitForEvent("load"), ada.getByRole("row", { name: /^ben/ }).getByRole("button").click()]);
  await ben.reload();
  await see(ben, "#problem", "The key of this browser was revoked");
  await press(ben, "Log in with this browser");
  await see(ben, "output", "The key of this browser was revoked");
});

test("after Log out, the browser lets nobody in", async () => {
  const { ada } = people;
  ada.once("dialog", (dialog) => dialog.accept());
  await submit(ada, "Log out");
  await press(ada, "Log in with this browser");
  await see(ada, "output", "Ask your operator for a new invitation");
});
