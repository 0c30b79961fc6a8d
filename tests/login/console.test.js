// Staff log in to the console of a router with production settings, at a real provider.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import Provider from "oidc-provider";

import { createFolder, startCluster } from "../browser/cluster.js";

const SECRET = "a secret: with+signs";
const folder = createFolder();
const [server, placeholder] = [createServer().listen(0, "127.0.0.1"), createServer().listen(0, "127.0.0.1")];
await Promise.all([once(server, "listening"), once(placeholder, "listening")]);
const [issuer, origin] = [server, placeholder].map((one) => `http://127.0.0.1:${one.address().port}`);
const resource = { scope: "policy:read", audience: "bailiwick", accessTokenFormat: "jwt", accessTokenTTL: 600 };
const client = { client_id: "bailiwick-console", client_secret: SECRET, redirect_uris: [`${origin}/console/callback`] };
const provider = new Provider(issuer, {
  clients: [{ ...client, grant_types: ["authorization_code", "refresh_token"] }],
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  cookies: { keys: ["unused"] },
  pkce: { required: () => true },
  issueRefreshToken: () => true,
  rotateRefreshToken: true,
  features: { resourceIndicators: { getResourceServerInfo: () => resource } },
});
server.on("request", provider.callback());

let cluster, router;
before(async () => {
  cluster = await startCluster(folder, "--data", "none", "--issuer", issuer, "--scopes", "policy:read");
  const section = `url = "${origin}"\nissuer = "${issuer}"\nclient_secret_file = "secret"\nparameters.resource = "urn:law"`;
  const settings = readFileSync(`${folder}/.bailiwick/routers/eu/router.toml`, "utf8")
    .replace(/^listen.*\n.*/, `listen = "127.0.0.1:0"\nadmin_listen = "${new URL(origin).host}"`)
    .replace(/\[console\][^[]*/, `[console]\n${section}\n`);
  writeFileSync(`${folder}/router.toml`, settings);
  writeFileSync(`${folder}/secret`, `${SECRET}\n`, { mode: 0o600 });
  await once(placeholder.close(), "close");
  router = spawn(process.env.BAILIWICK, ["router", "--config", "router.toml"], { cwd: folder, stdio: "ignore" });
  for (let tries = 0; !(await fetch(`${origin}/readyz`).catch(() => ({}))).ok; tries++) {
    assert.ok(tries < 300, "the router does not become ready");
    await sleep(100);
  }
});
after(async () => {
  router?.kill();
  await cluster?.stop();
  server.close().closeAllConnections();
});

/** Returns a `fetch` that keeps cookies. It ignores their removal, so only the server can end a login. */
function createVisitor() {
  const cookies = new Map();
  return async (path, { headers, ...options } = {}) => {
    const cookie = [...cookies.values()].join("; ");
    const response = await fetch(new URL(path, origin), { redirect: "manual", headers: { cookie, ...headers }, ...options });
    for (const [pair] of response.headers.getSetCookie().map((line) => line.split(";"))) {
      if (!pair.endsWith("=")) cookies.set(pair.split("=")[0], pair);
    }
    return { status: response.status, next: response.headers.get("location"), text: await response.text() };
  };
}

/** Fills in the provider's forms. Returns the address to which it sends the visitor back. */
async function passProvider(visit, changes = {}) {
  let url = new URL((await visit("/console/login?next=/console/keys")).next);
  for (const [name, value] of Object.entries(changes)) url.searchParams.set(name, value);
  while (url.origin === issuer) {
    const page = await visit(url);
    const body = new URLSearchParams({ prompt: page.text.match(/name="prompt" value="(\w+)"/)?.[1], login: "zoe" });
    const { next } = page.next ? page : await visit(url, { method: "POST", body });
    assert.ok(next, page.text);
    url = new URL(next, url);
  }
  return url;
}

test("without a login there are only health and metrics", async () => {
  const visit = createVisitor();
  for (const path of ["/livez", "/metrics"]) assert.equal((await visit(path)).status, 200, path);
  for (const path of ["/law", "/console/dev/links", "/console/dev/keys"]) assert.equal((await visit(path)).status, 404);
  for (const page of ["", "try", "keys", "log", "suspensions", "packs/EU", "drafts", "drafts/new", "drafts/1/effect"]) {
    assert.equal((await visit(`/console/${page}`)).status, 401, page);
  }
});

test("a person logs in, acts with the own token, and logs out", async () => {
  const visit = createVisitor();
  assert.equal((await visit(await passProvider(visit))).next, "/console/keys");
  const { text } = await visit("/console/keys");
  assert.match(text, /<b>zoe<.*owners.toml/);
  const own = { "content-type": "application/json", "x-csrf-token": text.match(/csrfToken&quot;:&quot;(\w+)/)[1] };
  const post = (path, headers, message) => visit(path, { method: "POST", headers, body: JSON.stringify(message) });
  const statement = JSON.stringify({ audience: "", at: "", action: { approve: { draft: "0".repeat(64) } } });
  assert.match((await post("/console/statements", own, { statement })).text, /lacks the scope `policy:approve`/);
  for (const headers of [{}, { "x-csrf-token": "0" }, { ...own, origin: issuer }]) {
    assert.equal((await post("/console/logout", headers)).status, 403);
  }
  const readPrompt = async () => new URL((await visit("/console/login")).next).searchParams.get("prompt");
  assert.notEqual(await readPrompt(), "login");
  assert.equal((await post("/console/logout", own)).status, 200);
  assert.equal((await visit("/console")).status, 401);
  assert.match(await readPrompt(), /login/);
});

test("another state, nonce, challenge or browser gets no session, nor does a token without the scope", async () => {
  for (const [changes, words] of [
    [{ state: "other" }, /did not begin/],
    [{ nonce: "other" }, /wrong nonce/],
    [{ code_challenge: "x".repeat(43) }, /invalid_grant/],
    [{ scope: "openid" }, /policy:read/],
  ]) {
    const visit = createVisitor();
    assert.match((await visit(await passProvider(visit, changes))).text, words);
    assert.equal((await visit("/console")).status, 401);
  }
  assert.match((await createVisitor()(await passProvider(createVisitor()))).text, /did not begin/);
});

test("a token is renewed before it ends", async () => {
  resource.accessTokenTTL = 20;
  const visit = createVisitor();
  await visit(await passProvider(visit));
  let renewals = 0;
  provider.on("grant.success", () => renewals++);
  const pages = await Promise.all([visit("/console/keys"), visit("/console/log")]);
  assert.deepEqual([...pages.map((page) => page.status), renewals], [200, 200, 2]);
});
