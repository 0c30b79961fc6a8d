import type { DeviceStore } from "./device.js";

const TIMEOUT_MS = 5000;

/** The JSON that edges give to anybody: the shop, and the texts of a language. A client fetches each address once. */
export class PublicDocuments {
  readonly #store: DeviceStore;
  readonly #fetch: typeof fetch;
  readonly #answers = new Map<string, Promise<unknown>>();

  constructor(store: DeviceStore, send = fetch) {
    this.#store = store;
    this.#fetch = (url, init) => send(url, init);
  }

  /** Returns a document. Without an edge or its answer, the last one of that path stands in. */
  async load(edge: string | undefined, path: string): Promise<unknown> {
    if (edge) {
      const url = edge + path;
      if (!this.#answers.has(url)) this.#answers.set(url, this.#fetchJson(url));
      const answer = await this.#answers.get(url);
      if (answer) this.#store.write(path, answer);
      else this.#answers.delete(url);
    }
    return this.#store.read(path);
  }

  #fetchJson(url: string): Promise<unknown> {
    return this.#fetch(url, { signal: AbortSignal.timeout(TIMEOUT_MS) })
      .then((response) => response.ok && response.json())
      .catch(() => undefined);
  }
}
