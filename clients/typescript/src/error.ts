const TRANSIENT_KINDS = ["overloaded", "unavailable", "uncertain"];

/** A failed call. `kind` is one of the cluster's nine. A call without an answer is `uncertain`. */
export class BailiwickError extends Error {
  override name = "BailiwickError";
  readonly kind: string;
  readonly field?: string;
  readonly retryAfterMs?: number;

  constructor(details: ErrorDetails, options?: ErrorOptions) {
    super(details.message, options);
    this.kind = details.kind;
    this.field = details.field ?? undefined;
    this.retryAfterMs = details.retry_after_ms ?? undefined;
  }

  /** Reads the body of a failure. A proxy's page has no `error`, so its status decides. */
  static fromResponse(status: number, body: unknown): BailiwickError {
    const kind = status === 429 ? "overloaded" : status >= 500 ? "uncertain" : "broken";
    const details = (body as { error?: ErrorDetails } | undefined)?.error;
    return new BailiwickError(details?.kind ? details : { kind, message: `the edge answered with status ${status}` });
  }
}

interface ErrorDetails {
  kind: string;
  message: string;
  field?: string | null;
  retry_after_ms?: number | null;
}

export function hasKind(error: unknown, ...kinds: string[]): error is BailiwickError {
  return error instanceof BailiwickError && kinds.includes(error.kind);
}

/** Returns whether the same call may succeed later. */
export function isTransient(error: unknown): error is BailiwickError {
  return hasKind(error, ...TRANSIENT_KINDS);
}
