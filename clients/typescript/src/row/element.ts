import type { Bailiwick } from "../client.js";
import { hasKind, isTransient } from "../error.js";
import { readExpiryMs } from "../kept.js";
import type { List, Schemas } from "../types.js";
import { Arrows } from "./arrows.js";
import {
  CLIENT_ATTRIBUTES,
  findClient,
  findLanguage,
  readAddresses,
  readFlag,
  readJson,
  readPriceFormat,
  readRequest,
} from "./attributes.js";
import { createCard, itemToSlot } from "./card.js";
import { createControls } from "./controls.js";
import { createPart } from "./dom.js";
import { createExplanation } from "./explanation.js";
import { createFeedback } from "./feedback.js";
import { ImpressionWatcher } from "./impressions.js";
import { noteView, placeQuestion, recordView } from "./page.js";
import { loadStyle } from "./style.js";
import { CardTemplate, type CardValues } from "./template.js";
import { chooseReason, RowTexts } from "./texts.js";

const RETRY_MS = 30_000;
/** Marks the children that the row has made from the shop's template. A copy of the row has them too. */
const CARD_MARK = "data-bailiwick-card";
/** A server that renders the page loads this module without a DOM. */
const BaseElement = globalThis.HTMLElement ?? Object;

/** The `detail` of `bailiwick-click` and `bailiwick-cart`. A purchase with this `log_id` counts for the list. */
export interface RowClick {
  item: string;
  log_id: string;
  position: number;
}

/** `<bailiwick-row>`: a list with its reasons and the user's controls. */
export class BailiwickRow extends BaseElement {
  static observedAttributes = [
    ...CLIENT_ATTRIBUTES,
    "storage",
    "row",
    "item",
    "limit",
    "fill",
    "record-view",
    "request",
    "link",
    "image",
    "currency",
    "texts",
    "lang",
  ];

  readonly #root = this.attachShadow({ mode: "open" });
  readonly #heading = createPart("h2", "heading");
  readonly #controls = createPart("div", "controls");
  readonly #cards = createPart("ul", "list", { role: "list" });
  readonly #arrows = new Arrows(this.#cards);
  readonly #reason = createPart("p", "reason shared");
  readonly #note = createPart("p", "note");
  readonly #footer = createPart("div", "footer");
  readonly #status = createPart("p", "status", { role: "status" });
  readonly #body = createPart("div", "body", { hidden: true });
  readonly #impressions = new ImpressionWatcher();
  #texts = new RowTexts({});
  #ownClient?: Bailiwick;
  #activeClient?: Bailiwick;
  #storage: string | null = null;
  #list?: List;
  /** The client that got the list on screen. It is the guest of the active client if that got none. */
  #listClient?: Bailiwick;
  #question: HTMLElement[] = [];
  #recordsView = true;
  #viewedItem?: string | null;
  #listeners?: AbortController;
  #clientListeners?: AbortController;
  #expiryTimer?: number;
  #retryTimer?: number;
  /** False while the row only checks that its list still holds. */
  #needsRender = true;
  /** Counts the loads. Only the last one may show its list. */
  #loads = 0;
  /** Whether the last load has failed for a reason that will pass. */
  #hasOutage?: boolean;

  constructor() {
    super();
    const title = Object.assign(document.createElement("slot"), { id: "title", name: "heading" });
    title.append(this.#heading);
    this.#cards.setAttribute("aria-labelledby", title.id);
    const track = createPart("div", "track", {}, this.#cards, this.#arrows.previous, this.#arrows.next);
    const header = createPart("div", "header", {}, title, this.#controls);
    this.#body.append(header, this.#note, this.#reason, track, this.#footer);
    this.#root.adoptedStyleSheets = [loadStyle()];
    const fallback = Object.assign(document.createElement("slot"), { name: "fallback" });
    this.#root.append(this.#body, fallback, this.#status);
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
    // Only a row that was on a page before has a state. Turbo and the like bring such rows back for the Back button.
    if (this.dataset.state) this.#revalidateClient();
    this.#reload();
  }

  disconnectedCallback(): void {
    this.#listeners?.abort();
    this.#activate(undefined);
    this.#loads++;
    placeQuestion(this);
  }

  attributeChangedCallback(name: string, before: string | null, value: string | null): void {
    if (before === value) return;
    if (name === "storage" && this.#list && !this.#list.is_kept) this.#passStorageConsent();
    else this.#reload();
  }

  #revalidateClient(): void {
    try {
      this.client.revalidate();
    } catch {
      // The attributes make no client, which the next load reports.
    }
  }

  readonly #reload = (): void => {
    this.#needsRender = true;
    this.#recheck();
  };

  /** Asks again. If the answer is the same, the cards stay, with their focus and their impressions. */
  #recheck(): void {
    if (!this.isConnected) return;
    clearTimeout(this.#retryTimer);
    placeQuestion(this, { question: this.#question, isLoading: true });
    void this.#load(++this.#loads);
  }

  async #load(load: number): Promise<void> {
    // Attributes that change together make one request. A page that is still being parsed may lack the template.
    await new Promise<unknown>((resolve) => {
      if (document.readyState === "loading") document.addEventListener("readystatechange", resolve, { once: true });
      else resolve(undefined);
    });
    if (load !== this.#loads) return;
    let isOutage;
    try {
      this.#recordsView = readFlag(this, "record-view");
      this.#activate(this.client);
      await this.#showList(load, this.client);
    } catch (error) {
      if (load !== this.#loads) return;
      this.#reportError(error);
      isOutage = isTransient(error);
      if (isOutage) this.#recordView();
      const hasList = await this.#showGuestList(load, error);
      if (!hasList && load === this.#loads) {
        this.#show(undefined);
        this.dataset.state = "unavailable";
      }
    }
    if (load !== this.#loads) return;
    this.#hasOutage = isOutage;
    placeQuestion(this, { question: this.#question, isLoading: false });
    // A hidden page asks when it is shown again.
    const retry = () => document.hidden || this.#recheck();
    if (isOutage || isFallback(this.#list)) this.#retryTimer = setTimeout(retry, RETRY_MS);
  }

  async #showList(load: number, client: Bailiwick): Promise<void> {
    const request = readRequest(this);
    const language = request.context?.language || findLanguage(this) || navigator.language;
    const texts = new RowTexts(readJson(this, "texts"), language);
    void texts.loadFile(client);
    // With a kept list on screen, a slow answer is worth the wait.
    const list = await client.recommend(request, this.#list?.is_kept && RETRY_MS);
    await texts.loadFor(client, list);
    if (load !== this.#loads) return;
    if (client === this.#activeClient) this.#recordView();
    if (!this.#needsRender && client === this.#listClient && summarizeList(list) === summarizeList(this.#list)) return;
    this.#texts = texts;
    this.#show(list, client);
  }

  /** Waits for the outcome of the list, since a user who is refused can't send events. */
  #recordView(): void {
    const item = this.#recordsView ? readRequest(this).context?.item : undefined;
    if (item && item !== this.#viewedItem) recordView(this.client, item);
    this.#viewedItem = item;
  }

  /** Shows a guest's list to a user who gets none, for example since the shop has no token for them. */
  async #showGuestList(load: number, cause: unknown): Promise<boolean> {
    const client = this.#activeClient;
    const mayHelp = isTransient(cause) || hasKind(cause, "unauthenticated", "refused");
    if (!client || client.isGuest || !mayHelp) return false;
    // The user may have logged out, so their list goes at once.
    if (this.#listClient === client) this.#show(undefined);
    // The page has heard of the first failure.
    return this.#showList(load, client.guest).then(
      () => true,
      () => false,
    );
  }

  /** Changes the client. The last user's list goes at once. */
  #activate(client: Bailiwick | undefined): void {
    if (client !== this.#activeClient) {
      [this.#activeClient, this.#storage, this.#viewedItem] = [client, null, undefined];
      this.#show(undefined);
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
    if (!this.#list || isFallback(this.#list) || this.#listClient !== this.#activeClient) this.#recheck();
  }

  #resume(): void {
    this.#impressions.restart();
    // Timers stand still while a device sleeps, so the list may have outlived its own.
    if (this.#list && readExpiryMs(this.#list) <= Date.now()) return this.#expire();
    if (document.hidden) return;
    // A user may have logged out in another tab, or have withdrawn on My data, which is another site and can't tell.
    if (this.#activeClient?.isGuest) this.#recover();
    else this.#recheck();
  }

  #expire(): void {
    this.#show(undefined);
    this.#reload();
  }

  /** Listens to the active client, and to the one whose list is on screen. */
  #listen(): void {
    this.#clientListeners?.abort();
    const { signal } = (this.#clientListeners = new AbortController());
    for (const client of new Set([this.#activeClient, this.#listClient])) {
      client?.addEventListener("stale", () => this.#show(undefined), { signal });
      client?.addEventListener("change", this.#reload, { signal });
      client?.addEventListener("error", (event) => this.#passError(event as CustomEvent<Error>), { signal });
    }
  }

  /** The page hears each error of a client once, from the first of its rows. */
  #passError(event: CustomEvent<Error>): void {
    if (!event.defaultPrevented) this.#emit("error", event.detail);
    event.preventDefault();
  }

  #show(list: List | undefined, client?: Bailiwick): void {
    const [focused, decision] = [this.#root.activeElement, list?.decision];
    const wasInControls = this.#controls.contains(focused);
    clearTimeout(this.#expiryTimer);
    this.#needsRender = !list;
    this.#impressions.clear();
    [this.#list, this.#listClient, this.#question] = [list, client, []];
    this.#listen();
    this.#body.hidden = !list?.items.length;
    this.dataset.state = chooseState(list);
    this.#heading.textContent = this.#texts.chooseHeading(list);
    this.#note.textContent = list ? this.#texts.chooseNote(list) : "";
    this.#cards.replaceChildren();
    this.#controls.replaceChildren();
    this.#footer.replaceChildren();
    this.#markLanguage(this.#texts.language);
    for (const card of this.querySelectorAll(`:scope > [${CARD_MARK}]`)) card.remove();
    if (!list || !client || !decision) return;

    this.#cards.append(...this.#createCards(client, list, decision.log_id));
    this.#renderTemplate(list);
    if (list.ask && !list.is_kept) {
      this.#footer.append(createFeedback(this.#texts, (useful) => this.#sendFeedback(client, decision.log_id, useful)));
    }
    this.#footer.append(createExplanation(client, list, this.#texts));
    const controls = createControls(client, list, this.#texts, (choice) => void this.#choose(client, choice));
    this.#controls.append(...controls.settings, ...controls.question);
    this.#question = controls.question;
    placeQuestion(this, { question: this.#question, isLoading: false });
    this.#arrows.update(this.#texts);
    if (focused) ((wasInControls && findFocusable(this.#controls)) || findFocusable(this.#cards))?.focus();
    // On a device whose clock is days ahead, every new list seems expired. It must not ask in a loop.
    const lifeMs = readExpiryMs(list) - Date.now();
    this.#expiryTimer = setTimeout(() => this.#expire(), lifeMs > 0 ? Math.min(lifeMs, 2 ** 31 - 1) : RETRY_MS);
    this.#emit("list", list);
  }

  /** Without a translation the row has the page's language, since the page may bring its own texts. */
  #markLanguage(language: string | undefined): void {
    for (const part of [this.#body, this.#status]) {
      part.dir = language === "ar" ? "rtl" : "";
      if (language) part.lang = language;
      else part.removeAttribute("lang");
    }
  }

  #createCards(client: Bailiwick, { items }: List, log_id: string): HTMLElement[] {
    const hasPictures = items.some((ranked) => readAddresses(this, ranked).src);
    const [reason, ...others] = items.map(({ why }) => this.#texts.explain(why));
    const isReasonShared = others.length > 0 && others.every((other) => other === reason);
    this.#reason.textContent = isReasonShared ? (reason ?? "") : "";
    const shared = { texts: this.#texts, hasPictures, isReasonShared };
    return items.map((ranked, at) => {
      const place: RowClick = { item: ranked.item, log_id, position: at + 1 };
      const card = createCard(ranked, {
        ...shared,
        ...readAddresses(this, ranked),
        formatPrice: readPriceFormat(this, ranked),
        onClick: () => {
          this.#impressions.report(card);
          client.track({ ...place, kind: "view" });
          noteView(client, ranked.item);
          // An expired token can be renewed while the next page loads, but not once this one closes.
          client.flush().catch(() => undefined);
          this.#emit("click", place);
        },
        onCart: () => {
          this.#impressions.report(card);
          if (!client.isGuest || client.hasDeviceHistory) client.track({ ...place, kind: "cart" });
          this.#emit("cart", place);
        },
        onBlock: (isBlocked, announcement) => {
          client.track(isBlocked ? { ...place, kind: "dislike" } : { item: ranked.item, kind: "unblock" });
          // A guest's list stands in, and its client tells no home.
          if (this.#hasOutage) this.#activeClient?.track({ item: ranked.item, kind: isBlocked ? "block" : "unblock" });
          this.#status.textContent = announcement;
        },
      });
      // A home without the route of the shop is of release 0.4, and refuses a reason.
      const why = this.#texts.shop && !client.isGuest ? chooseReason(ranked.why) : undefined;
      const impression = { ...place, kind: "impression", reason: why?.key, reason_item: why?.from };
      this.#impressions.watch(card, () => client.track(impression));
      return card;
    });
  }

  /** The shop's cards are children of the row, so that the page's styles and scripts reach them. */
  #renderTemplate({ items }: List): void {
    const template = CardTemplate.fromRow(this);
    if (!template) return;
    const cards = items.map((ranked) => {
      const { href: link, src: image } = readAddresses(this, ranked);
      const own = { item: ranked.item, title: ranked.title || ranked.item, link, image };
      const values: CardValues = new Map(Object.entries({ ...ranked.attributes, ...own }));
      const card = Object.assign(document.createElement("div"), { slot: itemToSlot(ranked.item) });
      card.toggleAttribute(CARD_MARK);
      card.append(template.render(values, readPriceFormat(this, ranked)));
      return card;
    });
    this.append(...cards);
  }

  /** After a success, the client's `change` reloads all its rows. */
  async #choose(client: Bailiwick, choice: Schemas["PutConsentRequest"]): Promise<void> {
    if (this.#controls.ariaBusy) return;
    [this.#controls.ariaBusy, this.#status.textContent] = ["true", ""];
    try {
      // The row shows one switch, and that of its purpose may be the one that is off.
      const purpose = readRequest(this).purpose || "feed";
      const purposes = choice.toggle === "on" && purpose !== "feed" ? { [purpose]: "on" } : undefined;
      await client.setConsent({ ...choice, purposes });
      this.#status.textContent = this.#texts.get("row.saved");
    } catch (error) {
      this.#status.textContent = this.#note.textContent = this.#texts.get("row.unsaved");
      this.#reportError(error);
    }
    this.#controls.ariaBusy = null;
  }

  async #sendFeedback(client: Bailiwick, log_id: string, useful: boolean): Promise<void> {
    try {
      await client.sendFeedback({ log_id, useful });
    } catch (error) {
      this.#reportError(error);
      throw error;
    }
  }

  #reportError(error: unknown): void {
    console.warn("<bailiwick-row>:", error);
    this.#emit("error", error);
  }

  #emit(name: string, detail: unknown): void {
    this.dispatchEvent(new CustomEvent(`bailiwick-${name}`, { detail, bubbles: true, composed: true }));
  }
}

function chooseState(list: List | undefined): string {
  if (!list) return "loading";
  if (!list.items.length) return "empty";
  return list.is_kept ? "kept" : "ready";
}

/** Returns whether an outage has shaped the list, so that a later answer may be better. */
function isFallback(list: List | undefined): boolean {
  if (!list) return false;
  const isHomeAway = list.decision?.reason_codes.includes("HOME_UNREACHABLE");
  return !!list.is_kept || !!isHomeAway || list.notices.some(({ key }) => key === "home_unreachable");
}

/** Returns all that a user can see of a list, for a comparison. */
function summarizeList(list: List | undefined): string {
  const items = list?.items.map((ranked) => ({ ...ranked, score: undefined }));
  return JSON.stringify([items, list?.decision?.reason_codes, list?.notices, list?.is_kept]);
}

function findFocusable(parent: Element): HTMLElement | null {
  return parent.querySelector(":is(a, button):not([hidden])");
}
