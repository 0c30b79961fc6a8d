import { BailiwickError } from "./error.js";

const DISCOVERY_TIMEOUT_MS = 3000;
/** The time for which an edge that has failed comes last. */
const PENALTY_MS = 30_000;
const LIST_LIFE_MS = 300_000;
/** The life of the list while an edge fails. */
const RECHECK_MS = 10_000;

/** Routers before release 0.6 send no `is_down`. */
interface ListedEdge {
  domain: string;
  url: string;
  is_down?: boolean;
}

const trimSlash = (url: string) => url.replace(/\/+$/, "");

const keyDirectories = new WeakMap<typeof fetch, Map<string, EdgeDirectory>>();

/** Returns the directory of a server key. A backend makes a client for each user, and they share what they learn. */
export function findKeyDirectory(configured: string[], send: typeof fetch, key: string): EdgeDirectory {
  const name = JSON.stringify([configured, key]);
  const directories = keyDirectories.get(send) ?? new Map<string, EdgeDirectory>();
  const directory = directories.get(name) ?? new EdgeDirectory(configured, send, key);
  keyDirectories.set(send, directories.set(name, directory));
  return directory;
}

/** The edges that may get a secret: the configured ones, and those that the routers of their domains list. */
export class EdgeDirectory {
  readonly #configured: [string, ...string[]];
  readonly #fetch: typeof fetch;
  readonly #key?: string;
  readonly #penaltyEnds = new Map<string, number>();
  /** A write also fails during an election. That must not send lists abroad, so these count only for home. */
  readonly #homePenaltyEnds = new Map<string, number>();
  /** The domain of each listed edge, the nearest first. */
  #domains?: Map<string, string>;
  #discovery?: Promise<void>;
  #refreshMs = 0;
  #home = "";

  constructor(configured: string[], send: typeof fetch, key?: string) {
    if (!configured.length) throw new TypeError("edges is empty, it needs the address of a router");
    this.#configured = configured.map((url) => trimSlash(new URL(url).href)) as [string];
    this.#fetch = (url, init) => send(url, init);
    this.#key = key;
  }

  /** Returns the best edge that has not just failed. While home is unknown, the nearest edge redirects to it. */
  async find(isForHome: boolean): Promise<string> {
    await this.#loadList();
    const [edge] = this.rank(isForHome);
    if (edge) return edge;
    throw new BailiwickError({ kind: "refused", message: "edges has no router of the key's domain" });
  }

  /** Returns the edges for a request, the best first. */
  rank(isForHome: boolean): string[] {
    const edges = new Set(this.#listCandidates(isForHome));
    const now = Date.now();
    const penaltyEnd = (edge: string) =>
      Math.max(this.#penaltyEnds.get(edge) ?? 0, (isForHome && this.#homePenaltyEnds.get(edge)) || 0, now);
    return [...edges].sort((a, b) => penaltyEnd(a) - penaltyEnd(b));
  }

  /** Takes an address as the home edge, if it is one of the edges. */
  async adoptHome(url: string | null | undefined): Promise<void> {
    if (!url) return;
    await this.#loadList();
    if (this.#isKnown(trimSlash(url))) this.#home = trimSlash(url);
  }

  /** Takes the end of a redirect as the home edge, if it is one of the edges. It may be newer than the list. */
  async adoptRedirect(url: string): Promise<boolean> {
    const edge = trimSlash(url);
    if (!this.#isKnown(edge)) await this.refresh();
    if (!this.#isKnown(edge)) return false;
    this.#home = edge;
    this.#penaltyEnds.delete(edge);
    return true;
  }

  penalize(edge: string, isOnlyForHome = false): void {
    (isOnlyForHome ? this.#homePenaltyEnds : this.#penaltyEnds).set(edge, Date.now() + PENALTY_MS);
    this.#refreshMs = Math.min(this.#refreshMs, Date.now() + RECHECK_MS);
  }

  hasFailed = (edge: string): boolean => (this.#penaltyEnds.get(edge) ?? 0) > Date.now();

  /** Forgets failures that were the fault of the device's own connection. */
  clearPenalties(): void {
    this.#penaltyEnds.clear();
  }

  /** Fetches the list. An old list outlasts an outage. */
  refresh(): Promise<void> {
    return (this.#discovery ??= this.#discover().finally(() => (this.#discovery = undefined)));
  }

  /** Waits only for the first list. Without one, the next call asks again. */
  async #loadList(): Promise<void> {
    if (!this.#domains) await this.refresh();
    else if (Date.now() >= this.#refreshMs) void this.refresh();
  }

  #isKnown(edge: string): boolean {
    return this.#domains?.has(edge) || this.#configured.includes(edge);
  }

  #listCandidates(isForHome: boolean): string[] {
    const domains = this.#domains ?? new Map<string, string>();
    const listed = [...domains.keys()];
    const unlisted = this.#configured.filter((edge) => !domains.has(edge));
    const key = this.#key;
    if (key) {
      const isOwn = (edge: string) => !domains.has(edge) || key.startsWith(`bwk_${domains.get(edge)}_`);
      return [...this.#configured, ...listed].filter(isOwn);
    }
    if (isForHome && this.#isKnown(this.#home)) return [...this.#listDomainOf(this.#home), ...unlisted];
    // The cluster can't rank an address that it does not list. It counts to the domain of the first configured one.
    // If that one is not listed either, they come before all domains.
    const ranking = [undefined, ...domains.values()];
    const findRank = (edge: string) => ranking.indexOf(domains.get(edge) ?? domains.get(this.#configured[0]));
    return [...listed, ...unlisted].sort((a, b) => findRank(a) - findRank(b));
  }

  #listDomainOf(edge: string): string[] {
    const neighbors = [...(this.#domains ?? [])].filter(([, domain]) => domain === this.#domains?.get(edge));
    return neighbors.length ? neighbors.map(([url]) => url) : [edge];
  }

  /** Takes the first answer from a configured domain. No other domain may say where a secret goes. */
  async #discover(): Promise<void> {
    const ask = async (edge: string) => {
      const response = await this.#fetch(`${edge}/v1/edges`, { signal: AbortSignal.timeout(DISCOVERY_TIMEOUT_MS) });
      const { edges } = (await response.json()) as { edges: ListedEdge[] };
      // A router that has reached no node yet lists nothing.
      if (!edges.length && this.#domains?.size) throw new Error();
      return edges;
    };
    const sources = new Set(this.#configured.flatMap((edge) => this.#listDomainOf(edge)));
    const edges = await Promise.any([...sources].map(ask)).catch(() => undefined);
    const isFirst = !this.#domains;
    if (edges) this.#domains = new Map(edges.map(({ url, domain }) => [trimSlash(url), domain]));
    for (const { url, is_down } of edges ?? []) if (is_down) this.penalize(trimSlash(url));
    const hasFailure = !edges || [...this.#penaltyEnds.keys()].some(this.hasFailed);
    this.#refreshMs = Date.now() + (hasFailure ? RECHECK_MS : LIST_LIFE_MS);
    // Each router ranks from its own place. If a fallback has answered, the list may name a better source.
    const hasNewSource = this.#listDomainOf(this.#configured[0]).some((edge) => !sources.has(edge));
    if (isFirst && hasNewSource && sources.size > 1) await this.#discover();
  }
}
