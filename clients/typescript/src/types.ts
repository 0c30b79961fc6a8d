import type { components } from "./schema.js";

/** The messages of the interface, by name. */
export type Schemas = components["schemas"];

/** A list of recommendations. `is_kept` marks an earlier one that stands in while no edge answers. */
export type List = Schemas["RecommendResponse"] & { is_kept?: true };

/** An event as an app reports it. The client fills in a missing `id` and `at`. */
export type NewEvent = Omit<Schemas["Event"], "id"> & { id?: string; item: string; kind: string };

/** The user that a client acts for. Only a server key needs more than the `id`. */
export interface User {
  /** The claim `sub` of the user's tokens. */
  id: string;
  home?: string;
  ageBand?: string;
  ageAssurance?: string;
  /** The place where the user is, or else their IP address. */
  jurisdiction?: string;
  address?: string;
  /** In a backend: true if the user's browser has sent `Sec-GPC: 1`. */
  gpc?: boolean;
  /** In a backend: true for a user who has not logged in. `mintToken` marks their tokens for a merge. */
  guest?: boolean;
}

/** Returns a new token: the answer of `POST /v1/tokens`, or the JWT of another issuer. */
export type TokenSource = () => Promise<string | Schemas["UserToken"]>;

/** The part of the browser's `Storage` that the client uses. A backend compiles without the DOM's types. */
export interface DeviceStorage {
  readonly length: number;
  key(index: number): string | null;
  getItem(key: string): string | null;
  setItem(key: string, value: string): void;
  removeItem(key: string): void;
}

export interface ClientOptions {
  /** The addresses of some routers. They name the other edges. A server key goes only to those of its domain. */
  edges: string[];
  /** Called at first, before a token expires, and after a 401. Without it and without `key`, the user is a guest. */
  token?: TokenSource;
  /** A server key. It must never reach a browser. */
  key?: string;
  user?: User;
  /** The first value for `setStorageConsent`. While it is unknown, the client does not touch the device. */
  storageConsent?: boolean;
  /** With `device`, no event leaves the device. The history goes only as the `session` of requests. */
  history?: "cluster" | "device";
  /** Hears of each event that is dropped, and of a delivery that begins to fail. The default is `console.warn`. */
  onError?: (error: Error) => void;
  /** The default is `localStorage`. */
  storage?: DeviceStorage;
  fetch?: typeof fetch;
}
