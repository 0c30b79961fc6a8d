// After `bailiwick serve`, three people join by their links, and make a rule for Spain without a terminal or TOML.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";

import { auditPage, launchBrowser, openPage } from "./browser.js";
import { createFolder, startProgram, startServe } from "./cluster.js";

const folder = createFolder();
const lastChecks = [];
let serve, browser, inviting, links, ada, ben, cleo;

before(async () => {
  serve = await startServe(folder);
  browser = await launchBrowser();
});
after(() => Promise.all([browser?.close(), inviting?.stop(), serve?.stop()]));

const run = (...words) => execFileSync(process.env.BAILIWICK, words, { cwd: folder, encoding: "utf8", stdio: "pipe" }).trim();
const see = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
const submit = (page, name) => Promise.all([page.waitForEvent("load"), press(page, name)]);
const follow = (page, name) => Promise.all([page.waitForEvent("load"), page.getByRole("link", { name, exact: true }).click()]);
const readLinks = (output) => Object.fromEntries([...output.matchAll(/^(\w+): (http\S+)/gm)].map(([, person, link]) => [person, link]));

/** Accepts an invitation in a browser profile of its own. */
async function join(link) {
  const page = await openPage({ after: (check) => lastChecks.push(check) }, browser, link);
  const [file] = await Promise.all([page.waitForEvent("download"), press(page, "Make my key and join")]);
  await page.getByLabel("The file that you have saved").setInputFiles(await file.path());
  await see(page, "#recovery-saved", "Your recovery key is saved");
  await follow(page, "Open the console");
  return page;
}

test("three people join, each link works once, and one browser is one person", async () => {
  const tooFew = spawnSync(process.env.BAILIWICK, ["staff", "invite", "ada", "ben"], { cwd: folder, encoding: "utf8" });
  assert.match(tooFew.stderr, /at least three people/);
  const words = ["staff", "invite", "ada", "ben", "cleo", "--scope", "audit:read"];
  inviting = await startProgram(words, { cwd: folder }, (output) => output.includes("Leave this running") && output.includes("cleo: "));
  links = readLinks(inviting.output);
  ada = await join(links.ada);
  await follow(ada, "Keys");
  await see(ada, "#key-advice", "once all invited people have joined");
  await ada.goto(links.ben);
  await auditPage(ada, "invitation", true);
  await press(ada, "Make my key and join");
  await see(ada, "output", "already has the key of ada");
  assert.match(await (await fetch(links.ada)).text(), /A link works once/);

  ben = await join(links.ben);
  cleo = await join(links.cleo);
  const { code, output } = await inviting.ended;
  assert.equal(code, 0, output);
  await ada.goto(new URL("/console/keys", links.ada).href);
  await see(ada, "#recovery-advice", "You have a recovery key");
  await cleo.reload();
  await see(cleo, "#signer", "Signs as cleo");
  assert.doesNotMatch(await cleo.locator("#overview").innerText(), /this router|whole days/, "her scopes are those of the law");
});

test("a stricter rule for Spain comes from the form, and holds", async () => {
  const key = run("key", "create", "shop");
  const headers = { authorization: `Bearer ${key}`, "x-user": "ines", "x-user-home": "ES", "x-user-age-band": "16-17", "x-user-age-assurance": "verified" };
  const edge = serve.output.match(/curl (\S+)\/v1/)[1];
  const call = async (method, path, body) => (await fetch(edge + path, { method, headers, body: JSON.stringify(body) })).json();
  const { revision } = await call("PUT", "/v1/me/consent", { consent: "granted" });
  const askVariant = async () => (await call("POST", "/v1/recommendations", { revision })).decision.variant;
  assert.equal(await askVariant(), "explicit_only");

  await follow(cleo, "Write a rule");
  await cleo.locator("select[name=pack]").selectOption({ label: "Spain (EU-ES)" });
  await submit(cleo, "Open the editor");
  await cleo.getByLabel("For people below").selectOption("18");
  await cleo.getByLabel("Feeds").check();
  await cleo.getByLabel("Recommendations may use at most").selectOption("contextual");
  await cleo.getByLabel("The law behind it").fill("<b>Ley 3</b>");
  await see(cleo, "#sentence", "For people below 18, in feeds: recommendations may use the context only.<b>Ley 3</b>");
  await auditPage(cleo, "rule-form", true);
  await press(cleo, "Add the rule");
  await see(cleo, "#check", "A tightening");
  await submit(cleo, "Sign the draft");
  await submit(cleo, "Submit for approval");

  await ben.reload();
  await follow(ben, "Approve EU-ES version 1");
  await submit(ben, "Sign the approval");
  await submit(ben, "Activate");
  await see(ben, ".state", "active");
  assert.equal(await askVariant(), "contextual");
});

test("a country without a pack begins with its claim", async () => {
  await follow(cleo, "Drafts");
  await cleo.locator("select[name=pack]").selectOption({ label: "Mexico (MX)" });
  await submit(cleo, "Open the editor");
  await see(cleo, "h2", "Claim Mexico first");
  await see(cleo, "#check", "two approvers");
});

test("a later key needs a holder of the role keys, and a second link only logs in", async () => {
  const later = readLinks(run("staff", "invite", "dan", "ada"));
  const dan = await join(later.dan);
  await see(dan, "#signer", "Can't sign yet");
  await follow(cleo, "Keys");
  await see(cleo, "li output", "lacks the role “keys”");
  await ada.goto(later.ada);
  await submit(ada, "Make my key and join");
  await follow(ada, "Sign the key of dan");
  await submit(ada, "Sign the key of dan");
  await dan.reload();
  await see(dan, "#signer", "Signs as dan");
});

test("a new recovery key counts only once its file was seen, and works in no other login", async (t) => {
  const readRecoveryKey = async () => {
    const html = await (await ben.request.get(new URL("/console/keys", ben.url()).href)).text();
    const readKeys = (html) => JSON.parse(new DOMParser().parseFromString(html, "text/html").querySelector("#session").dataset.session).keys;
    return (await ben.evaluate(readKeys, html)).find(({ person }) => person === "ben").recovery_key;
  };
  const download = async () => {
    ben.once("dialog", (dialog) => dialog.accept());
    const [file] = await Promise.all([ben.waitForEvent("download"), press(ben, "Download a new recovery key")]);
    return file.path();
  };
  await follow(ben, "Keys");
  await see(ben, "#recovery-advice", "You have a recovery key");
  const former = await readRecoveryKey();
  const unconfirmed = await download();
  await ben.reload();
  const file = await download();
  await ben.getByLabel("The file that you have saved").setInputFiles(unconfirmed);
  await see(ben, "#saved-recovery output", "This file has another key");
  assert.equal(await readRecoveryKey(), former);
  await auditPage(ben, "new-recovery", true);
  await ben.getByLabel("The file that you have saved").setInputFiles(file);
  await see(ben, "#notice", "The new file is your recovery key now");
  assert.notEqual(await readRecoveryKey(), former);

  const operator = await browser.newPage();
  t.after(() => operator.close());
  await operator.goto(run("console").match(/http\S+/)[0]);
  await follow(operator, "Keys");
  await operator.getByLabel("Your recovery key").setInputFiles(file);
  await press(operator, "Replace my lost key");
  await see(operator, "#recover output", "not made in your login");
});

test("the report of a month before the first day has nothing to check", async () => {
  await follow(ben, "Regulator");
  await ben.getByLabel("From").fill("2020-01-01");
  await ben.getByLabel("To", { exact: true }).fill("2020-01-31");
  const [file] = await Promise.all([ben.waitForEvent("download"), press(ben, "Download the report")]);
  await see(ben, "#report output", "There was nothing to check");
  const report = readFileSync(await file.path(), "utf8");
  assert.match(report, /In operation.*before the first day of operation/s);
  assert.doesNotMatch(report, />passed</);
});

test("no script threw, and no page asked another host", () => Promise.all(lastChecks.map((check) => check())));
