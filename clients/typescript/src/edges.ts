import type { Schemas } from "./types.js";

const DISCOVERY_TIMEOUT_MS = 3000;
/** The time for which an edge that has failed comes last. */
const PENALTY_MS = 30_000;

const trimSlash = (url: string) => url.replace(/\/+$/, "");

/** The edges that may get the user's token: the configured ones, and those that they name. */
export class EdgeDirectory {
  readonly #configured: string[];
  readonly #fetch: typeof fetch;
  readonly #penaltyEnds = new Map<string, number>();
  #discovery?: Promise<string[]>;
  #home?: string;

  constructor(configured: string[], send: typeof fetch, canDiscover: boolean) {
    if (!configured.length) throw new TypeError("edges is empty, it needs the address of a router");
    this.#configured = configured.map((url) => trimSlash(new URL(url).href));
    this.#fetch = send;
    if (!canDiscover) this.#discovery = Promise.resolve([]);
  }

  /** Returns the nearest edge that has not just failed. */
  async findNearest(): Promise<string> {
    const penalty = (edge: string) => Math.max((this.#penaltyEnds.get(edge) ?? 0) - Date.now(), 0);
    return (await this.#listEdges()).reduce((best, edge) => (penalty(edge) < penalty(best) ? edge : best));
  }

  /** Returns the home edge. While that is unknown, the nearest edge redirects to it. */
  async findHome(): Promise<string> {
    return this.#home ?? this.findNearest();
  }

  /** Takes an address as the home edge, if it is one of the edges. */
  async adoptHome(url: string | null | undefined): Promise<boolean> {
    const isEdge = !!url && (await this.#listEdges()).includes(trimSlash(url));
    if (isEdge) this.#home = trimSlash(url);
    return isEdge;
  }

  penalize(edge: string): void {
    this.#penaltyEnds.set(edge, Date.now() + PENALTY_MS);
  }

  /** Forgets failures that were the fault of the device's own connection. */
  clearPenalties(): void {
    this.#penaltyEnds.clear();
  }

  async #listEdges(): Promise<string[]> {
    const named = await (this.#discovery ??= this.#discover());
    return [...named, ...this.#configured];
  }

  /** Takes the first answer of a configured edge. Without one, the next call asks again. */
  async #discover(): Promise<string[]> {
    const ask = async (edge: string) => {
      const response = await this.#fetch(`${edge}/v1/edges`, { signal: AbortSignal.timeout(DISCOVERY_TIMEOUT_MS) });
      const { edges } = (await response.json()) as Schemas["ListEdgesResponse"];
      return edges.map(({ url }) => trimSlash(url));
    };
    return Promise.any(this.#configured.map(ask)).catch(() => {
      this.#discovery = undefined;
      return [];
    });
  }
}
