import type { Schemas } from "../types.js";
import { createPart } from "./dom.js";
import type { RowTexts } from "./texts.js";

export interface CardOptions {
  texts: RowTexts;
  href?: string;
  src?: string;
  prices: Intl.NumberFormat;
  /** True if any card of the row has a picture. The others then get an empty frame. */
  hasPictures: boolean;
  onClick: () => void;
  onBlock: (isBlocked: boolean, announcement: string) => void;
}

/** Creates the card of an item. "Less of this" leaves an undo in its place, so nothing moves under the pointer. */
export function createCard(ranked: Schemas["RankedItem"], options: CardOptions): HTMLElement {
  const { texts, prices, onBlock } = options;
  const title = ranked.title || ranked.item;
  const [price, [why]] = [ranked.attributes.price, ranked.why];
  const createButton = (name: "less" | "undo") => {
    const onclick = () => setBlocked(name === "less");
    return createPart(
      "button",
      `button ${name}`,
      { onclick, ariaLabel: `${texts.get(name)}: ${title}` },
      texts.get(name),
    );
  };
  const [less, undo] = [createButton("less"), createButton("undo")];
  const front = [
    createLink(title, options),
    createPart("span", "price", {}, typeof price === "number" ? prices.format(price) : price?.toString()),
    createPart("span", "reason", {}, why && texts.explain(why)),
    less,
  ];
  const back = [createPart("span", "hidden", {}, texts.get("hidden", { title })), undo];
  const card = createPart("li", "card", {}, ...front);

  function setBlocked(isBlocked: boolean) {
    card.replaceChildren(...(isBlocked ? back : front));
    card.part.toggle("blocked", isBlocked);
    (isBlocked ? undo : less).focus();
    onBlock(isBlocked, texts.get(isBlocked ? "hidden" : "restored", { title }));
  }
  return card;
}

/** An item without an address gets a button. The page then acts on `bailiwick-click`. */
function createLink(title: string, { href, src, hasPictures, onClick }: CardOptions): HTMLElement {
  const frame = createPart("span", "image");
  const picture = src && createPart("img", "image", { alt: "", loading: "lazy", src });
  if (picture) picture.onerror = () => picture.replaceWith(frame);
  const content = [hasPictures && (picture ?? frame), createPart("span", "title", {}, title)];
  if (!href) return createPart("button", "link", { onclick: onClick }, ...content);
  // The middle button opens a link without a `click`.
  const onauxclick = (event: MouseEvent) => {
    if (event.button === 1) onClick();
  };
  return createPart("a", "link", { href, onclick: onClick, onauxclick }, ...content);
}
