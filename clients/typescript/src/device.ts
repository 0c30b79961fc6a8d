import type { DeviceStorage } from "./types.js";

const PREFIX = "bailiwick:";
/** The key of the entry that names the user whose data the device has. */
const OWNER_KEY = `${PREFIX}owner`;

/**
 * One user's values. They are in memory, and with consent on the device, where all tabs share them.
 *
 * A tab uses the device only while the owner entry names its user. So a withdrawal in one tab stops the others.
 */
export class DeviceStore {
  readonly #owner: string;
  readonly #openStorage: () => DeviceStorage;
  readonly #memory = new Map<string, string>();
  #hasConsent = false;

  constructor(owner: string, storage?: DeviceStorage) {
    this.#owner = owner;
    this.#openStorage = () => storage ?? localStorage;
  }

  /** Moves this user's values to the device or off it. The values of another user are deleted. */
  setConsent(hasConsent: boolean): void {
    this.#hasConsent = true;
    const isOwner = this.#findStorage() !== undefined;
    const entries = hasConsent ? [...this.#memory] : this.#listTexts("");
    this.#hasConsent = hasConsent;
    tolerateFailure(() => {
      const storage = this.#openStorage();
      if (!hasConsent || !isOwner) for (const key of listKeys(storage, PREFIX)) storage.removeItem(key);
      if (hasConsent) storage.setItem(OWNER_KEY, this.#owner);
    });
    for (const [key, text] of entries) this.#writeText(key, text);
  }

  read(key: string): unknown {
    return parse(this.#readText(key));
  }

  /** Returns the keys that start with `prefix`, each with its value. */
  list<T>(prefix: string): [string, T][] {
    const entries = this.#listTexts(prefix).map(([key, text]): [string, T] => [key, parse(text) as T]);
    return entries.filter(([, value]) => value);
  }

  write(key: string, value: unknown): void {
    this.#writeText(key, JSON.stringify(value));
  }

  delete(key: string): void {
    this.#memory.delete(key);
    this.#findStorage()?.removeItem(PREFIX + key);
  }

  /** Deletes a value that no other tab could have updated. One that is on the device stays. */
  deleteFromMemory(key: string): void {
    this.#memory.delete(key);
  }

  /** Deletes the keys that start with `prefix`. */
  clear(prefix: string): void {
    for (const [key] of this.#listTexts(prefix)) this.delete(key);
  }

  #findStorage(): DeviceStorage | undefined {
    if (!this.#hasConsent) return undefined;
    return tolerateFailure(() => {
      const storage = this.#openStorage();
      return storage.getItem(OWNER_KEY) === this.#owner ? storage : undefined;
    });
  }

  #readText(key: string): string {
    return this.#memory.get(key) ?? this.#findStorage()?.getItem(PREFIX + key) ?? "";
  }

  #listTexts(prefix: string): [string, string][] {
    const storage = this.#findStorage();
    const stored = storage ? listKeys(storage, PREFIX).filter((key) => key !== OWNER_KEY) : [];
    const keys = new Set([...stored.map((key) => key.slice(PREFIX.length)), ...this.#memory.keys()]);
    return [...keys].filter((key) => key.startsWith(prefix)).map((key) => [key, this.#readText(key)]);
  }

  #writeText(key: string, text: string): void {
    this.#memory.set(key, text);
    const storage = this.#findStorage();
    if (!storage) return;
    tolerateFailure(() => {
      storage.setItem(PREFIX + key, text);
      this.#memory.delete(key);
    });
  }
}

function listKeys(storage: DeviceStorage, prefix: string): string[] {
  return Array.from({ length: storage.length }, (_, at) => storage.key(at) ?? "").filter((key) =>
    key.startsWith(prefix),
  );
}

function parse(text: string): unknown {
  return text ? tolerateFailure(() => JSON.parse(text) as unknown) : undefined;
}

/** A device's storage can be absent, barred, full or damaged. Memory then has to do. */
function tolerateFailure<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
