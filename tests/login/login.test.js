// A cluster knows nothing of a provider but its address.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, test } from "node:test";

import Provider from "oidc-provider";

import { createFolder, startCluster } from "../browser/cluster.js";

const KEY_TYPES = { RS256: "rsa", PS256: "rsa", ES256: "ec", EdDSA: "ed25519" };
const SCOPE = "recommend person";
const refuse = (request) => request.destroy();

let answer = refuse;
const server = createServer((request, response) => answer(request, response)).listen(0, "127.0.0.1");
await once(server, "listening");
const issuer = `http://127.0.0.1:${server.address().port}`;
const folder = createFolder();
const cluster = await startCluster(folder, "--data", "none", "--issuer", issuer);
after(async () => {
  await cluster.stop();
  server.close().closeAllConnections();
});

/** Starts the provider anew, with a new key. Returns one of its access tokens. */
async function logIn(alg, name = issuer) {
  const { privateKey } = generateKeyPairSync(KEY_TYPES[alg], { modulusLength: 2048, namedCurve: "P-256" });
  const client = { client_id: "shop", client_secret: "secret", id_token_signed_response_alg: alg };
  const resource = { scope: SCOPE, audience: "bailiwick", accessTokenFormat: "jwt", jwt: { sign: { alg } } };
  answer = new Provider(name, {
    clients: [{ ...client, grant_types: ["client_credentials"], redirect_uris: [], response_types: [] }],
    jwks: { keys: [privateKey.export({ format: "jwk" })] },
    cookies: { keys: ["unused"] },
    extraTokenClaims: () => ({ home: "DE", age_band: "18+" }),
    ttl: { ClientCredentials: 5400 },
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      resourceIndicators: { defaultResource: () => "urn:bailiwick", getResourceServerInfo: () => resource },
    },
  }).callback();
  const response = await fetch(`${issuer}/token`, {
    method: "POST",
    headers: { authorization: `Basic ${btoa("shop:secret")}` },
    body: new URLSearchParams({ grant_type: "client_credentials", scope: SCOPE }),
  });
  assert.equal(response.status, 200);
  return (await response.json()).access_token;
}

/** Runs a command beside the cluster. The provider answers meanwhile. */
function run(line, input) {
  return new Promise((resolve) => {
    const end = (error, stdout, stderr) => resolve({ error, stdout, stderr });
    execFile(process.env.BAILIWICK, line.split(" "), { cwd: folder }, end).stdin.end(input);
  });
}

async function ask(token) {
  const headers = { authorization: `Bearer ${token}`, "x-request-timeout-ms": "20000" };
  const response = await fetch(`${cluster.edge}/v1/me/consent`, { headers });
  return `${response.status} ${await response.text()}`;
}

test("a provider that is down or lies about its address is named", async () => {
  const token = await logIn("RS256");
  answer = refuse;
  assert.match(await ask(token), /^503 .*does not answer/);
  await logIn("RS256", "https://other.example.org");
  assert.match(await ask(token), /^503 .*calls itself `https:..other.example.org`/);
});

test("each new key works with its first token, and ends the key before", async () => {
  let before;
  for (const alg of Object.keys(KEY_TYPES)) {
    const token = await logIn(alg);
    assert.match(await ask(token), /^200 /, alg);
    if (before) assert.match(await ask(before), /^401 .*not in the key set/, alg);
    before = token;
  }
});

test("a buyer who logs in gets a list from the orders that were imported", async () => {
  // The provider's token has the client's name as its `sub`. Half of the others buy tea too.
  const rows = ["customer,product,consent", "shop,tea-0,granted", "shop,tea-1,granted"];
  for (let buyer = 0; buyer < 120; buyer++) {
    for (const step of [0, 1, 2, 4]) {
      rows.push(`c${buyer},${buyer < 60 ? "tea" : "bike"}-${(buyer + step) % 10},granted`);
    }
  }
  const imported = await run("import events - --kind purchase --home DE --age 18+ --add-items", rows.join("\n"));
  assert.match(imported.stdout, /482 linked.*bailiwick learn/s, imported.stderr);
  const foreign = await run(`learn status --router ${issuer}`);
  assert.match(foreign.stderr, /--token-file/, "dev's token goes to no other router");
  assert.ifError((await run("learn")).error);

  const headers = { authorization: `Bearer ${await logIn("ES256")}`, "x-request-timeout-ms": "20000" };
  const answer = await fetch(`${cluster.edge}/v1/recommendations`, { method: "POST", headers, body: '{"limit": 1}' });
  const [first] = (await answer.json()).items;
  assert.match(`${first.item} from ${first.why[0].from}`, /^tea-[2-9] from tea-[01]$/);
});

test("the last keys bridge an outage, and an empty set revokes them", async () => {
  const unknown = await logIn("ES256");
  const token = await logIn("RS256");
  const provider = answer;
  // A token without the scope is refused by the router alone, which shows that it knows the key.
  const headers = { authorization: `Bearer ${token}` };
  const askRouter = async () => (await fetch(`${cluster.edge}/v1/cluster`, { headers })).status;
  assert.equal(await askRouter(), 403);
  answer = refuse;
  assert.match(await ask(unknown), /^401 /);
  assert.equal(await askRouter(), 403);
  answer = (request, response) => (request.url === "/jwks" ? response.end('{"keys": []}') : provider(request, response));
  assert.match(await ask(unknown), /^401 /);
  assert.equal(await askRouter(), 401);
});
