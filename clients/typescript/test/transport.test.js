import assert from "node:assert/strict";
import { test } from "node:test";

import { createToken, EU, fail, FakeCluster, redirect, US } from "./cluster.js";

const VIEW = { item: "tent", kind: "view" };
const listEdges = (cluster) => cluster.calls.map(({ edge }) => edge);
const listLocations = (cluster) => cluster.calls.map(({ headers }) => headers.get("X-Visit-Location"));

test("lists go to the nearest edge, and the user's data goes home", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  await client.recommend();
  client.track(VIEW);
  await client.flush();
  await client.api.PUT("/v1/me/interests", { body: { categories: ["Tents"] } });
  assert.deepEqual(listEdges(cluster), [US, EU, EU]);
  assert.deepEqual(cluster.calls[2].body, { categories: ["Tents"] });
});

test("lists fail over and come back, but events wait for home", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  cluster.down.add(US);
  await cluster.settle(client.recommend());
  cluster.down = new Set([EU]);
  client.track(VIEW);
  await assert.rejects(cluster.settle(client.flush()), { kind: "uncertain" });
  t.mock.timers.tick(30_000);
  await client.recommend();
  assert.deepEqual(listEdges(cluster), [EU, US]);
});

test("events go where the cluster has said, and never home by default", async (t) => {
  const cluster = new FakeCluster(t);
  cluster.eventEdge = US;
  const client = cluster.connect({ token: async () => ({ token: createToken("anna"), home_edge: EU }) });
  for (let round = 0; round < 2; round++) {
    client.track(VIEW);
    await client.flush();
    await client.recommend();
  }
  await client.setConsent({ consent: "granted" });
  assert.deepEqual(listEdges(cluster), [US, US, US, US, EU]);
  assert.deepEqual(listLocations(cluster), [...Array(4).fill("US-NY.signed"), null]);
});

test("an event that waits keeps its place when the user travels on", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect({ storageConsent: true });
  cluster.script = Array.from({ length: 4 }, () => fail(503, "unavailable"));
  client.track(VIEW);
  await assert.rejects(cluster.settle(client.flush()));

  Object.assign(cluster, { location: "IN", calls: [] });
  const later = cluster.connect({ storageConsent: true });
  await later.recommend();
  later.track(VIEW);
  await later.flush();
  assert.deepEqual(listLocations(cluster), ["IN.signed", "US-NY", "IN.signed"]);
  assert.deepEqual(Object.keys(cluster.calls[1].body.events[0]).sort(), ["at", "id", "item", "kind"]);
});

test("after a long pause, a request waits for the new location", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  await client.recommend();
  cluster.location = "IN";
  t.mock.timers.tick(3_600_000);
  await client.recommend();
  assert.deepEqual(listLocations(cluster), ["US-NY.signed", "IN.signed"]);
});

test("while the domain of a trip is down, home gets the block and not the rating", async (t) => {
  const cluster = new FakeCluster(t);
  cluster.eventEdge = US;
  const client = cluster.connect();
  await client.recommend();
  cluster.down.add(US);
  client.track(VIEW, { item: "stove", kind: "dislike" });
  await assert.rejects(cluster.settle(client.flush()));
  const sent = cluster.listCalls("/v1/events").map(({ edge, body }) => [edge, body.events.map(({ kind }) => kind)]);
  assert.deepEqual(sent, [[EU, ["block"]]]);
});

for (const status of [200, 401]) {
  test(`a redirect that ends in ${status} is sent again with the token`, async (t) => {
    const cluster = new FakeCluster(t);
    const client = cluster.connect();
    cluster.script = [redirect(status, { home_edge: EU })];
    client.track(VIEW);
    await client.flush();
    assert.deepEqual(listEdges(cluster), [US, EU]);
    assert.match(cluster.calls[1].headers.get("Authorization"), /^Bearer head/);
  });
}

test("a token never goes to an address that is no edge", async (t) => {
  const cluster = new FakeCluster(t);
  const stranger = { home_edge: "https://stranger.test" };
  const client = cluster.connect({ token: async () => ({ token: createToken("anna"), ...stranger }) });
  cluster.script = [redirect(401, stranger)];
  await cluster.settle(client.api.GET("/v1/me/consent"));
  assert.deepEqual(listEdges(cluster), [US, US]);
});

test("a token is shared, renewed before its end, and renewed once after a 401", async (t) => {
  const cluster = new FakeCluster(t);
  const token = t.mock.fn(async () => createToken("änne"));
  const client = cluster.connect({ token, user: { id: "änne" } });
  await Promise.all([client.recommend(), client.recommend()]);
  t.mock.timers.tick(880_000);
  await client.recommend();
  assert.equal(token.mock.callCount(), 2);
  cluster.script = [fail(401, "unauthenticated"), fail(401, "unauthenticated")];
  await assert.rejects(client.recommend(), { kind: "unauthenticated" });
  assert.equal(token.mock.callCount(), 3);
});

test("another user's token carries no events", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect({ token: async () => createToken("bob") });
  client.track(VIEW);
  await client.flush();
  assert.deepEqual([cluster.calls, cluster.errors[0].kind], [[], "refused"]);
});

test("a key names its user, and stays at the configured edge", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect({ token: undefined, key: "bwk_eu_secret", user: { id: "änne", home: "DE" } });
  await client.recommend();
  await client.mintToken();
  assert.deepEqual(listEdges(cluster), [EU, EU]);
  const [{ headers, redirect, body }] = cluster.calls;
  assert.deepEqual([headers.get("X-User"), headers.get("X-User-Home")], ["%C3%A4nne", "DE"]);
  assert.deepEqual([headers.has("X-User-Age-Band"), redirect, body.local_hour], [false, "manual", undefined]);
});

test("only a guest has a marked token", async (t) => {
  const cluster = new FakeCluster(t);
  for (const guest of [true, undefined]) {
    await cluster.connect({ token: undefined, key: "bwk_eu_secret", user: { id: "7f3a", home: "DE", guest } }).mintToken();
    assert.equal(cluster.calls.at(-1).body.guest, guest);
  }
});

test("a retry waits as long as it is told, and has the same events", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  cluster.script = [fail(429, "overloaded", { retry_after_ms: 700 }), fail(504, "uncertain"), new TypeError("reset")];
  client.track(VIEW);
  await cluster.settle(client.flush());
  const [first, second, , last] = cluster.calls;
  assert.ok(second.ms - first.ms >= 700);
  assert.deepEqual(last.body, first.body);
});

test("an erasure with an unknown outcome is not repeated", async (t) => {
  const cluster = new FakeCluster(t);
  cluster.script = [fail(503, "unavailable"), fail(504, "uncertain")];
  await assert.rejects(cluster.settle(cluster.connect().erase()), { kind: "uncertain" });
  assert.equal(cluster.calls.length, 2);
});

test("a backend passes the opt-out signal on", async (t) => {
  const cluster = new FakeCluster(t);
  await cluster.connect({ user: { id: "anna", gpc: true } }).recommend();
  assert.equal(cluster.listCalls("/v1/recommendations")[0].headers.get("Sec-GPC"), "1");
});

test("lists carry the last receipt and revision, until the revision is stale", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  await client.setConsent({ consent: "granted" });
  cluster.script = [fail(409, "stale")];
  await client.recommend();
  const sent = cluster.listCalls("/v1/recommendations").map(({ body }) => `${body.receipt}, ${body.revision}`);
  assert.deepEqual(sent, ["of consent, of consent", "of consent, undefined"]);
});

test("a shop that was read can be changed and written, and a refusal names its field", async (t) => {
  const cluster = new FakeCluster(t);
  const send = t.mock.method(cluster, "fetch");
  const client = cluster.connect();
  const changed = { name: "Velo", private_attributes: [] };
  cluster.script = [Response.json({ name: "Velo" }), Response.json(changed), fail(400, "invalid", { field: "name" })];
  const shop = await client.getShop("de&AT");
  assert.equal(new URL(send.mock.calls.at(-1).arguments[0]).search, "?language=de%26AT");
  assert.deepEqual(await client.putShop({ ...shop, private_attributes: [] }), changed);
  const [read, write] = cluster.listCalls("/v1/shop");
  assert.deepEqual([read.method, write.method, write.body], ["GET", "PUT", changed]);
  await assert.rejects(client.putShop({ name: "" }), { kind: "invalid", field: "name" });
});

test("no token goes from https to an edge without TLS, unless it is configured", async (t) => {
  const cluster = new FakeCluster(t);
  const plain = "http://us.test";
  cluster.edges = [
    { domain: "us", url: plain },
    { domain: "eu", url: EU },
  ];
  await cluster.connect().recommend();
  await cluster.connect({ edges: [EU, plain] }).recommend();
  assert.deepEqual(listEdges(cluster), [EU, plain]);
});
