/** Creates an element that a page can style as `::part(name)`. Texts become text nodes, never markup. */
export function createPart<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  part: string,
  properties: Partial<HTMLElementTagNameMap[Tag]> = {},
  ...children: (Node | string | false | null | undefined)[]
): HTMLElementTagNameMap[Tag] {
  const element = Object.assign(document.createElement(tag), properties);
  element.setAttribute("part", part);
  element.append(...children.filter((child): child is Node | string => !!child));
  return element;
}

/** Returns an address only if it is a web address. A catalog may hold `javascript:` ones. */
export function toWebAddress(value: unknown): string | undefined {
  if (typeof value !== "string" || !value) return undefined;
  // `URL.canParse` came only with Safari 17.
  try {
    const { protocol, href } = new URL(value, document.baseURI);
    return protocol === "https:" || protocol === "http:" ? href : undefined;
  } catch {
    return undefined;
  }
}
