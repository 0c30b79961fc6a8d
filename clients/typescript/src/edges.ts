import { BailiwickError } from "./error.js";

const DISCOVERY_TIMEOUT_MS = 3000;
/** The other routers are asked for the list if the first has not answered after this time. */
const FIRST_ROUTER_WAIT_MS = 1000;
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

/** The answer of one router. Routers before release 0.8 sign no location. */
interface EdgeList {
  source: string;
  edges: ListedEdge[];
  location: string;
  visit_location?: string;
  is_location_known?: boolean;
}

/** The domain that a request is for. A traveler's events may have to stay where they are made, so they have their own. */
export type Destination = "nearest" | "events" | "home";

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
  /** The location of this visit, and its statement for other routers. */
  location?: { place: string; statement: string };
  readonly #configured: [string, ...string[]];
  readonly #fetch: typeof fetch;
  readonly #key?: string;
  readonly #penaltyEnds = new Map<string, number>();
  /** A write also fails during an election. That must not send lists abroad, so these count only for writes. */
  readonly #writePenaltyEnds = new Map<string, number>();
  /** An edge of each destination, once the cluster has named one. */
  readonly #targets: Partial<Record<Destination, string>> = {};
  /** The domain of each listed edge, the nearest first. */
  #domains?: Map<string, string>;
  #discovery?: Promise<void>;
  #refreshMs = 0;

  constructor(configured: string[], send: typeof fetch, key?: string) {
    if (!configured.length) throw new TypeError("edges is empty, it needs the address of a router");
    this.#configured = configured.map((url) => trimSlash(new URL(url).href)) as [string];
    this.#fetch = (url, init) => send(url, init);
    this.#key = key;
  }

  /** The place of this visit. If only a fallback has answered, the domain of the first router stands for it. */
  get place(): string | undefined {
    return this.location?.place ?? this.#domains?.get(this.#configured[0]);
  }

  /** True if the user's events belong to another domain than their home. */
  get isAbroad(): boolean {
    const { events, home } = this.#targets;
    return !!events && !!home && !this.#listDomainOf(home).includes(events);
  }

  /** Returns the statement of a place. Only that of this visit is signed. */
  stateLocation(place = this.place): string | undefined {
    return place === this.location?.place ? this.location?.statement : place;
  }

  /** Returns the best edge that has not just failed. While a destination is unknown, the nearest edge redirects to it. */
  async find(destination: Destination): Promise<string> {
    await this.#loadList();
    const [edge] = this.rank(destination);
    if (edge) return edge;
    throw new BailiwickError({ kind: "refused", message: "edges has no router of the key's domain" });
  }

  /** Returns the edges for a request, the best first. */
  rank(destination: Destination): string[] {
    const edges = new Set(this.#listCandidates(destination));
    const now = Date.now();
    const isWrite = destination !== "nearest";
    const penaltyEnd = (edge: string) =>
      Math.max(this.#penaltyEnds.get(edge) ?? 0, (isWrite && this.#writePenaltyEnds.get(edge)) || 0, now);
    return [...edges].sort((a, b) => penaltyEnd(a) - penaltyEnd(b));
  }

  /** Takes an address as that of a destination, if it is one of the edges. */
  async adopt(destination: Destination, url: string | null | undefined): Promise<void> {
    if (!url) return;
    await this.#loadList();
    if (this.#isKnown(trimSlash(url))) this.#targets[destination] = trimSlash(url);
  }

  /** Does the same for the end of a redirect, which may be newer than the list. */
  async adoptRedirect(destination: Destination, url: string): Promise<boolean> {
    const edge = trimSlash(url);
    if (!this.#isKnown(edge)) await this.refresh();
    if (!this.#isKnown(edge)) return false;
    this.#targets[destination] = edge;
    this.#penaltyEnds.delete(edge);
    return true;
  }

  penalize(edge: string, isOnlyForWrites = false): void {
    (isOnlyForWrites ? this.#writePenaltyEnds : this.#penaltyEnds).set(edge, Date.now() + PENALTY_MS);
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

  /** Waits only for the first list, and after a pause in which the user may have traveled. */
  async #loadList(): Promise<void> {
    const isOutdated = !this.#key && Date.now() >= this.#refreshMs + LIST_LIFE_MS;
    if (!this.#domains || isOutdated) await this.refresh();
    else if (Date.now() >= this.#refreshMs) void this.refresh();
  }

  #isKnown(edge: string): boolean {
    return this.#domains?.has(edge) || this.#configured.includes(edge);
  }

  #listCandidates(destination: Destination): string[] {
    const domains = this.#domains ?? new Map<string, string>();
    const listed = [...domains.keys()];
    const unlisted = this.#configured.filter((edge) => !domains.has(edge));
    const key = this.#key;
    if (key) {
      const isOwn = (edge: string) => !domains.has(edge) || key.startsWith(`bwk_${domains.get(edge)}_`);
      return [...this.#configured, ...listed].filter(isOwn);
    }
    const target = this.#targets[destination];
    if (target && this.#isKnown(target)) return [...this.#listDomainOf(target), ...unlisted];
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

  /** Takes the list from a configured domain. No other domain may say where a secret goes. */
  async #discover(): Promise<void> {
    const sources = new Set(this.#configured.flatMap((edge) => this.#listDomainOf(edge)));
    const list = await this.#fetchFirstList(sources);
    const isFirst = !this.#domains;
    if (list) {
      this.#domains = new Map(list.edges.map(({ url, domain }) => [trimSlash(url), domain]));
      for (const { url, is_down } of list.edges) if (is_down) this.penalize(trimSlash(url));
      if (this.#canLocate(list)) this.location = { place: list.location, statement: list.visit_location ?? list.location };
    }
    const hasFailure = list?.source !== this.#configured[0] || [...this.#penaltyEnds.keys()].some(this.hasFailed);
    this.#refreshMs = Date.now() + (hasFailure ? RECHECK_MS : LIST_LIFE_MS);
    // Each router ranks from its own place. If a fallback has answered, the list may name a better source.
    const hasNewSource = this.#listDomainOf(this.#configured[0]).some((edge) => !sources.has(edge));
    if (isFirst && hasNewSource && list?.source !== this.#configured[0]) await this.#discover();
  }

  /** The first configured router determines the location, so the others are asked only if it fails or is slow. */
  async #fetchFirstList(sources: Set<string>): Promise<EdgeList | undefined> {
    const first = this.#configured[0];
    const preferred = this.#fetchList(first);
    let timer;
    const fallback = new Promise((resolve) => {
      timer = setTimeout(resolve, FIRST_ROUTER_WAIT_MS);
      preferred.catch(resolve);
    }).then(() => Promise.any([...sources].filter((edge) => edge !== first).map(this.#fetchList)));
    const list = await Promise.any([preferred, fallback]).catch(() => undefined);
    clearTimeout(timer);
    return list;
  }

  readonly #fetchList = async (source: string): Promise<EdgeList> => {
    const response = await this.#fetch(`${source}/v1/edges`, { signal: AbortSignal.timeout(DISCOVERY_TIMEOUT_MS) });
    const list = (await response.json()) as EdgeList;
    // A router that has reached no node yet lists nothing.
    if (!list.edges.length && this.#domains?.size) throw new Error();
    // An edge without TLS would get the secret in clear text.
    const isSafe = ({ url }: ListedEdge) =>
      url.startsWith("https:") || !source.startsWith("https:") || this.#configured.includes(trimSlash(url));
    return { ...list, edges: list.edges.filter(isSafe), source };
  };

  /** Without GeoIP a router names the place where it runs. So one that only stands in for the first must not count. */
  #canLocate({ source, edges, location, is_location_known }: EdgeList): boolean {
    if (is_location_known || location === this.location?.place) return true;
    const first = this.#configured[0];
    const firstDomain = this.#domains?.get(first);
    if (!this.location) return !firstDomain || firstDomain === this.#domains?.get(source);
    // An unlisted address may be a shared name, which leads to another region while an edge is down.
    return source === first && (!!firstDomain || !edges.some(({ is_down }) => is_down));
  }
}
