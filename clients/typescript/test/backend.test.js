import assert from "node:assert/strict";
import { test } from "node:test";

import { BackendClient } from "../dist/index.js";
import { EU, fail, FakeCluster } from "./cluster.js";

const createEntry = (user, item = "tent") => ({ user, home: "DE", request: { events: [{ item, kind: "view" }] } });
const createEntries = (length, item) => Array.from({ length }, (_, at) => createEntry(`user-${at}`, item));
const listSizes = (cluster) => cluster.calls.map(({ body }) => body.requests.length);

/** Returns the answer to a batch whose entries fail with these kinds. Those without a kind are stored. */
const answerWith = (kinds) => Response.json({ answers: kinds.map((kind) => (kind ? { error: { kind, message: kind } } : {})) });

function record(cluster, entries) {
  const backend = new BackendClient({ edges: [EU], key: "bwk_eu_secret", fetch: cluster.fetch });
  return cluster.settle(backend.recordEventsMany(entries));
}

for (const [limit, entries, sizes] of [
  ["nothing", [], []],
  ["count", createEntries(2001), [1000, 1000, 1]],
  ["bytes", createEntries(5, "ä".repeat(200_000)), [2, 2, 1]],
]) {
  test(`many users' events keep their order when split by ${limit}`, async (t) => {
    const cluster = new FakeCluster(t);
    const answers = await record(cluster, entries.values());
    assert.deepEqual(listSizes(cluster), sizes);
    assert.deepEqual(cluster.calls.flatMap(({ body }) => body.requests), entries);
    assert.deepEqual(answers, entries.map(({ user }) => ({ revision: `of ${user}` })));
  });
}

for (const kind of ["overloaded", "unavailable", "uncertain"]) {
  test(`an entry that is ${kind} goes again with the later ones of its user`, async (t) => {
    const cluster = new FakeCluster(t);
    cluster.script = [answerWith([null, kind, "refused", null, null])];
    const entries = ["ann", "ann", "bob", "ann", "cem"].map((user) => createEntry(user));
    const answers = await record(cluster, entries);
    assert.deepEqual(listSizes(cluster), [5, 2]);
    assert.deepEqual(cluster.calls[1].body.requests, [entries[1], entries[3]]);
    assert.deepEqual(answers.map(({ error }) => error?.kind ?? null), [null, null, "refused", null, null]);
  });
}

test("no batch overtakes an entry that keeps failing", async (t) => {
  const cluster = new FakeCluster(t);
  cluster.script = [1000, 1, 1, 1].map((length) => answerWith(["uncertain", ...Array(length - 1).fill(null)]));
  await assert.rejects(record(cluster, createEntries(1001)), { kind: "uncertain" });
  assert.deepEqual(listSizes(cluster), [1000, 1, 1, 1]);
});

test("entries keep their event ids for a retry and for the next call", async (t) => {
  const cluster = new FakeCluster(t);
  cluster.script = [new TypeError("reset")];
  const entries = createEntries(2);
  await record(cluster, entries);
  await record(cluster, entries);
  const [first, ...others] = cluster.calls.map(({ body }) => body.requests);
  assert.deepEqual(others, [first, first]);
  assert.equal(new Set(first.map(({ request }) => request.events[0].id)).size, 2);
});

test("entries over the rate limit go in halves", async (t) => {
  const cluster = new FakeCluster(t);
  cluster.script = [fail(400, "invalid", { field: "requests" })];
  assert.equal((await record(cluster, createEntries(5))).length, 5);
  assert.deepEqual(listSizes(cluster), [5, 2, 3]);
});

test("an entry that is too large gets its own answer, but a slow body fails the call", async (t) => {
  const cluster = new FakeCluster(t);
  cluster.script = [fail(413, "invalid"), undefined, fail(408, "invalid")];
  const answers = await record(cluster, [createEntry("ann", "a".repeat(1_100_000)), createEntry("bob")]);
  assert.deepEqual(answers.map(({ error }) => error?.kind), ["invalid", undefined]);
  await assert.rejects(record(cluster, createEntries(1)), { kind: "invalid" });
});

test("a backend needs a key", () => {
  assert.throws(() => new BackendClient({ edges: [EU] }), /key is missing/);
});
