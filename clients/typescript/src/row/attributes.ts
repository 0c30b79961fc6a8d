import { Bailiwick } from "../client.js";
import { BailiwickError } from "../error.js";
import type { Schemas } from "../types.js";
import { toWebAddress } from "./dom.js";
import { CardTemplate } from "./template.js";

const LIMIT_DEFAULT = 12;
const INCLUDE_DEFAULT = ["image", "link", "price", "url"];
const TOKEN_TIMEOUT_MS = 5000;

/** The router that served the script, with a proxy's path. A module has no `currentScript`, and needs the attribute `edge`. */
const scriptSource = (globalThis.document?.currentScript as HTMLScriptElement | null)?.src;
const defaultEdge = scriptSource && new URL("..", scriptSource).href;

/** Rows with the same settings share a client, and so a token, a batch of events and the user's choices. */
const clients = new Map<string, Bailiwick>();

export const CLIENT_ATTRIBUTES = ["edge", "token-url", "user", "history"];

export function findClient(row: Element): Bailiwick {
  const settings = CLIENT_ATTRIBUTES.map((name) => row.getAttribute(name));
  const [edge, tokenUrl, id, history] = settings;
  const key = JSON.stringify(settings);
  const client =
    clients.get(key) ??
    new Bailiwick({
      edges: (edge ?? defaultEdge)?.match(/\S+/g) ?? [],
      token: tokenUrl ? () => fetchToken(tokenUrl) : undefined,
      user: id ? { id } : undefined,
      history: history === "device" ? "device" : "cluster",
    });
  clients.set(key, client);
  return client;
}

async function fetchToken(url: string): Promise<Schemas["UserToken"]> {
  const response = await fetch(url, { method: "POST", signal: AbortSignal.timeout(TOKEN_TIMEOUT_MS) });
  if (response.ok) return (await response.json()) as Schemas["UserToken"];
  // A user who has logged out must not see a kept list.
  const kind = response.status >= 500 || response.status === 429 ? "unavailable" : "unauthenticated";
  throw new BailiwickError({ kind, message: `token-url answered with status ${response.status}` });
}

export function readRequest(row: Element): Schemas["RecommendRequest"] {
  const request: Schemas["RecommendRequest"] = readJson(row, "request");
  const [item, limit] = [row.getAttribute("item"), row.getAttribute("limit")];
  const include = [...(request.include ?? INCLUDE_DEFAULT), ...(CardTemplate.fromRow(row)?.listAttributes() ?? [])];
  if (include.some((name) => name.includes("price"))) include.push("currency");
  return {
    ...request,
    ...(row.hasAttribute("fill") && { fill: readFlag(row, "fill") }),
    row: row.getAttribute("row") ?? request.row,
    limit: limit ? Number(limit) : (request.limit ?? LIMIT_DEFAULT),
    context: item ? { ...request.context, item } : request.context,
    include: [...new Set(include)],
  };
}

/** Reads an attribute that is true by default. */
export function readFlag(row: Element, name: string): boolean {
  const value = row.getAttribute(name) || "true";
  if (value !== "true" && value !== "false") throw new TypeError(`the attribute ${name} must be true or false`);
  return value === "true";
}

export function readJson(row: Element, name: string): Record<string, never> {
  try {
    return JSON.parse(row.getAttribute(name) ?? "{}") as Record<string, never>;
  } catch (cause) {
    throw new TypeError(`the attribute ${name} is not JSON`, { cause });
  }
}

/** Returns an item's link and picture. Those in the catalog come before the row's patterns. */
export function readAddresses(
  row: Element,
  { item, attributes }: Schemas["RankedItem"],
): { href?: string; src?: string } {
  const fillIn = (name: string) => toWebAddress(row.getAttribute(name)?.replaceAll("{item}", encodeURIComponent(item)));
  return {
    href: toWebAddress(attributes.link ?? attributes.url) ?? fillIn("link"),
    src: toWebAddress(attributes.image) ?? fillIn("image"),
  };
}

/** Returns the format of an item's prices. Its own currency comes before the row's. */
export function readPriceFormat(row: Element, { attributes }: Schemas["RankedItem"]): (price: number) => string {
  const currency = String(attributes.currency ?? row.getAttribute("currency") ?? "");
  const isCode = /^[a-z]{3}$/i.test(currency);
  const options = isCode ? ({ style: "currency", currency } as const) : { minimumFractionDigits: 2 };
  return (price) => {
    const suffix = currency && !isCode ? ` ${currency}` : "";
    try {
      return price.toLocaleString(findLanguage(row), options) + suffix;
    } catch {
      // Many pages have a `lang` such as `en_US`, which is no language tag.
      return price.toLocaleString(undefined, options) + suffix;
    }
  };
}

/** `closest` stops at a shadow root, so the search goes on at its host. */
export function findLanguage(element: Element): string | undefined {
  const root = element.getRootNode();
  const language = element.closest("[lang]")?.getAttribute("lang");
  return language ?? (root instanceof ShadowRoot ? findLanguage(root.host) : undefined);
}
