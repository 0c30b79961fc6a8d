// A stand-in for the edges and for a device's storage.

import { Bailiwick } from "../dist/index.js";

export const [EU, US] = ["https://eu.test", "https://us.test"];
const EDGES = [
  { domain: "us", url: US },
  { domain: "eu", url: EU },
];
export const DAY_MS = 86_400_000;

export function createToken(sub, lifeMs = 900_000) {
  const claims = JSON.stringify({ sub, exp: (Date.now() + lifeMs) / 1000 });
  return `head.${Buffer.from(claims).toString("base64url")}.signature`;
}

export const fail = (status, kind, more) => Response.json({ error: { kind, message: kind, ...more } }, { status });

/** Returns an answer as `fetch` gives it after a redirect. */
export const redirect = (status, body) =>
  Object.defineProperty(Response.json(body, { status }), "redirected", { value: true });

export class FakeStorage {
  entries = new Map();
  get length() {
    return this.entries.size;
  }
  key = (at) => [...this.entries.keys()][at];
  getItem = (key) => this.entries.get(key) ?? null;
  setItem = (key, value) => this.entries.set(key, value);
  removeItem = (key) => this.entries.delete(key);
  toString = () => JSON.stringify([...this.entries]);
}

/** Two edges as a German in the US sees them. The test's clock is fake, and `settle` runs it. */
export class FakeCluster {
  calls = [];
  /** Answers for the next calls. An error is thrown, and a promise delays the answer. */
  script = [];
  down = new Set();
  edges = EDGES;
  location = "US-NY";
  eventEdge = EU;
  codes = ["BASIS_CONSENT"];
  storage = new FakeStorage();
  errors = [];

  constructor(test) {
    this.timers = test.mock.timers;
    this.timers.enable({ apis: ["setTimeout", "Date"], now: 1000 * DAY_MS });
  }

  connect(options = {}) {
    const { id } = (options.user ??= { id: "anna" });
    const defaults = { edges: [EU], token: async () => createToken(id), onError: (error) => this.errors.push(error) };
    return new Bailiwick({ ...defaults, fetch: this.fetch, storage: this.storage, ...options });
  }

  goOffline() {
    this.down = new Set([EU, US]);
  }

  listCalls(path) {
    return this.calls.filter((call) => call.path === path);
  }

  async settle(promise) {
    let isPending = true;
    void Promise.allSettled([promise]).then(() => (isPending = false));
    for (await new Promise(setImmediate); isPending; await new Promise(setImmediate)) this.timers.tick(50);
    return promise;
  }

  fetch = async (url, init) => {
    const { origin: edge, pathname: path } = new URL(url);
    if (this.down.has(edge)) throw new TypeError("fetch failed");
    if (path === "/v1/edges") return Response.json(this.#listEdges());
    const body = init.body && (await new Response(init.body).json());
    this.calls.push({ ...init, edge, path, body, ms: Date.now() });
    const scripted = await this.script.shift();
    if (scripted instanceof Error) throw scripted;
    return scripted ?? Response.json(this.#answer(path, body));
  };

  #listEdges() {
    return { edges: this.edges, location: this.location, visit_location: `${this.location}.signed` };
  }

  #answer(path, body) {
    if (path === "/v1/events/batch") return { answers: body.requests.map(({ user }) => ({ revision: `of ${user}` })) };
    if (path === "/v1/events") return { errors: [], stored: "linked@eu", revision: "of events" };
    if (path !== "/v1/recommendations") return { receipt: "of consent", revision: "of consent" };
    return {
      items: [{ item: "tent" }, { item: "stove" }],
      decision: { reason_codes: this.codes },
      home_edge: EU,
      event_edge: this.eventEdge,
      receipt: "of list",
      expires_at: new Date(Date.now() + DAY_MS).toISOString(),
    };
  }
}
