import { createPart } from "./dom.js";
import type { RowTexts } from "./texts.js";

/** The buttons that scroll the cards for a mouse. A keyboard scrolls them by its focus, so it skips these. */
export class Arrows {
  readonly previous = createPart("button", "arrow previous", { tabIndex: -1, onclick: () => this.#scroll(-1) });
  readonly next = createPart("button", "arrow next", { tabIndex: -1, onclick: () => this.#scroll(1) });
  readonly #cards: HTMLElement;

  constructor(cards: HTMLElement) {
    this.#cards = cards;
    cards.addEventListener("scroll", () => this.#hideAtEnds());
    new ResizeObserver(() => this.#hideAtEnds()).observe(cards);
  }

  update(texts: RowTexts): void {
    [this.previous.ariaLabel, this.next.ariaLabel] = [texts.get("row.previous"), texts.get("row.next")];
    this.#hideAtEnds();
  }

  #hideAtEnds(): void {
    const { scrollLeft, scrollWidth, clientWidth } = this.#cards;
    this.previous.hidden = Math.abs(scrollLeft) < 1;
    this.next.hidden = Math.abs(scrollLeft) + clientWidth >= scrollWidth - 1;
  }

  #scroll(pages: number): void {
    const sign = getComputedStyle(this.#cards).direction === "rtl" ? -1 : 1;
    const behavior = matchMedia("(prefers-reduced-motion: reduce)").matches ? "instant" : "smooth";
    this.#cards.scrollBy({ left: sign * pages * 0.8 * this.#cards.clientWidth, behavior });
  }
}
