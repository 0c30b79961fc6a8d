import { buildKeyHeaders, TokenCache } from "./credentials.js";
import { type Destination, EdgeDirectory, findKeyDirectory } from "./edges.js";
import { BailiwickError, hasKind, isTransient } from "./error.js";
import type { ClientOptions } from "./types.js";

/** A call with more edges than this has one try for each. */
export const TRIES = 4;
const BACKOFF_MS = 100;
/** If the cluster asks for a longer wait, the caller gets the error. */
const WAIT_MS_MAX = 5000;
/** A request to a dead machine reaches the next router within five seconds. */
const QUICK_TIMEOUT_MS = 4000;
/** A router works on a request for at most 60 seconds. */
const SLOW_TIMEOUT_MS = 65_000;

const EVENT_ROUTES = /^\/v1\/(events|feedback)\b/;
const HOME_ROUTES = /^\/v1\/(me|erasures)\b/;
const QUICK_ROUTES = /^\/v1\/(recommendations|events|tokens|me\/consent)(\?|$)/;
const REPEATABLE_POSTS = /^\/v1\/(recommendations|events|feedback|tokens|me\/(merge|move))\b/;
/** The routes of events, privacy choices and erasure. Their requests go on when the page closes. */
const LASTING_ROUTES = /^\/v1\/(events|me(\/consent)?)$/;

interface CallOptions {
  /** By default, it follows from the path. */
  destination?: Destination;
  /** The place where the request's events were made. By default, that of this visit. */
  place?: string;
}

type RoutedInit = RequestInit & CallOptions & { destination: Destination };

interface Answer {
  response: Response;
  /** The JSON of the response. It is absent for other media types. */
  body?: { home_edge?: string };
}

/** Brings a request to the right edge with the user's credentials, and repeats it where that is safe. */
export class Transport {
  readonly edges: EdgeDirectory;
  readonly #fetch: typeof fetch;
  readonly #keyHeaders?: [string, string][];
  readonly tokens?: TokenCache;
  readonly #hasGpc: boolean;

  constructor({ edges, key, token, user, fetch: send = fetch }: ClientOptions) {
    if (key && token) throw new TypeError("set either key or token");
    // A browser's `fetch` throws if it is called as a method of another object.
    this.#fetch = (url, init) => send(url, init);
    this.edges = key ? findKeyDirectory(edges, send, key) : new EdgeDirectory(edges, send);
    if (key) this.#keyHeaders = buildKeyHeaders(key, user);
    if (token) this.tokens = new TokenCache(token, user?.id);
    this.#hasGpc = user?.gpc === true;
  }

  /** Returns the JSON of a successful answer. Unlike `forward`, it starts at once, as a closing page needs it to. */
  async call<T>(method: string, path: string, body?: object, options?: CallOptions): Promise<T> {
    const headers = { "Content-Type": "application/json" };
    const init = { method, headers, body: JSON.stringify(body), destination: findDestination(path), ...options };
    const answer = await this.#send(path, init);
    if (answer.response.ok && answer.body) return answer.body as T;
    throw BailiwickError.fromResponse(answer.response.status, answer.body);
  }

  /** Acts as `fetch` for the generated client. Only the path and the query of the request's address count. */
  async forward(request: Request): Promise<Response> {
    const { method, headers, signal } = request;
    const { pathname, search } = new URL(request.url);
    const bytes = await request.arrayBuffer();
    const body = bytes.byteLength ? bytes : undefined;
    const destination = findDestination(pathname);
    return (await this.#send(pathname + search, { method, headers, signal, body, destination })).response;
  }

  async #send(path: string, init: RoutedInit): Promise<Answer> {
    for (let tries = 1; ; tries++) {
      let answer, error;
      try {
        // Other scripts may have used up the page's quota for `keepalive`, so a later try does without it.
        answer = await this.#sendAsUser(path, { ...init, keepalive: tries === 1 && LASTING_ROUTES.test(path) });
        if (answer.response.ok) return answer;
        error = BailiwickError.fromResponse(answer.response.status, answer.body);
      } catch (thrown) {
        error = thrown;
      }
      const isSafe = isRepeatable(init.method, path) || !hasKind(error, "uncertain");
      const waitMs = isTransient(error) && isSafe ? chooseWaitMs(error, tries) : Infinity;
      const edges = this.edges.rank(init.destination);
      if (tries >= Math.max(TRIES, edges.length) || waitMs > WAIT_MS_MAX) {
        if (answer) return answer;
        throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, waitMs));
      // The domain may have a new router.
      if (tries <= 2 && edges.every(this.edges.hasFailed)) await this.edges.refresh();
    }
  }

  /** Makes one try. It renews a refused token, and follows a redirect with the token, each at most once. */
  async #sendAsUser(path: string, init: RoutedInit, canRenew = true, canFollow = true): Promise<Answer> {
    const token = await this.tokens?.get();
    if (canFollow) await this.edges.adopt("home", token?.homeEdge);
    const edge = await this.edges.find(init.destination);
    const headers = new Headers(init.headers);
    for (const [name, value] of this.#keyHeaders ?? []) headers.set(name, value);
    const location = this.edges.stateLocation(init.place);
    if (location && !this.#keyHeaders && init.destination !== "home") headers.set("X-Visit-Location", location);
    if (this.#hasGpc) headers.set("Sec-GPC", "1");
    if (token) headers.set("Authorization", `Bearer ${token.jwt}`);
    const answer = await this.#exchange(edge, path, { ...init, headers });
    if (!token) return answer;

    // The redirect has dropped the token. A router before release 0.8 may then answer 200, without storing anything.
    if (answer.response.redirected && answer.body?.home_edge) {
      const isEdge = await this.edges.adoptRedirect(init.destination, answer.body.home_edge);
      if (isEdge && canFollow) return this.#sendAsUser(path, init, canRenew, false);
      throw new BailiwickError({ kind: "unavailable", message: `can't follow a redirect to ${answer.body.home_edge}` });
    }
    if (answer.response.status !== 401 || !canRenew) return answer;
    this.tokens?.discard(token);
    return this.#sendAsUser(path, init, false, canFollow);
  }

  /** Reads the whole body, so that a connection that breaks midway counts as a failed try. */
  async #exchange(edge: string, path: string, init: RoutedInit): Promise<Answer> {
    const timeout = AbortSignal.timeout(QUICK_ROUTES.test(path) ? QUICK_TIMEOUT_MS : SLOW_TIMEOUT_MS);
    const signal = init.signal ? joinSignals(init.signal, timeout) : timeout;
    // A key works in no other domain, and the headers that name its user must not go there.
    const redirect = this.#keyHeaders ? "manual" : "follow";
    try {
      const response = await this.#fetch(edge + path, { ...init, signal, redirect });
      const text = await response.clone().text();
      if (response.status >= 500 || response.status === 429) this.edges.penalize(edge, init.destination !== "nearest");
      const isJson = response.headers.get("Content-Type")?.startsWith("application/json");
      return { response, body: isJson ? (JSON.parse(text) as Answer["body"]) : undefined };
    } catch (cause) {
      init.signal?.throwIfAborted();
      // A browser refuses `keepalive` at once if its quota is used up. That is no fault of the edge, but a privacy
      // choice must not wait to find out.
      if (!init.keepalive || init.method !== "POST" || timeout.aborted) this.edges.penalize(edge);
      throw new BailiwickError({ kind: "uncertain", message: `no answer from ${edge}` }, { cause });
    }
  }
}

function findDestination(path: string): Destination {
  if (EVENT_ROUTES.test(path)) return "events";
  return HOME_ROUTES.test(path) ? "home" : "nearest";
}

/** `AbortSignal.any` came only with Safari 17.4. */
function joinSignals(...signals: AbortSignal[]): AbortSignal {
  const joined = new AbortController();
  for (const signal of signals) {
    if (signal.aborted) joined.abort(signal.reason);
    signal.addEventListener("abort", () => joined.abort(signal.reason), { signal: joined.signal });
  }
  return joined.signal;
}

/** After an unknown outcome, a second erasure would get another receipt, which says that nothing was found. */
function isRepeatable(method: string | undefined, path: string): boolean {
  return method === "POST" ? REPEATABLE_POSTS.test(path) : !(method === "DELETE" && /^\/v1\/me(\?|$)/.test(path));
}

/** The jitter keeps clients that failed together from coming back together. */
export function chooseWaitMs(error: BailiwickError, tries: number): number {
  return (error.retryAfterMs ?? 0) + BACKOFF_MS * 2 ** (Math.min(tries, TRIES) - 1) * Math.random();
}
