// Routers that die and come back, as servers on loopback.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";

import { Bailiwick } from "../dist/index.js";
import { createToken } from "./cluster.js";

const KEY = "bwk_eu_secret";
const GRANT = { consent: "granted" };

/** Two routers in `eu`, and one in `us`. Each lists its own domain first. */
class MockCluster {
  listed = ["eu-1", "eu-2", "us-1"];
  down = [];
  home = "eu-1";
  urls = {};
  served = [];
  locations = [];
  hasGeoIp = false;
  skippedMs = 0;
  #servers = {};
  #faults = {};
  /** Clients of one key share their edges only with the same `fetch`, so each test starts anew. */
  #fetch = (url, init) => fetch(url, init);

  static async create(t) {
    const cluster = new MockCluster();
    const now = Date.now;
    t.mock.method(Date, "now", () => now() + cluster.skippedMs);
    for (const name of cluster.listed) await cluster.start(name);
    t.after(() => Object.keys(cluster.urls).forEach((name) => cluster.fail(name)));
    return cluster;
  }

  async start(name) {
    delete this.#faults[name];
    const server = (this.#servers[name] ??= createServer((request, response) => this.#answer(name, request, response)));
    if (server.listening) return;
    await once(server.listen(Number(this.urls[name]?.split(":")[2] ?? 0), "127.0.0.1"), "listening");
    this.urls[name] = `http://127.0.0.1:${server.address().port}`;
  }

  fail(name, fault = "killed") {
    this.#faults[name] = fault;
    if (fault === "killed") this.#servers[name].close().closeAllConnections();
  }

  connect(names, { key, home } = {}) {
    const token = key ? undefined : async () => ({ token: createToken("anna"), home_edge: this.urls[home] });
    const edges = names.map((name) => this.urls[name]);
    return new Bailiwick({ edges, key, token, user: { id: "anna" }, fetch: this.#fetch });
  }

  #answer(name, { url, headers }, response) {
    const Location = this.urls[this.home] + url;
    const send = (status, body) =>
      response.writeHead(status, { "Content-Type": "application/json", Location }).end(JSON.stringify(body));
    if (this.#faults[name] === "silent") return;
    const location = { location: name, visit_location: `${name}.signed`, is_location_known: this.hasGeoIp };
    if (url === "/v1/edges") return send(200, { edges: this.#listEdges(name), ...location });
    if (!headers.authorization) return send(401, { home_edge: this.urls[name] });
    if (this.#faults[name] === "isolated") return send(503, { error: { kind: "unavailable", message: "no node" } });
    if (typeof this.#faults[name] === "number") return response.writeHead(this.#faults[name]).end("<h1>The proxy failed</h1>");
    this.served.push(name);
    this.locations.push(headers["x-visit-location"]);
    send(url === "/v1/recommendations" || name.startsWith("eu") ? 200 : 307, { items: [], errors: [] });
  }

  #listEdges(source) {
    const rank = (name) => (this.down.includes(name) ? 2 : Number(name.slice(0, 2) !== source.slice(0, 2)));
    const toEdge = (name) => ({ domain: name.slice(0, 2), url: this.urls[name], is_down: this.down.includes(name) });
    return this.listed.toSorted((a, b) => rank(a) - rank(b)).map(toEdge);
  }
}

for (const fault of ["killed", "silent", "isolated", 500, 521]) {
  test(`the other router stands in for one that is ${fault}, until that is back`, async (t) => {
    const cluster = await MockCluster.create(t);
    const client = cluster.connect(["eu-1"], { home: "eu-1" });
    await client.recommend();
    cluster.fail("eu-1", fault);
    const startedMs = Date.now();
    client.track({ item: "tent", kind: "view" });
    await client.setConsent(GRANT);
    await client.recommend();
    assert.ok(Date.now() - startedMs < 5000);
    await cluster.start("eu-1");
    cluster.skippedMs += 31_000;
    await client.setConsent(GRANT);
    assert.deepEqual(cluster.served, ["eu-1", "eu-2", "eu-2", "eu-2", "eu-1"]);
  });
}

test("a backend's clients share their domain's routers, and the key goes to no other", async (t) => {
  const cluster = await MockCluster.create(t);
  await cluster.connect(["eu-1"], { key: KEY }).recommend();
  cluster.fail("eu-1");
  await cluster.connect(["eu-1"], { key: KEY }).setConsent(GRANT);
  cluster.fail("eu-2");
  await assert.rejects(cluster.connect(["eu-1", "us-1"], { key: KEY }).recommend(), { kind: "uncertain" });
  assert.deepEqual(cluster.served, ["eu-1", "eu-2"]);
});

test("a write that fails during an election sends no list abroad", async (t) => {
  const cluster = await MockCluster.create(t);
  const client = cluster.connect(["eu-1"], { home: "eu-1" });
  await client.recommend();
  cluster.fail("eu-1");
  cluster.fail("eu-2", "isolated");
  await assert.rejects(client.setConsent(GRANT));
  await cluster.start("eu-2");
  await client.recommend();
  assert.deepEqual(cluster.served, ["eu-1", "eu-2"]);
});

test("a redirect to a dead router ends at its neighbor", async (t) => {
  const cluster = await MockCluster.create(t);
  cluster.fail("eu-1");
  await cluster.connect(["us-1"]).setConsent(GRANT);
  assert.deepEqual(cluster.served, ["us-1", "eu-2"]);
});

test("a router that is listed as down is not asked", async (t) => {
  const cluster = await MockCluster.create(t);
  cluster.down = ["eu-1"];
  await cluster.connect(["eu-1"], { key: KEY }).recommend();
  assert.deepEqual(cluster.served, ["eu-2"]);
});

for (const listed of [["us-1"], ["eu-1", "us-1"]]) {
  test(`configured addresses go before another domain, if the list has only ${listed}`, async (t) => {
    const cluster = await MockCluster.create(t);
    cluster.listed = listed;
    const client = cluster.connect(["eu-1", "eu-2"], { home: "eu-1" });
    await client.recommend();
    cluster.fail("eu-1");
    await client.setConsent(GRANT);
    await client.recommend();
    assert.deepEqual(cluster.served, ["eu-1", "eu-2", "eu-2"]);
  });
}

for (const home of [undefined, "eu-1"]) {
  test(`a router that is newer than the list is found after a ${home ? "failure" : "redirect"}`, async (t) => {
    const cluster = await MockCluster.create(t);
    cluster.listed = ["eu-1", "us-1"];
    const client = cluster.connect(["us-1"], { home });
    await client.recommend();
    cluster.fail("eu-1");
    Object.assign(cluster, { listed: ["eu-2", "us-1"], home: "eu-2" });
    await client.setConsent(GRANT);
    assert.equal(cluster.served.at(-1), "eu-2");
  });
}

test("a visit keeps the location of its first router", async (t) => {
  const cluster = await MockCluster.create(t);
  const client = cluster.connect(["eu-1", "us-1"]);
  await client.recommend();
  for (const name of ["eu-1", "eu-2"]) {
    cluster.fail(name);
    cluster.skippedMs += 601_000;
    await client.recommend();
  }
  assert.deepEqual(cluster.served, ["eu-1", "eu-2", "us-1"]);
  assert.deepEqual(cluster.locations, Array(3).fill("eu-1.signed"));
});

for (const [hasGeoIp, expected] of [[false, "eu"], [true, "us-1.signed"]]) {
  test(`a fallback ${hasGeoIp ? "with GeoIP locates" : "without GeoIP does not locate"} a visit`, async (t) => {
    const cluster = await MockCluster.create(t);
    cluster.hasGeoIp = hasGeoIp;
    cluster.fail("eu-1");
    cluster.fail("eu-2");
    await cluster.connect(["eu-1", "us-1"]).recommend();
    assert.deepEqual(cluster.locations, [expected]);
  });
}

test("a shared name that leads to another region during an outage does not move the visit", async (t) => {
  const cluster = await MockCluster.create(t);
  let nearest = "eu-1";
  const resolve = (url, init) => fetch(url.replace("http://shared.test", cluster.urls[nearest]), init);
  const client = new Bailiwick({ edges: ["http://shared.test"], token: async () => createToken("anna"), fetch: resolve });
  await client.recommend();
  nearest = "us-1";
  for (const down of [["eu-1", "eu-2"], []]) {
    cluster.down = down;
    cluster.skippedMs += 601_000;
    await client.recommend();
  }
  assert.deepEqual(cluster.locations, ["eu-1.signed", "eu-1.signed", "us-1.signed"]);
});
