import type { Schemas } from "../types.js";
import { createPart } from "./dom.js";
import type { RowTexts } from "./texts.js";

export interface CardOptions {
  texts: RowTexts;
  href?: string;
  src?: string;
  formatPrice: (price: number) => string;
  /** True if any card of the row has a picture. The others then get an empty frame. */
  hasPictures: boolean;
  /** True if the row shows the reason once, since all its cards have the same. */
  isReasonShared: boolean;
  onClick: () => void;
  onCart: () => void;
  onBlock: (isBlocked: boolean, announcement: string) => void;
}

/** Returns the `slot` with which a child of the row replaces an item's picture, title and price. */
export function itemToSlot(item: string): string {
  return `card:${item}`;
}

/** Creates the card of an item. "Less of this" leaves an undo in its place, so nothing moves under the pointer. */
export function createCard(ranked: Schemas["RankedItem"], options: CardOptions): HTMLElement {
  const { texts, formatPrice, onBlock } = options;
  const title = ranked.title || ranked.item;
  const { price } = ranked.attributes;
  const createButton = (name: "less" | "undo") => {
    const onclick = () => setBlocked(name === "less");
    const label = texts.get(`row.${name}`);
    return createPart("button", `button ${name}`, { onclick, ariaLabel: `${label}: ${title}` }, label);
  };
  const [less, undo] = [createButton("less"), createButton("undo")];
  const slot = createSlot(ranked.item, options);
  slot.append(
    createLink(title, options),
    createPart("span", "price", {}, typeof price === "number" ? formatPrice(price) : price?.toString()),
  );
  const reason = createPart("span", "reason", { hidden: options.isReasonShared }, texts.explain(ranked.why));
  const front = [slot, reason, less];
  const back = [createPart("span", "hidden", {}, texts.get("row.hidden", { title })), undo];
  const card = createPart("li", "card", {}, ...front);

  function setBlocked(isBlocked: boolean) {
    card.replaceChildren(...(isBlocked ? back : front));
    card.part.toggle("blocked", isBlocked);
    (isBlocked ? undo : less).focus();
    onBlock(isBlocked, texts.get(isBlocked ? "row.hidden" : "row.restored", { title }));
  }
  return card;
}

/** The slot hears the clicks in the default card and in the shop's own. */
function createSlot(item: string, { onClick, onCart }: CardOptions): HTMLSlotElement {
  const slot = Object.assign(document.createElement("slot"), { name: itemToSlot(item) });
  const listen = (event: MouseEvent) => {
    const path = event.composedPath();
    const hits = (selector: string) =>
      path.slice(0, path.indexOf(slot)).some((target) => target instanceof Element && target.matches(selector));
    // The middle button opens a link without a `click`.
    if (event.type === "auxclick") {
      if (event.button === 1 && hits("a[href]")) onClick();
    } else if (hits("[data-cart]")) onCart();
    else if (hits("a[href], [part=link]")) onClick();
  };
  // A shop's handler may stop the event before it bubbles.
  for (const type of ["click", "auxclick"] as const) slot.addEventListener(type, listen, { capture: true });
  return slot;
}

/** An item without an address gets a button. The page then acts on `bailiwick-click`. */
function createLink(title: string, { href, src, hasPictures }: CardOptions): HTMLElement {
  const frame = createPart("span", "image");
  const picture = src && createPart("img", "image", { alt: "", loading: "lazy", src });
  if (picture) picture.onerror = () => picture.replaceWith(frame);
  const name = createPart("span", "title", { dir: "auto" }, title);
  // Many browsers can't hyphenate, so the type shrinks until the longest word fits the card.
  const words = title.match(/[\p{Lu}\p{Ll}]+/gu) ?? [];
  name.style.setProperty("--letters", String(Math.max(1, ...words.map((word) => word.length))));
  const content = [hasPictures && (picture ?? frame), name];
  return href ? createPart("a", "link", { href }, ...content) : createPart("button", "link", {}, ...content);
}
