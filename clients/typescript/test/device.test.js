import assert from "node:assert/strict";
import { test } from "node:test";

import { DAY_MS, fail, FakeCluster } from "./cluster.js";

const VIEW = { item: "tent", kind: "view" };

/** Returns a client that has a list and a waiting event. */
async function browse(cluster, options = { storageConsent: true }) {
  const client = cluster.connect(options);
  await client.recommend();
  client.track(VIEW);
  return client;
}

test("a list stands in after a reload, without blocked items, until its end of life", async (t) => {
  const cluster = new FakeCluster(t);
  (await browse(cluster)).track({ item: "stove", kind: "block" });
  cluster.goOffline();
  const client = cluster.connect({ storageConsent: true, token: () => Promise.reject(new TypeError("offline")) });
  const { is_kept, items } = await cluster.settle(client.recommend());
  assert.deepEqual([is_kept, items], [true, [{ item: "tent" }]]);
  await assert.rejects(cluster.settle(client.recommend({ row: "new" })));
  t.mock.timers.tick(DAY_MS);
  await assert.rejects(cluster.settle(client.recommend()));
  assert.doesNotMatch(String(cluster.storage), /list:/);
});

test("a list stands in for a slow answer, but not for a refusal", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect();
  await client.recommend();
  cluster.script = [fail(403, "refused"), new Promise(() => {})];
  await assert.rejects(client.recommend(), { kind: "refused" });
  assert.ok((await cluster.settle(client.recommend())).is_kept);
});

test("the device is untouched until the consent comes", async (t) => {
  const cluster = new FakeCluster(t);
  const uses = ["getItem", "setItem", "removeItem"].map((name) => t.mock.method(cluster.storage, name));
  const client = await browse(cluster, {});
  assert.deepEqual(
    uses.map(({ mock }) => mock.callCount()),
    [0, 0, 0],
  );
  client.setStorageConsent(true);
  assert.match(String(cluster.storage), /list:.*event:/);
});

const CLEARINGS = {
  "no consent to storage": (client) => client.setStorageConsent(false),
  "a withdrawal": (client) => client.setConsent({ consent: "withdrawn" }),
  "the switch": (client) => client.setConsent({ toggle: "off" }),
  "an erasure": (client) => client.erase(),
  "another user": (_, cluster) => cluster.connect({ user: { id: "bob" }, storageConsent: true }),
  "a guest": (_, cluster) => cluster.connect({ token: undefined, storageConsent: false }),
};
for (const [cause, clear] of Object.entries(CLEARINGS)) {
  test(`${cause} clears the device for all tabs, even offline`, async (t) => {
    const cluster = new FakeCluster(t);
    const tabs = [await browse(cluster), await browse(cluster)];
    cluster.goOffline();
    await cluster.settle(Promise.allSettled([clear(tabs[0], cluster)]));
    assert.doesNotMatch(String(cluster.storage), /tent/);
    for (const tab of tabs) await assert.rejects(cluster.settle(tab.recommend()));
  });
}

test("a tab stops storing once another has lost the consent", async (t) => {
  const cluster = new FakeCluster(t);
  const tab = await browse(cluster);
  cluster.connect({ storageConsent: false });
  await tab.recommend();
  tab.track(VIEW);
  assert.equal(cluster.storage.length, 0);
});

test("a switch on another device clears the lists", async (t) => {
  const cluster = new FakeCluster(t);
  const client = await browse(cluster);
  cluster.codes = ["USER_OFF"];
  await client.recommend({ row: "new" });
  cluster.goOffline();
  await assert.rejects(cluster.settle(client.recommend()));
});

test("the switch of a purpose is set and read, and opts out of nothing else", async (t) => {
  const cluster = new FakeCluster(t);
  const client = await browse(cluster);
  const purposes = { advertising: "off" };
  await client.setConsent({ purposes });
  assert.deepEqual(cluster.listCalls("/v1/me/consent")[0].body, { purposes });
  await client.flush();
  assert.equal(cluster.listCalls("/v1/events").length, 1);
  cluster.script = [Response.json({ purposes })];
  assert.deepEqual((await client.api.GET("/v1/me/consent")).data.purposes, purposes);
  cluster.codes = ["USER_OFF"];
  await client.recommend({ purpose: "advertising" });
  assert.equal(client.isOptedOut, false);
});

test("the switch of a purpose ends its kept lists, from another device or offline", async (t) => {
  const cluster = new FakeCluster(t);
  const client = await browse(cluster);
  for (const purpose of ["advertising", "notification"]) await client.recommend({ purpose });
  cluster.codes = ["USER_OFF"];
  await client.recommend({ purpose: "advertising", row: "new" });
  cluster.goOffline();
  await assert.rejects(cluster.settle(client.recommend({ purpose: "advertising" })));
  assert.ok((await cluster.settle(client.recommend({ purpose: "notification" }))).is_kept);
  await assert.rejects(cluster.settle(client.setConsent({ purposes: { notification: "off" } })));
  await assert.rejects(cluster.settle(client.recommend({ purpose: "notification" })));
});

test("a list that was asked for before the switch is not kept", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect({ storageConsent: true });
  cluster.script = [new Promise((resolve) => setTimeout(resolve, 1000))];
  const late = client.recommend();
  await new Promise(setImmediate);
  await client.setConsent({ toggle: "off" });
  await cluster.settle(late);
  assert.doesNotMatch(String(cluster.storage), /tent|of list/);
});

test("a full or damaged storage loses no event, and other keys stay", async (t) => {
  const cluster = new FakeCluster(t);
  const client = cluster.connect({ storageConsent: true });
  for (const key of ["bailiwick:event:1", "bailiwick:list:2", "bailiwick:blocks", "cart"])
    cluster.storage.setItem(key, "{");
  cluster.storage.setItem = () => assert.fail("the quota is used up");
  client.track(VIEW);
  await client.recommend();
  await client.flush();
  assert.equal(cluster.listCalls("/v1/events")[0].body.events.length, 1);
  client.setStorageConsent(false);
  assert.deepEqual([...cluster.storage.entries.keys()], ["cart"]);
});

test("a withdrawal that has failed goes out again before any event or list", async (t) => {
  const cluster = new FakeCluster(t);
  for (const goOn of [(client) => client.recommend(), (client) => client.flush()]) {
    const client = await browse(cluster, {});
    cluster.goOffline();
    await assert.rejects(cluster.settle(client.setConsent({ consent: "withdrawn", sensitive: "yes" })));
    client.track(VIEW);
    await assert.rejects(cluster.settle(goOn(client)));
    cluster.down.clear();
    cluster.calls.length = 0;
    await cluster.settle(goOn(client));
    await cluster.settle(client.close());
    const posts = cluster.calls.filter(({ body }) => body);
    assert.deepEqual(posts[0].body, { consent: "withdrawn", purposes: {} });
    assert.equal(cluster.listCalls("/v1/events").length, 1);
  }
});
