import type { DeviceStore } from "./device.js";
import type { List, Schemas } from "./types.js";

const LISTS_MAX = 20;
const PREFIX = "list:";

/** Returns the time from which a list must not be shown. */
export function readExpiryMs(list: List): number {
  return Date.parse(list.expires_at ?? "") || 0;
}

/** The last list of each request, until its end of life. */
export class KeptLists {
  readonly #store: DeviceStore;
  /** If present, only these keys may be found. */
  #trustedKeys?: Set<string>;

  constructor(store: DeviceStore) {
    this.#store = store;
  }

  /** Hides the present lists from this page. They stay on the device, for a page that is opened offline. */
  distrust(): void {
    this.#trustedKeys = new Set();
  }

  find(request: Schemas["RecommendRequest"]): List | undefined {
    this.#prune();
    const key = requestToKey(request);
    if (this.#trustedKeys?.has(key) === false) return undefined;
    const list = this.#store.read(key) as List | undefined;
    return list && { ...list, is_kept: true };
  }

  keep(request: Schemas["RecommendRequest"], list: List): void {
    const key = requestToKey(request);
    this.#store.write(key, list);
    this.#trustedKeys?.add(key);
    this.#prune();
  }

  removeItem(item: string): void {
    for (const [key, list] of this.#store.list<List>(PREFIX)) {
      this.#store.write(key, { ...list, items: list.items.filter((ranked) => ranked.item !== item) });
    }
  }

  removePurpose(purpose: Schemas["RecommendRequest"]["purpose"]): void {
    for (const [key] of this.#store.list<List>(PREFIX)) {
      if (key.includes(`"purpose":${JSON.stringify(purpose)}`)) this.#store.delete(key);
    }
  }

  clear(): void {
    this.#store.clear(PREFIX);
  }

  #prune(): void {
    const newestFirst = this.#store.list<List>(PREFIX).sort(([, a], [, b]) => readExpiryMs(b) - readExpiryMs(a));
    for (const [at, [key, list]] of newestFirst.entries()) {
      if (at >= LISTS_MAX || readExpiryMs(list) <= Date.now()) this.#store.delete(key);
    }
  }
}

/** The key leaves out the fields that change from one call to the next. */
function requestToKey(request: Schemas["RecommendRequest"]): string {
  const changing = { session: undefined, local_hour: undefined, receipt: undefined, revision: undefined };
  return PREFIX + JSON.stringify({ ...request, ...changing });
}

/** Item ids without repeats, oldest first. */
export class KeptItems {
  readonly #store: DeviceStore;
  readonly #key: string;
  readonly #lengthMax: number;

  constructor(store: DeviceStore, key: string, lengthMax: number) {
    this.#store = store;
    this.#key = key;
    this.#lengthMax = lengthMax;
  }

  /** Returns the items and then `newer`, as far as a request has room. */
  list(newer?: string[] | null): string[] {
    const items = this.#store.read(this.#key);
    const room = this.#lengthMax - (newer?.length ?? 0);
    return [...(Array.isArray(items) && room > 0 ? (items as string[]).slice(-room) : []), ...(newer ?? [])];
  }

  add(item: string): void {
    this.remove(item);
    this.#store.write(this.#key, this.list([item]));
  }

  remove(item: string): void {
    const items = this.list();
    if (items.includes(item))
      this.#store.write(
        this.#key,
        items.filter((other) => other !== item),
      );
  }

  clear(): void {
    this.#store.delete(this.#key);
  }
}
