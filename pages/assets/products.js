// The page Products: the search, the chosen product, and the preview of a row.

import { Catalog, isHidden, nameProduct } from "./catalog.js";
import { build, buildAction, find } from "./elements.js";
import { RowEditor } from "./row-editor.js";

const PREVIEW_LENGTH = 8;
const TYPING_PAUSE_MS = 200;
const KINDS_WITH_PRODUCT = ["similar", "together", "related", "cart"];
const ARMS = {
  main: "An experiment runs. This list is your row.",
  control: "An experiment runs. This list is the row that yours is compared with.",
};

function formatPrice({ price, currency } = {}) {
  return typeof price === "number" ? `${price.toFixed(2)} ${currency ?? ""}`.trim() : price;
}

function describeProduct(product) {
  const state = isHidden(product) ? "hidden" : product.available === false && "not available";
  const facts = [product.item, product.category?.at(-1), formatPrice(product.attributes)].filter(Boolean).join(" · ");
  return build("small", "", facts, " ", state ? build("span", "state", state) : "");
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
      await this.#showMatches();
      if (query.get("item")) this.product = await this.catalog.fetchProduct(query.get("item"));
    } catch (error) {
      const advice = error.status === 403 ? " This page needs the scopes items:write and recommend. Ask for them, and log in again." : "";
      Object.assign(find("#refusal"), { hidden: false, textContent: error.message + advice });
      return find("#products").remove();
    }
    this.#watchTyping(find("#search").words, () => this.#showMatches());
    this.#watchTyping(find("#pin").product, () => this.#suggestPins());
    find("#search").onsubmit = (event) => event.preventDefault();
    find("#row").onchange = ({ target: { value } }) => this.act(() => void (this.rowName = value));
    find("#new-row").onclick = async () => {
      await this.act(() => void (this.rowName = find("#definition").kind.value));
      find("#definition").row.focus();
    };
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
    const [name, hides] = [nameProduct(product), !isHidden(product)];
    return buildAction(hides ? "Hide" : "Show again", name, () => this.act(async () => {
      const end = (await this.catalog.requireProduct(product.item)).expires_at;
      if (Date.parse(end) > Date.now() && !confirm(`“${name}” ends on ${end.slice(0, 10)}. Hiding it drops that date. Go on?`)) return "";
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
    find("#product").replaceChildren(build("div", "", title, describeProduct(product)), this.#buildHideButton(product));
  }

  #buildCard(row, card, position) {
    const name = nameProduct(card);
    const reasons = (card.why ?? []).map(({ text }) => build("small", "reason", text));
    const pin = row.name ? buildAction("Pin", name, () => this.act(() => this.#editor.pin(card.item, position))) : "";
    const title = build("div", "", build("b", "", name), " ", build("span", "muted", formatPrice(card.attributes) ?? ""), ...reasons);
    return build("li", "", title, build("span", "buttons", pin, this.#buildHideButton(card)));
  }

  async #buildPreview(row) {
    const item = this.product?.item;
    if (!item && KINDS_WITH_PRODUCT.includes(row.kind)) return [build("p", "muted", "Choose a product to see this row.")];
    const context = row.kind === "cart" ? { items: [item] } : { item };
    const include = ["price", "currency"];
    const request = { row: this.rowName, context, include, limit: PREVIEW_LENGTH, revision: this.#revision };
    const { items = [], notices = [], arm } = await this.callApi("POST", "recommendations", request);
    // A catalog need not have the attributes that the preview includes.
    const optional = include.filter((name) => !row.filter?.attributes?.[name]);
    const isOwn = ({ key, text }) => key === "unknown_attribute" && optional.some((name) => text.includes(`\`${name}\``));
    return [
      arm ? build("p", "alert calm", ARMS[arm]) : "",
      ...notices.filter((notice) => !isOwn(notice)).map(({ text }) => build("p", "alert", `${text}.`)),
      items.length
        ? build("ol", "", ...items.map((card, index) => this.#buildCard(row, card, index + 1)))
        : build("p", "muted", "This row is empty."),
    ];
  }

  async #show() {
    const { rows = [] } = await this.callApi("GET", "rows");
    this.product &&= await this.catalog.fetchProduct(this.product.item);
    find("#named-rows").replaceChildren(...rows.map(({ name }) => new Option(name)));
    find("#row").value = this.rowName;
    find("#row").value ||= "together";
    this.rowName = find("#row").value;
    history.replaceState(null, "", `?${new URLSearchParams({ row: this.rowName, item: this.product?.item ?? "" })}`);
    const row = rows.find(({ name }) => name === this.rowName) ?? { kind: this.rowName };
    this.#showProduct();
    const preview = this.#buildPreview(row).catch((error) => [build("p", "alert", error.message)]);
    await Promise.all([this.#editor.show(row), this.#showMatches()]);
    find("#preview").replaceChildren(...(await preview));
  }
}
