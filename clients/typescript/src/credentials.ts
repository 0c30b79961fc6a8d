import { BailiwickError } from "./error.js";
import type { TokenSource, User } from "./types.js";

const RENEWAL_MARGIN_MS = 30_000;

interface Token {
  jwt: string;
  expiresMs: number;
  homeEdge?: string | null;
  dataPage?: string | null;
}

/** Returns the headers with which a server key names its user. */
export function buildKeyHeaders(key: string, user?: User): [string, string][] {
  const headers = {
    Authorization: `Bearer ${key}`,
    "X-User": user && encodeURIComponent(user.id),
    "X-User-Home": user?.home,
    "X-User-Age-Band": user?.ageBand,
    "X-User-Age-Assurance": user?.ageAssurance,
    "X-Client-Jurisdiction": user?.jurisdiction,
    "X-Client-Address": user?.address,
  };
  return Object.entries(headers).filter((header): header is [string, string] => header[1] !== undefined);
}

/** The current token of one user. Calls at the same time share one renewal. */
export class TokenCache {
  readonly #source: TokenSource;
  #subject?: string;
  #token?: Token;
  #renewal?: Promise<Token>;

  constructor(source: TokenSource, subject?: string) {
    this.#source = source;
    this.#subject = subject;
  }

  /** The user of all tokens, once that is known. */
  get subject(): string | undefined {
    return this.#subject;
  }

  async get(): Promise<Token> {
    if (this.#token && Date.now() < this.#token.expiresMs - RENEWAL_MARGIN_MS) return this.#token;
    const renewal = (this.#renewal ??= this.#renew());
    try {
      const token = await renewal;
      if (renewal === this.#renewal) this.#token = token;
      return token;
    } finally {
      if (renewal === this.#renewal) this.#renewal = undefined;
    }
  }

  /** Makes the next call ask the source, even if a renewal is under way, because the user may have logged out. */
  clear(): void {
    this.#token = this.#renewal = undefined;
  }

  discard(token: Token): void {
    if (this.#token === token) this.#token = undefined;
  }

  async #renew(): Promise<Token> {
    const answer = await this.#source().catch((cause: unknown) => {
      if (cause instanceof BailiwickError) throw cause;
      throw new BailiwickError({ kind: "unavailable", message: `no token: ${String(cause)}` }, { cause });
    });
    const { token: jwt, home_edge, data_page } = typeof answer === "string" ? { token: answer } : answer;
    const { sub, exp } = readClaims(jwt);
    // After a login in another tab, the source has the new user's tokens. They must not carry this user's events.
    if (sub !== (this.#subject ??= sub)) {
      throw new BailiwickError({ kind: "refused", message: "the token's sub is not this client's user" });
    }
    return { jwt, expiresMs: exp * 1000, homeEdge: home_edge, dataPage: data_page };
  }
}

function readClaims(jwt: string): { sub: string; exp: number } {
  try {
    const payload = atob((jwt.split(".")[1] ?? "").replaceAll("-", "+").replaceAll("_", "/"));
    const bytes = Uint8Array.from(payload, (letter) => letter.charCodeAt(0));
    return JSON.parse(new TextDecoder().decode(bytes)) as { sub: string; exp: number };
  } catch (cause) {
    throw new BailiwickError({ kind: "unauthenticated", message: "the token is not a JWT" }, { cause });
  }
}
