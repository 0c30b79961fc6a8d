// The page Products: the search, the chosen product, and the preview and the HTML of a row.

import { Catalog, describeState, nameProduct } from "./catalog.js";
import { build, buildAction, copyField, find } from "./elements.js";
import { KINDS_WITH_PRODUCT, RowEditor } from "./row-editor.js";

const PREVIEW_LENGTH = 8;
const TYPING_PAUSE_MS = 200;
const PIN_OBSTACLES = "Hiding, stock, filters and age limits beat a pin, and no product shows on its own page.";
const ARMS = {
  main: "An A/B test is running. These recommendations come from your row.",
  control: "An A/B test is running. These recommendations come from the control row.",
};

function formatPrice({ price, currency } = {}) {
  return typeof price === "number" ? `${price.toFixed(2)} ${currency ?? ""}`.trim() : price;
}

function describeProduct(product) {
  const state = describeState(product);
  const facts = [product.item, product.category?.at(-1), formatPrice(product.attributes)].filter(Boolean).join(" · ");
  return build("small", "", facts, " ", state ? build("span", "state", state) : "");
}

/** A product without a picture that loads gets an empty frame. */
function buildPicture({ attributes }) {
  const frame = build("span", "picture");
  const [src] = [attributes?.image].flat();
  if (/^https?:/i.test(src)) frame.append(Object.assign(new Image(), { src, alt: "", onerror: () => frame.replaceChildren() }));
  return frame;
}

/** Shows the HTML of a row. `sample` has the attributes of a typical product. */
function showSnippet({ name, kind }, item = "PRODUCT-ID", sample = {}) {
  const { script } = find("#snippet").dataset;
  const tag = document.createElement("bailiwick-row");
  const notes = ["Paste it once. Later pins and filters hold without a change to your page."];
  tag.setAttribute("row", name);
  if (kind === "cart") {
    tag.setAttribute("request", JSON.stringify({ context: { items: [item] } }));
    notes.push(`Your template must put the ids in the cart in place of ${item}.`);
  } else if (KINDS_WITH_PRODUCT.includes(kind)) {
    tag.setAttribute("item", item);
    notes.push(`On other product pages, put their id or SKU in place of ${item}.`);
  }
  const options = find("#snippet-options");
  const currency = options.currency.value.toUpperCase() || sample.currency;
  if (/^[A-Z]{3}$/.test(currency)) tag.setAttribute("currency", currency);
  else if (sample.price !== undefined) notes.push("For a currency sign, enter its code above.");
  if (options.link.value.includes("{item}")) tag.setAttribute("link", options.link.value.trim());
  else if (!sample.link && !sample.url) notes.push("These products have no link. Enter a pattern with {item} above.");
  options.oninput = () => showSnippet({ name, kind }, item, sample);
  find("#snippet").value = `<script src="${script}" defer></script>\n${tag.outerHTML}`;
  find("#snippet-note").textContent = notes.join(" ");
}

export class ProductsPage {
  product;
  rowName;
  catalog = new Catalog((...call) => this.callApi(...call));
  #editor = new RowEditor(this);
  #callRouter;
  /** The revision of the last change, which the next preview must include. */
  #revision;
  /** The end of the last step. Steps run in turn, so that none overwrites another. */
  #lastStep = Promise.resolve();

  constructor(callRouter) {
    this.#callRouter = callRouter;
  }

  async start() {
    const query = new URLSearchParams(location.search);
    this.rowName = query.get("row");
    try {
      const [first] = (await this.catalog.search("")).products;
      find("#no-products").hidden = Boolean(first);
      if (first) this.product = await this.catalog.fetchProduct(query.get("item") || (await this.#findBestSeller()) || first.item);
    } catch (error) {
      const advice = error.status === 403 ? " This page needs the scopes items:write and recommend. Ask for them, and log in again." : "";
      Object.assign(find("#refusal"), { hidden: false, textContent: error.message + advice });
      return find("#products").remove();
    }
    this.#watchTyping(find("#search").words, () => this.#showMatches());
    this.#watchTyping(find("#pin").product, () => this.#suggestPins());
    find("#search").onsubmit = (event) => event.preventDefault();
    find("#row").onchange = ({ target: { value } }) => this.act(() => void (this.rowName = value));
    find("#copy-snippet").onclick = () => copyField(find("#snippet"));
    return this.act(() => "");
  }

  /** Calls a route of the public API, such as `rows`, with the person's token. */
  async callApi(method, path, message) {
    const answer = JSON.parse(await this.#callRouter(`/console/v1/${path}`, message, method));
    if (["PUT", "PATCH", "DELETE"].includes(method)) this.#revision = answer.revision;
    return answer;
  }

  /** Runs a step, which may return a sentence about its outcome, and shows the new state. A failure goes to `output`. */
  act(step, output = find("#notice")) {
    const run = async () => {
      for (const earlier of document.querySelectorAll("#products output, #notice")) earlier.replaceChildren();
      const outcome = await step();
      await this.#show();
      find("#notice").replaceChildren(outcome ?? "");
    };
    find("#products").ariaBusy = "true";
    const done = this.#lastStep.then(run).catch((error) => output.replaceChildren(error.message)).then(() => {
      if (done === this.#lastStep) find("#products").ariaBusy = null;
    });
    return (this.#lastStep = done);
  }

  /** A failure shows in the preview, which makes the same call. */
  #findBestSeller() {
    return this.callApi("POST", "recommendations", { row: "popular", limit: 1 }).then(({ items }) => items?.[0]?.item, () => undefined);
  }

  #watchTyping(input, search) {
    let timer;
    input.oninput = () => {
      clearTimeout(timer);
      timer = setTimeout(() => search().catch((error) => find("#notice").replaceChildren(error.message)), TYPING_PAUSE_MS);
    };
  }

  async #suggestPins() {
    const text = find("#pin").product.value;
    const { products } = await this.catalog.search(text.trim());
    if (text !== find("#pin").product.value) return;
    find("#suggestions").replaceChildren(...products.map((product) => new Option(nameProduct(product), product.item)));
  }

  async #showMatches() {
    const text = find("#search").words.value;
    const { products, note } = await this.catalog.search(text.trim());
    if (text !== find("#search").words.value) return;
    const buildMatch = (product) => {
      const button = build("button", "", build("b", "", nameProduct(product)), describeProduct(product));
      button.onclick = async () => {
        await this.act(() => void (this.product = product));
        find("#product h2")?.focus();
      };
      return build("li", "", Object.assign(button, { ariaCurrent: String(product.item === this.product?.item) }));
    };
    find("#matches").replaceChildren(...products.map(buildMatch));
    find("#search-note").textContent = note;
  }

  #buildHideButton(product) {
    const [name, hides] = [nameProduct(product), !product.hidden];
    return buildAction(hides ? "Hide" : "Show again", name, () => this.act(async () => {
      await this.catalog.setHidden(product.item, hides);
      await this.catalog.fetchProduct(product.item);
      return hides ? `“${name}” is hidden in all rows. Find it to show it again.` : `“${name}” is no longer hidden.`;
    }));
  }

  #showProduct() {
    const { product } = this;
    find("#product").hidden = !product;
    if (!product) return;
    const title = Object.assign(build("h2", "", nameProduct(product)), { tabIndex: -1, dir: "auto" });
    find("#product").replaceChildren(buildPicture(product), build("div", "", title, describeProduct(product)), this.#buildHideButton(product));
  }

  #buildCard(card) {
    const name = nameProduct(card);
    const reasons = (card.why ?? []).map(({ text }) => build("small", "reason", text));
    const pin = buildAction("Pin", name, () => this.act(() => this.#editor.pin(card.item)));
    const title = build("div", "", build("b", "", name), " ", build("span", "muted", formatPrice(card.attributes) ?? ""), ...reasons);
    return build("li", "", buildPicture(card), title, build("span", "buttons", pin, this.#buildHideButton(card)));
  }

  /** Returns the names of the pinned products that the preview should have, and lacks. */
  async #listMissingPins({ pins = [] }, inView, cards) {
    const due = pins.filter((pin) => !pin.when && pin.position <= PREVIEW_LENGTH && (!pin.with?.length || pin.with.includes(inView)));
    const products = await Promise.all(due.map((pin) => this.catalog.fetchProduct(pin.item)));
    return products.filter((product) => product && !cards.some(({ item }) => item === product.item)).map(nameProduct);
  }

  async #buildPreview(row) {
    const needsProduct = KINDS_WITH_PRODUCT.includes(row.kind);
    const item = needsProduct ? this.product?.item : undefined;
    if (needsProduct && !item) return [build("p", "muted", "Choose a product to see this row.")];
    const context = row.kind === "cart" ? { items: [item] } : { item };
    const include = ["price", "currency", "image"];
    const request = { row: this.rowName, context, include, limit: PREVIEW_LENGTH, revision: this.#revision };
    const { items = [], notices = [], arm } = await this.callApi("POST", "recommendations", request);
    // A catalog need not have the attributes that the preview includes.
    const optional = include.filter((name) => !row.filter?.attributes?.[name]);
    const isOwn = ({ key, text }) => key === "unknown_attribute" && optional.some((name) => text.includes(`\`${name}\``));
    const missing = arm === "control" ? [] : await this.#listMissingPins(row, item, items);
    return [
      arm ? build("p", "alert calm", ARMS[arm]) : "",
      ...notices.filter((notice) => !isOwn(notice)).map(({ text }) => build("p", "alert", `${text}.`)),
      ...missing.map((name) => build("p", "alert", `“${name}” is pinned, but can't show here. ${PIN_OBSTACLES}`)),
      items.length
        ? build("ol", "", ...items.map((card) => this.#buildCard(card)))
        : build("p", "muted", "This row is empty."),
    ];
  }

  async #show() {
    const { rows = [] } = await this.callApi("GET", "rows");
    this.product &&= await this.catalog.fetchProduct(this.product.item);
    find("#named-rows").replaceChildren(...rows.filter(({ name, kind }) => name !== kind).map(({ name }) => new Option(name)));
    find("#row").value = this.rowName;
    find("#row").value ||= "together";
    this.rowName = find("#row").value;
    history.replaceState(null, "", `?${new URLSearchParams({ row: this.rowName, item: this.product?.item ?? "" })}`);
    const stored = rows.find(({ name }) => name === this.rowName);
    const row = stored ?? { name: this.rowName, kind: this.rowName };
    showSnippet(row, this.product?.item, this.product?.attributes);
    this.#showProduct();
    const preview = this.#buildPreview(row).catch((error) => [build("p", "alert", error.message)]);
    await Promise.all([this.#editor.show(row, Boolean(stored)), this.#showMatches()]);
    find("#preview").replaceChildren(...(await preview));
  }
}
