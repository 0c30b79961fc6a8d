import type { Schemas } from "../types.js";
import { toWebAddress } from "./dom.js";

/** A gap such as `{title}`, or `{regular_price:money}`. */
const GAP = /\{([\w.-]+)(:money)?\}/g;
const WHOLE_GAP = new RegExp(`^${GAP.source}$`);
/** The attributes whose values no browser runs or fetches. */
const TEXT_ATTRIBUTES = /^(alt|title|value|class|aria-.+|data-.+)$/;
const ADDRESS_ATTRIBUTES = ["a href", "img src"];
const OWN_VALUES = ["item", "title"];

export type CardValues = Map<string, Schemas["AttributeValue"] | undefined>;

/** The shop's own card: a `<template>` in the row. Values become text or web addresses, never markup. */
export class CardTemplate {
  readonly #template: HTMLTemplateElement;

  constructor(template: HTMLTemplateElement) {
    this.#template = template;
  }

  static fromRow(row: Element): CardTemplate | undefined {
    const template = row.querySelector<HTMLTemplateElement>(":scope > template");
    return template ? new CardTemplate(template) : undefined;
  }

  /** Returns the attributes of the catalog that the card needs. */
  listAttributes(): string[] {
    const { content } = this.#template;
    const names = [...content.querySelectorAll<HTMLElement>("[data-if]")].map(({ dataset }) => dataset.if ?? "");
    for (const { nodeValue } of listFillableNodes(content)) {
      for (const [, name = "", money] of nodeValue?.matchAll(GAP) ?? []) names.push(name, money ? "currency" : "");
    }
    return names.filter((name) => name && !OWN_VALUES.includes(name));
  }

  render(values: CardValues, formatPrice: (price: number) => string): DocumentFragment {
    // The copy belongs to the template's document, which loads no picture.
    const card = this.#template.content.cloneNode(true) as DocumentFragment;
    const read = (name: string, money?: string) => {
      const value = values.get(name) ?? "";
      if (typeof value === "number" && (money || name === "price")) return formatPrice(value);
      return [value].flat().join(", ");
    };
    for (const element of card.querySelectorAll<HTMLElement>("[data-if]")) {
      if (!read(element.dataset.if ?? "")) element.remove();
    }
    for (const node of listFillableNodes(card)) fillNode(node, read);
    return card;
  }
}

/** Returns the texts and attributes that have a gap. Scripts and style sheets have none. */
function listFillableNodes(content: DocumentFragment): Node[] {
  const elements = [...content.querySelectorAll("*")].filter((element) => !element.closest("script, style"));
  const texts = [content, ...elements].flatMap((parent) => [...parent.childNodes]);
  return [
    ...texts.filter(({ nodeType }) => nodeType === Node.TEXT_NODE),
    ...elements.flatMap((element) => [...element.attributes]),
  ].filter(({ nodeValue }) => nodeValue?.match(GAP));
}

function fillNode(node: Node, read: (name: string, money?: string) => string): void {
  const pattern = node.nodeValue ?? "";
  const fill = (encode: (text: string) => string) =>
    pattern.replace(GAP, (_, name: string, money?: string) => encode(read(name, money)));
  if (!(node instanceof Attr) || TEXT_ATTRIBUTES.test(node.name)) {
    node.nodeValue = fill(String);
    return;
  }
  const isAddress = ADDRESS_ATTRIBUTES.includes(`${node.ownerElement?.localName} ${node.name}`);
  const address = isAddress && toWebAddress(fill(WHOLE_GAP.test(pattern) ? String : encodeURIComponent));
  if (address) node.value = address;
  else node.ownerElement?.removeAttributeNode(node);
}
