import assert from "node:assert/strict";
import { test } from "node:test";

import { fail, FakeCluster } from "./cluster.js";

const VIEW = { item: "tent", kind: "view" };
const listSent = (cluster) => cluster.listCalls("/v1/events").flatMap(({ body }) => body.events);

test("events go out by themselves, in batches that outlive a page", async (t) => {
  const cluster = new FakeCluster(t);
  cluster.connect().track(...Array(150).fill(VIEW));
  assert.equal(cluster.calls.length, 0);
  await cluster.settle(new Promise((resolve) => setTimeout(resolve, 2000)));
  assert.deepEqual(
    cluster.calls.map(({ body, keepalive }) => keepalive && body.events.length),
    [100, 50],
  );
  assert.equal(new Set(listSent(cluster).map(({ id }) => id)).size, 150);
});

test("refused events are reported, and never sent again", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  const errors = [{ field: "events[0].item", error: "unknown" }];
  cluster.script = [Response.json({ errors, stored: "none" }), fail(400, "invalid")];
  for (const event of [VIEW, VIEW]) {
    client.track(event);
    await client.flush();
  }
  await client.flush();
  assert.deepEqual([cluster.calls.length, cluster.errors.length], [2, 2]);
});

test("the page of a captive portal confirms no event", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  cluster.script = [new Response("<h1>Log in to the hotel's network</h1>")];
  client.track(VIEW);
  await assert.rejects(client.flush());
  await client.flush();
  assert.equal(cluster.calls.length, 2);
});

test("two tabs and a reload send each event with one id and its own time", async (t) => {
  const cluster = new FakeCluster(t);
  const openTab = () => cluster.connect({ storageConsent: true });
  const at = new Date().toISOString();
  openTab().track(VIEW);
  openTab().track({ ...VIEW, item: "stove" });
  t.mock.timers.setTime(Date.now() + 500);
  await Promise.all([openTab().flush(), openTab().flush()]);
  const sent = listSent(cluster);
  assert.equal(new Set(sent.map(({ id }) => id)).size, 2);
  assert.ok(sent.every((event) => event.at === at));
  await openTab().flush();
  assert.equal(listSent(cluster).length, sent.length);
});

test("a full outbox loses impressions first", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  client.track({ item: "tent", kind: "purchase" });
  client.track(...Array(1000).fill({ item: "tent", kind: "impression" }));
  await client.flush();
  assert.deepEqual([listSent(cluster).length, listSent(cluster)[0].kind], [1000, "purchase"]);
});

test("events from before a consent arrive before it", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  client.track(VIEW);
  await client.setConsent({ consent: "granted" });
  assert.deepEqual(
    cluster.calls.map(({ path }) => path),
    ["/v1/events", "/v1/me/consent"],
  );
});

test("a refusal does not wait for events, and a permission beside it does", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  const refusals = { sensitive: "no", purposes: { advertising: "off" } };
  const both = { consent: "granted", sensitive: "no", purposes: { advertising: "off", notification: "on" } };
  client.track(VIEW);
  await client.setConsent(refusals);
  await client.setConsent(both);
  assert.deepEqual(
    cluster.calls.map(({ path, body }) => (path === "/v1/events" ? "events" : body)),
    [refusals, refusals, "events", both],
  );
});

test("a guest sends only reactions, and keeps blocks as exclude", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect({ token: undefined });
  client.track(VIEW, { ...VIEW, log_id: "list" }, { item: "stove", kind: "block" }, { item: "mat", kind: "dislike" });
  client.track({ item: "mat", kind: "unblock" });
  await client.flush();
  await client.recommend({ exclude: ["rope"] });
  assert.deepEqual(
    listSent(cluster).map(({ log_id }) => log_id),
    ["list"],
  );
  assert.deepEqual(cluster.calls[1].body.exclude, ["stove", "rope"]);
});

test("a user's block goes as exclude only until home has it", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  client.track({ item: "stove", kind: "block" });
  await client.recommend();
  await client.flush();
  await client.recommend();
  assert.deepEqual(
    cluster.listCalls("/v1/recommendations").map(({ body }) => body.exclude),
    [["stove"], []],
  );
});

test("an unblock replaces a block that still waits", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  for (const kind of ["view", "block", "unblock"]) client.track({ item: "tent", kind });
  await client.flush();
  assert.deepEqual(
    listSent(cluster).map(({ kind }) => kind),
    ["view", "unblock"],
  );
});

test("a history on the device goes only as the session, and stops with the switch", async (t) => {
  const cluster = new FakeCluster(t);
  const options = { history: "device", storageConsent: true };
  cluster.connect(options).track(VIEW, { item: "mat", kind: "impression" }, { item: "rope", kind: "purchase" }, VIEW);
  const client = cluster.connect(options);
  await client.flush();
  await client.recommend();
  await client.setConsent({ toggle: "off" });
  client.track(VIEW);
  await client.recommend();
  assert.deepEqual(
    cluster.listCalls("/v1/recommendations").map(({ body }) => body.session),
    [["rope", "tent"], []],
  );
  assert.deepEqual(listSent(cluster), []);
});

test("a guest's purchase is reported as dropped, but a block is not", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect({ token: undefined });
  client.track({ item: "tent", kind: "purchase", log_id: "list" }, { item: "mat", kind: "block" });
  await client.flush();
  assert.deepEqual([cluster.calls.length, cluster.errors.length], [0, 1]);
  assert.match(cluster.errors[0].message, /purchase of tent is dropped: it needs a token/);
});

test("a full outbox and a failing delivery are each reported once", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  cluster.goOffline();
  client.track(...Array(1002).fill(VIEW));
  for (let tries = 0; tries < 2; tries++) await assert.rejects(cluster.settle(client.flush()));
  assert.deepEqual(
    cluster.errors.map(({ kind }) => kind),
    ["overloaded", "uncertain"],
  );
});

test("events arrive when other scripts have used up the quota of keepalive", async (t) => {
  const cluster = new FakeCluster(t);
  const fetch = (url, init) => (init.keepalive ? Promise.reject(new TypeError("quota")) : cluster.fetch(url, init));
  const client = cluster.connect({ fetch });
  client.track(VIEW);
  await cluster.settle(client.flush());
  assert.deepEqual([listSent(cluster).length, cluster.errors], [1, []]);
});

test("an oversized event travels alone", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  client.track(VIEW, { ...VIEW, item: "ü".repeat(20_000) }, VIEW, VIEW);
  await client.flush();
  assert.deepEqual(
    cluster.calls.map(({ body }) => body.events.length),
    [1, 1, 2],
  );
});

test("a purchase keeps its price, quantity and currency", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  client.track({ item: "tent", kind: "purchase", price: 129.5, quantity: 2, currency: "EUR" });
  await client.flush();
  const [{ price, quantity, currency }] = listSent(cluster);
  assert.deepEqual([price, quantity, currency], [129.5, 2, "EUR"]);
});

test("a withdrawal and an erasure outlive a page", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  await client.setConsent({ consent: "withdrawn" });
  await client.erase();
  for (const path of ["/v1/me/consent", "/v1/me"]) assert.equal(cluster.listCalls(path).at(-1).keepalive, true);
});
