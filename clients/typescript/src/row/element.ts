import type { Bailiwick } from "../client.js";
import { isTransient } from "../error.js";
import { readExpiryMs } from "../kept.js";
import type { List, Schemas } from "../types.js";
import { CLIENT_ATTRIBUTES, findClient, readAddresses, readJson, readPriceFormat, readRequest } from "./attributes.js";
import { createCard } from "./card.js";
import { createControls } from "./controls.js";
import { createPart } from "./dom.js";
import { ImpressionWatcher } from "./impressions.js";
import { STYLE } from "./style.js";
import { RowTexts } from "./texts.js";

const RETRY_MS = 30_000;

/** The `detail` of the event `bailiwick-click`. A purchase with this `log_id` counts for the list. */
export interface RowClick {
  item: string;
  log_id: string;
  position: number;
}

/** `<bailiwick-row>`: a list with its reasons and the user's controls. */
export class BailiwickRow extends HTMLElement {
  static observedAttributes = [
    ...CLIENT_ATTRIBUTES,
    "storage",
    "row",
    "item",
    "limit",
    "request",
    "link",
    "image",
    "currency",
    "texts",
  ];

  readonly #root = this.attachShadow({ mode: "open" });
  readonly #heading = createPart("h2", "heading");
  readonly #controls = createPart("div", "controls");
  readonly #cards = createPart("ul", "list", { role: "list" });
  readonly #note = createPart("p", "note");
  readonly #status = createPart("p", "status", { role: "status" });
  readonly #body = createPart("div", "body", { hidden: true });
  readonly #impressions = new ImpressionWatcher();
  #texts = new RowTexts({});
  #ownClient?: Bailiwick;
  #activeClient?: Bailiwick;
  #storage: string | null = null;
  #list?: List;
  #listeners?: AbortController;
  #timer?: number;
  /** Counts the loads. Only the last one may show its list. */
  #loads = 0;

  constructor() {
    super();
    const title = Object.assign(document.createElement("slot"), { id: "title", name: "heading" });
    title.append(this.#heading);
    this.#cards.setAttribute("aria-labelledby", title.id);
    this.#body.append(createPart("div", "header", {}, title, this.#controls), this.#note, this.#cards);
    this.#root.adoptedStyleSheets = [STYLE];
    this.#root.append(this.#body, this.#status);
    // A page may have set `client` before this script ran. That property would hide the setter.
    if (Object.hasOwn(this, "client")) {
      this.#ownClient = this.client;
      Reflect.deleteProperty(this, "client");
    }
  }

  /** The row's client. A page can use it for its own events, or set another. */
  get client(): Bailiwick {
    return this.#ownClient ?? findClient(this);
  }

  set client(client: Bailiwick) {
    this.#ownClient = client;
    this.#reload();
  }

  /** The list on screen. */
  get list(): List | undefined {
    return this.#list;
  }

  connectedCallback(): void {
    const { signal } = (this.#listeners = new AbortController());
    addEventListener("online", () => this.#recover(), { signal });
    addEventListener("visibilitychange", () => this.#resume(), { signal });
    this.#reload();
  }

  disconnectedCallback(): void {
    this.#listeners?.abort();
    this.#activate(undefined);
    this.#loads++;
  }

  attributeChangedCallback(name: string, before: string | null, value: string | null): void {
    if (before === value) return;
    if (name === "storage" && this.#list && !this.#list.is_kept) this.#passStorageConsent();
    else this.#reload();
  }

  readonly #reload = (): void => {
    if (this.isConnected) void this.#load(++this.#loads);
  };

  async #load(load: number): Promise<void> {
    // Attributes that change together make one request.
    await Promise.resolve();
    if (load !== this.#loads) return;
    try {
      this.#texts = new RowTexts(readJson(this, "texts"));
      this.#activate(this.client);
      // With a kept list on screen, a slow answer is worth the wait.
      const list = await this.client.recommend(readRequest(this), this.#list?.is_kept && RETRY_MS);
      if (load === this.#loads) this.#show(list);
    } catch (error) {
      if (load !== this.#loads) return;
      this.#show(undefined);
      if (isTransient(error)) this.#timer = setTimeout(this.#reload, RETRY_MS);
      this.#reportError(error);
    }
  }

  /** Changes the client. The last user's list goes at once. */
  #activate(client: Bailiwick | undefined): void {
    if (client !== this.#activeClient) {
      this.#activeClient?.removeEventListener("change", this.#reload);
      client?.addEventListener("change", this.#reload);
      [this.#activeClient, this.#storage] = [client, null];
      this.#show(undefined);
      this.dataset.state = "loading";
    }
    this.#passStorageConsent();
  }

  /** Without the attribute the consent is unknown. To remove it is a withdrawal. */
  #passStorageConsent(): void {
    const storage = this.getAttribute("storage");
    if (storage !== this.#storage) this.#activeClient?.setStorageConsent(storage === "granted");
    this.#storage = storage;
  }

  #recover(): void {
    if (!this.#list || this.#list.is_kept) this.#reload();
  }

  /** Timers stand still while a device sleeps, so the list may have outlived its own. */
  #resume(): void {
    this.#impressions.restart();
    if (this.#list && readExpiryMs(this.#list) <= Date.now()) this.#expire();
    else if (!document.hidden) this.#recover();
  }

  #expire(): void {
    this.#show(undefined);
    this.#reload();
  }

  #show(list: List | undefined): void {
    const [focused, client, decision] = [this.#root.activeElement, this.#activeClient, list?.decision];
    const wasInControls = this.#controls.contains(focused);
    clearTimeout(this.#timer);
    this.#impressions.clear();
    this.#list = list;
    this.#body.hidden = !list?.items.length;
    this.dataset.state = this.#body.hidden ? "empty" : list?.is_kept ? "kept" : "ready";
    this.#heading.textContent = this.#texts.get("heading");
    this.#note.textContent = list?.is_kept ? this.#texts.get("kept") : "";
    this.#cards.replaceChildren();
    this.#controls.replaceChildren();
    if (!list || !client || !decision) return;

    this.#cards.append(...this.#createCards(client, list, decision.log_id));
    this.#controls.append(
      ...createControls(client, decision, this.#texts, (choice) => void this.#choose(client, choice)),
    );
    if (focused) ((wasInControls && findFocusable(this.#controls)) || findFocusable(this.#cards))?.focus();
    // On a device whose clock is days ahead, every new list seems expired. It must not ask in a loop.
    const lifeMs = readExpiryMs(list) - Date.now();
    this.#timer = setTimeout(() => this.#expire(), lifeMs > 0 ? Math.min(lifeMs, 2 ** 31 - 1) : RETRY_MS);
    this.#emit("list", list);
  }

  #createCards(client: Bailiwick, { items }: List, log_id: string): HTMLElement[] {
    const hasPictures = items.some((ranked) => readAddresses(this, ranked).src);
    const shared = { texts: this.#texts, prices: readPriceFormat(this), hasPictures };
    return items.map((ranked, at) => {
      const place: RowClick = { item: ranked.item, log_id, position: at + 1 };
      const card = createCard(ranked, {
        ...shared,
        ...readAddresses(this, ranked),
        onClick: () => {
          this.#impressions.report(card);
          client.track({ ...place, kind: "view" });
          // An expired token can be renewed while the next page loads, but not once this one closes.
          client.flush().catch(() => undefined);
          this.#emit("click", place);
        },
        onBlock: (isBlocked, announcement) => {
          client.track({ item: ranked.item, kind: isBlocked ? "block" : "unblock" });
          this.#status.textContent = announcement;
        },
      });
      this.#impressions.watch(card, () => client.track({ ...place, kind: "impression" }));
      return card;
    });
  }

  /** After a success, the client's `change` reloads all its rows. */
  async #choose(client: Bailiwick, choice: Schemas["PutConsentRequest"]): Promise<void> {
    if (this.#controls.ariaBusy) return;
    [this.#controls.ariaBusy, this.#status.textContent] = ["true", ""];
    try {
      await client.setConsent(choice);
      this.#status.textContent = this.#texts.get("saved");
    } catch (error) {
      this.#status.textContent = this.#note.textContent = this.#texts.get("unsaved");
      this.#reportError(error);
    }
    this.#controls.ariaBusy = null;
  }

  #reportError(error: unknown): void {
    console.warn("<bailiwick-row>:", error);
    this.#emit("error", error);
  }

  #emit(name: string, detail: unknown): void {
    this.dispatchEvent(new CustomEvent(`bailiwick-${name}`, { detail, bubbles: true, composed: true }));
  }
}

function findFocusable(parent: Element): HTMLElement | null {
  return parent.querySelector("a, button");
}
