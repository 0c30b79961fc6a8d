import type { DeviceStore } from "./device.js";
import { BailiwickError } from "./error.js";
import type { NewEvent } from "./types.js";

const BATCH_LENGTH_MAX = 100;
/** Browsers send at most 64 KiB for a page that closes. All its scripts share them. */
const BATCH_BYTES_MAX = 24_000;
const EVENTS_MAX = 1000;
const DELAY_MS = 1000;
const DELAY_MS_MAX = 60_000;
/** Each event has a key of its own, so two tabs never overwrite each other's. */
const PREFIX = "event:";

export type WaitingEvent = NewEvent & { id: string; at: string };
/** An event keeps the place where it was made, because the user may travel on before it is delivered. */
type StoredEvent = WaitingEvent & { place?: string };
type Delivery = (events: WaitingEvent[], place?: string) => Promise<void>;

/** The events that the cluster has not confirmed. Their ids never change, so a second delivery does not count. */
export class Outbox {
  readonly #store: DeviceStore;
  readonly #findPlace: () => string | undefined;
  readonly #deliver: Delivery;
  readonly #report: (error: Error) => void;
  /** The deliveries under way, by the ids of their events. */
  readonly #deliveries = new Map<string, Promise<void>>();
  #timer?: ReturnType<typeof setTimeout>;
  #failures = 0;
  #lastMs = 0;

  /** `deliver` rejects if the events shall be sent again. */
  constructor(
    store: DeviceStore,
    findPlace: () => string | undefined,
    deliver: Delivery,
    report: (error: Error) => void,
  ) {
    this.#store = store;
    this.#findPlace = findPlace;
    this.#deliver = deliver;
    this.#report = report;
  }

  add(events: NewEvent[]): void {
    // Calls get different times, which order a block and its unblock. The purchases of one call stay one order.
    this.#lastMs = Math.max(Date.now(), this.#lastMs + 1);
    for (const event of events) {
      const { id = createId(), at } = event;
      this.#write({ ...event, id, at: at ?? new Date(this.#lastMs).toISOString() });
    }
    // A full outbox loses impressions first, and among them the oldest.
    const rank = ({ kind }: WaitingEvent) => Number(kind !== "impression");
    const byWorth = this.#listEvents().sort((a, b) => rank(a) - rank(b));
    const lost = byWorth.slice(0, -EVENTS_MAX);
    this.#remove(lost);
    this.schedule();
    const message = `more than ${EVENTS_MAX} events wait for the cluster; dropped: ${lost.length}`;
    if (lost.length) this.#report(new BailiwickError({ kind: "overloaded", message }));
  }

  discard(isUnwanted: (event: WaitingEvent) => boolean): void {
    this.#remove(this.#listEvents().filter(isUnwanted));
  }

  /** Flushes after a second. Each failure doubles the delay. */
  schedule(): void {
    if (this.#timer !== undefined || !this.#listEvents().length) return;
    const delayMs = Math.min(DELAY_MS * 2 ** this.#failures, DELAY_MS_MAX);
    this.#timer = setTimeout(() => void this.flush().catch(() => undefined), delayMs);
    // Endless retries must not keep a Node.js program alive.
    if (this.#failures) (this.#timer as { unref?: () => void }).unref?.();
  }

  async flush(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    try {
      for (let batch; (batch = this.#takeBatch()).length;) await this.#send(batch);
      await Promise.all(this.#deliveries.values());
      this.#failures = 0;
    } catch (error) {
      this.#failures++;
      // The first events of a page come before its place is known.
      for (const event of this.#listEvents()) if (!event.place) this.#write(event);
      this.schedule();
      // Most flushes have no caller, and the page may close before one succeeds.
      if (this.#failures === 1) this.#report(error as Error);
      throw error;
    }
  }

  #write(event: WaitingEvent): void {
    this.#store.write(PREFIX + event.id, { ...event, place: this.#findPlace() });
  }

  /** Returns the oldest events of one place. */
  #takeBatch(): StoredEvent[] {
    const unsent = this.#listEvents().filter(({ id }) => !this.#deliveries.has(id));
    const batch: StoredEvent[] = [];
    const placeOf = (event?: StoredEvent) => event?.place ?? this.#findPlace();
    let bytes = 0;
    for (const event of unsent.slice(0, BATCH_LENGTH_MAX)) {
      bytes += new TextEncoder().encode(JSON.stringify(event)).length;
      if (batch.length && (bytes > BATCH_BYTES_MAX || placeOf(event) !== placeOf(batch[0]))) break;
      batch.push(event);
    }
    return batch;
  }

  async #send(batch: StoredEvent[]): Promise<void> {
    const events = batch.map((event) => ({ ...event, place: undefined }));
    const delivery = this.#deliver(events, batch[0]?.place);
    for (const { id } of batch) this.#deliveries.set(id, delivery);
    try {
      await delivery;
      this.#remove(batch);
    } finally {
      for (const { id } of batch) this.#deliveries.delete(id);
    }
  }

  /** Returns the events, oldest first. One that is damaged could never be removed, so it is left out. */
  #listEvents(): StoredEvent[] {
    const entries = this.#store.list<StoredEvent>(PREFIX).filter(([key, { id }]) => key === PREFIX + id);
    return entries.map(([, event]) => event).sort((a, b) => Date.parse(a.at) - Date.parse(b.at));
  }

  #remove(events: WaitingEvent[]): void {
    for (const { id } of events) this.#store.delete(PREFIX + id);
  }
}

/** `crypto.randomUUID` is missing on pages without TLS. */
export function createId(): string {
  return crypto.getRandomValues(new BigUint64Array(2)).reduce((id, part) => id + part.toString(36), "");
}
