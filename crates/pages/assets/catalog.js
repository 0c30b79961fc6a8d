// The catalog as the page Products sees it. It reads only as far as a search needs.

const MATCHES_MAX = 8;
const SEARCHED_ITEMS_MAX = 20_000;

export const nameProduct = (product) => product.title || product.item;

/** Returns the reason why no row shows a product, or undefined. */
export function describeState({ hidden, published_at, expires_at, available }) {
  if (hidden) return "hidden";
  if (Date.parse(published_at) > Date.now()) return "not published";
  if (Date.parse(expires_at) <= Date.now()) return "ended";
  if (available === false) return "not available";
}

const foldText = (text) => text.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase();
const toPath = (id) => `items/${encodeURIComponent(id)}`;

export class Catalog {
  #callApi;
  /** The products that were listed so far, each with the text that a search reads. */
  #entries = new Map();
  /** The id after which the list goes on. It is undefined at the list's end. */
  #next = "";

  constructor(callApi) {
    this.#callApi = callApi;
  }

  #remember(product) {
    const text = [product.item, product.title, product.category, product.skus].flat().join(" ");
    this.#entries.set(product.item, { product, text: foldText(text) });
  }

  async #readPage() {
    const after = this.#next;
    const { items = [], next } = await this.#callApi("GET", after ? `items?after_item=${encodeURIComponent(after)}` : "items");
    if (after !== this.#next) return;
    for (const product of items) this.#remember(product);
    this.#next = next;
  }

  /** Gets a product by its id or a SKU. Returns undefined if the catalog lacks it. */
  async fetchProduct(id) {
    try {
      const product = await this.#callApi("GET", toPath(id));
      if (this.#entries.has(product.item)) this.#remember(product);
      return product;
    } catch (error) {
      if (![400, 404].includes(error.status)) throw error;
    }
  }

  /** Returns the first products that have all words, and a note if these may not be all. */
  async search(text) {
    const words = foldText(text).split(/\s+/);
    const listMatches = () => [...this.#entries.values()].filter((entry) => words.every((word) => entry.text.includes(word)));
    while (this.#next !== undefined && this.#entries.size < SEARCHED_ITEMS_MAX && listMatches().length <= MATCHES_MAX) {
      await this.#readPage();
    }
    const exact = text ? await this.fetchProduct(text) : undefined;
    const others = listMatches().map((entry) => entry.product).filter((product) => product.item !== exact?.item);
    const products = exact ? [exact, ...others] : others;
    let note = "";
    if (products.length > MATCHES_MAX) note = "There are more. Type to narrow the list.";
    else if (this.#next !== undefined) note = `Words search the first ${this.#entries.size} products. An id or a SKU finds any.`;
    else if (!products.length) note = text ? `No product matches “${text}”.` : "The catalog is empty.";
    return { products: products.slice(0, MATCHES_MAX), note };
  }

  /** Returns the one product with this id, SKU or title. */
  async requireProduct(text) {
    const exact = await this.fetchProduct(text);
    if (exact) return exact;
    const namesakes = (await this.search(text)).products.filter((product) => foldText(nameProduct(product)) === foldText(text));
    if (namesakes.length === 1) return namesakes[0];
    throw new Error(namesakes.length ? `Several products are called “${text}”. Give the id.` : `The catalog has no product “${text}”.`);
  }

  setHidden(id, hides) {
    return this.#callApi("PATCH", toPath(id), { hidden: hides });
  }
}
