import { BailiwickError, hasKind, isTransient } from "./error.js";
import { createId } from "./outbox.js";
import { chooseWaitMs, Transport, TRIES } from "./transport.js";
import type { ClientOptions, NewEvent, Schemas } from "./types.js";

const BATCH_ENTRIES_MAX = 1000;
/** A body may have 1 MiB. The rest is for the JSON around the entries. */
const BATCH_BYTES_MAX = 1_000_000;
/** Half of a surrogate pair as `JSON.stringify` escapes it, for example from a text that was cut within an emoji. */
const LONE_SURROGATE = /[^\\](\\\\)*\\ud[89a-f]/;

type EventsAnswer = Schemas["RecordEventsResponse"];

/** The events of one user. The client gives an event without an `id` one, in place. */
export type EventsEntry = Omit<Schemas["EventsBatchEntry"], "request"> & {
  request: Omit<Schemas["RecordEventsRequest"], "events"> & { events: NewEvent[] };
};

export interface BackendOptions extends Pick<ClientOptions, "edges" | "fetch"> {
  /** An API key. It must never reach a browser. */
  key: string;
}

/** The calls of a backend about many users at once. They are apart from `Bailiwick`, which every page loads. */
export class BackendClient {
  readonly #transport: Transport;

  constructor({ edges, key, fetch }: BackendOptions) {
    if (!key) throw new TypeError("key is missing, a backend needs an API key");
    this.#transport = new Transport({ edges, key, fetch });
  }

  /**
   * Records the events of any number of users, and returns one answer for each entry, in their order.
   *
   * Every answer is final: sending an entry with `error` again does not help. An entry that may succeed later is retried
   * before the next batch goes out, so each user's entries keep their order. If it still fails, the call rejects with its
   * error. Then send the same objects again.
   */
  async recordEventsMany(entries: Iterable<EventsEntry>): Promise<EventsAnswer[]> {
    const all = [...entries];
    for (const entry of all) addEventIds(entry);

    const answers = [];
    for (const batch of splitIntoBatches(all)) answers.push(...(await this.#deliverBatch(batch)));
    return answers;
  }

  /** Returns a final answer for each entry, or throws the failure of one that has none. */
  async #deliverBatch(batch: EventsEntry[]): Promise<EventsAnswer[]> {
    const answers: EventsAnswer[] = [];
    let pending = batch.map((entry, index) => ({ entry, index }));
    for (let tries = 1; ; tries++) {
      const sent = await this.#sendOrHalve(pending.map(({ entry }) => entry));
      const failedUsers = new Set<EventsEntry["user"]>();
      const repeats = [];
      let failure: BailiwickError | undefined;
      for (const [at, { entry, index }] of pending.entries()) {
        const answer = sent[at];
        if (!answer) throw new BailiwickError({ kind: "broken", message: "the edge left an entry without an answer" });
        answers[index] = answer;
        const error = answer.error && new BailiwickError(answer.error);
        if (isTransient(error)) {
          // One unknown outcome makes that of the whole call unknown.
          if (failure?.kind !== "uncertain") failure = error;
          failedUsers.add(entry.user);
        }
        // The user's later entries go again too, since an undo must arrive after its event.
        if (failedUsers.has(entry.user)) repeats.push({ entry, index });
      }

      if (!failure) return answers;
      if (tries === TRIES) throw failure;
      const waitMs = chooseWaitMs(failure, tries);
      await new Promise((resolve) => setTimeout(resolve, waitMs));
      pending = repeats;
    }
  }

  /** Sends a batch in halves if the cluster finds it too large. Only the cluster knows the key's rate limit. */
  async #sendOrHalve(requests: EventsEntry[]): Promise<EventsAnswer[]> {
    try {
      type Batch = Schemas["RecordEventsBatchResponse"];
      return (await this.#transport.call<Batch>("POST", "/v1/events/batch", { requests })).answers;
    } catch (error) {
      if (!hasKind(error, "invalid")) throw error;
      // An entry that spoils any request must not stop the others. Halving isolates it.
      const isSpoiled = !requests.every(canBeSent);
      if (isSpoiled && requests.length === 1) return [refuseEntry(error.message)];
      if (!isSpoiled && (requests.length === 1 || error.field !== "requests")) throw error;

      const half = Math.floor(requests.length / 2);
      const first = await this.#sendOrHalve(requests.slice(0, half));
      return first.concat(await this.#sendOrHalve(requests.slice(half)));
    }
  }
}

/** An entry from a queue can have any form. It stays as it is, so that the router names its fault. */
function addEventIds({ request }: Partial<EventsEntry>): void {
  if (!Array.isArray(request?.events)) return;
  for (const event of request.events) {
    if (event && typeof event === "object") event.id ||= createId();
  }
}

function* splitIntoBatches(entries: EventsEntry[]): Generator<EventsEntry[]> {
  let batch: EventsEntry[] = [];
  let batchBytes = 0;
  for (const entry of entries) {
    const bytes = countBytes(entry);
    if (batch.length === BATCH_ENTRIES_MAX || (batch.length && batchBytes + bytes > BATCH_BYTES_MAX)) {
      yield batch;
      batch = [];
      batchBytes = 0;
    }
    batch.push(entry);
    batchBytes += bytes;
  }
  if (batch.length) yield batch;
}

function canBeSent(entry: EventsEntry): boolean {
  return countBytes(entry) <= BATCH_BYTES_MAX && !LONE_SURROGATE.test(JSON.stringify(entry));
}

function countBytes(value: object): number {
  return new TextEncoder().encode(JSON.stringify(value)).length;
}

function refuseEntry(message: string): EventsAnswer {
  const error = { kind: "invalid", message, field: "request" };
  return { accepted: 0, duplicates: 0, past: 0, undone: 0, errors: [], stored: "", error };
}
