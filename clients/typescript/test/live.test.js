// The backend's client against the cluster that $BAILIWICK starts.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { createFolder, startCluster } from "../../../tests/browser/cluster.js";
import { BackendClient, Bailiwick } from "../dist/index.js";

const PROGRAM = process.env.BAILIWICK;

const createEntry = (user, events, home = "DE") => ({ user, home, age_band: "18+", request: { events } });
const createView = (id) => ({ id, item: "tent", kind: "view", at: new Date().toISOString() });

test("a cluster takes many users' events", { skip: !PROGRAM && "BAILIWICK names no program" }, async (t) => {
  const cwd = createFolder();
  const cluster = await startCluster(cwd, "--data", "none");
  t.after(cluster.stop);
  const words = ["key", "create", "queue", "--scope", "events person"];
  const key = execFileSync(PROGRAM, words, { cwd, encoding: "utf8", stdio: "pipe" }).trim().split("\n").at(-1);
  const options = { edges: [cluster.edge], key };
  const backend = new BackendClient(options);

  await t.test("entries that are sent twice count once", async () => {
    const anna = new Bailiwick({ ...options, user: { id: "anna", home: "DE", ageBand: "18+" } });
    await anna.setConsent({ consent: "granted" });
    const entries = Array.from({ length: 1200 }, (_, at) => createEntry(at % 100 ? `user-${at}` : "anna", [createView()]));
    const first = await backend.recordEventsMany(entries);
    assert.deepEqual([first.length, first.filter(({ error }) => error)], [1200, []]);

    // A busy node buffers events, and finds the duplicates among them only later.
    const isStored = ({ stored }) => stored !== "buffer@eu";
    const second = await backend.recordEventsMany(entries);
    const repeats = second.filter((answer, at) => isStored(answer) && isStored(first[at]));
    assert.deepEqual(new Set(repeats.map(({ duplicates }) => duplicates)), new Set([1]));
    assert.match(second[1100].stored, /^(linked|buffer)@eu$/);
  });

  await t.test("each bad entry gets its own answer", async () => {
    const answers = await backend.recordEventsMany([
      createEntry("kai", [createView(), { item: "tent", kind: "stare" }]),
      createEntry("lou", [createView()], "US-CA"),
      createEntry("max", [{ ...createView(), item: "a".repeat(1_100_000) }]),
      createEntry("ned", ["no event", null]),
      { user: "ole", home: "DE" },
      createEntry("half an emoji \ud83d", [createView()]),
      createEntry("pia", [createView()]),
    ]);
    const kinds = answers.map(({ error }) => error?.kind);
    assert.deepEqual(kinds, [undefined, "refused", "invalid", "invalid", "invalid", "invalid", undefined]);
    assert.equal(answers[0].errors[0].field, "events[1].kind");
  });
});
