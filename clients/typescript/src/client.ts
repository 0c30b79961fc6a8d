import { deferWhilePrerendering, isCrawler } from "./audience.js";
import createClient, { type Client } from "openapi-fetch";

import { isRefusal, joinChoices, listAnswers, selectRefusals } from "./choices.js";
import { DeviceStore } from "./device.js";
import { PublicDocuments } from "./documents.js";
import { BailiwickError, hasKind, isTransient } from "./error.js";
import { KeptItems, KeptLists } from "./kept.js";
import { Outbox, type WaitingEvent } from "./outbox.js";
import type { paths } from "./schema.js";
import { type ChoiceNotice, listenToOtherTabs, tellOtherTabs } from "./tabs.js";
import { Transport } from "./transport.js";
import type { ClientOptions, List, NewEvent, Schemas } from "./types.js";

/** The time after which a kept list stands in for a slow answer. */
const PATIENCE_MS = 2000;
const SESSION_LENGTH_MAX = 200;
const EXCLUDE_LENGTH_MAX = 1000;
const OPT_OUT_CODES = ["USER_OFF", "CONSENT_WITHDRAWN", "CONSENT_REFUSED"];

const isBlock = ({ kind }: NewEvent) => kind === "block" || kind === "dislike";
const changesBlock = (event: NewEvent) => isBlock(event) || event.kind === "unblock";
const isUnblock = ({ kind, of }: NewEvent) => kind === "unblock" || of === "block" || of === "dislike";
const isReaction = ({ kind, log_id }: NewEvent) => !!log_id && /^(impression|view|play)$/.test(kind);

/**
 * The client of one user or guest.
 *
 * It dispatches `change` when lists that are on screen no longer hold, and `error` with all that `onError` hears.
 * If those lists must go at once, `stale` comes before `change`.
 */
export class Bailiwick extends EventTarget {
  /** Every route, typed. Its calls get the right edge, the credentials and retries. */
  readonly api: Client<paths>;
  readonly isGuest: boolean;
  readonly hasDeviceHistory: boolean;
  readonly #options: ClientOptions;
  readonly #transport: Transport;
  readonly #store: DeviceStore;
  readonly #outbox: Outbox;
  readonly #lists: KeptLists;
  readonly #documents: PublicDocuments;
  readonly #history: KeptItems;
  /** The blocks that no home has stored. They go with each request, as `exclude`. */
  readonly #blocks: KeptItems;
  readonly #listeners = new AbortController();
  #guest?: Bailiwick;
  #revision?: string;
  /** The refusals that no home has confirmed. They go out again before any event, list or permission. */
  #unsent?: Schemas["PutConsentRequest"];
  /** Grows with each choice of the user. An answer from before a choice is not kept. */
  #epoch = 0;

  constructor(options: ClientOptions) {
    super();
    const { edges, key, token, user, history, storage, storageConsent } = options;
    this.isGuest = !token && !(key && user);
    this.hasDeviceHistory = history === "device";
    this.#options = options;
    this.#transport = new Transport(options);
    this.api = createClient({ baseUrl: "https://edge.invalid", fetch: (request) => this.#transport.forward(request) });
    this.#store = new DeviceStore(JSON.stringify([edges[0], this.isGuest ? null : user?.id]), storage);
    this.#outbox = new Outbox(
      this.#store,
      () => this.#transport.edges.place,
      (events, place) => this.#deliver(events, place),
      (error) => this.#report(error),
    );
    this.#documents = new PublicDocuments(this.#store, options.fetch);
    this.#lists = new KeptLists(this.#store);
    this.#history = new KeptItems(this.#store, "history", SESSION_LENGTH_MAX);
    this.#blocks = new KeptItems(this.#store, "blocks", EXCLUDE_LENGTH_MAX);
    if (storageConsent !== undefined) this.setStorageConsent(storageConsent);
    if (typeof document !== "undefined") this.#watchPage();
  }

  /** True while the user's switch is off or their consent is refused, as far as this device knows. */
  get isOptedOut(): boolean {
    return this.#store.read("opted-out") === true;
  }

  /** A client of the same edges without the user, for the time in which they get no list. It stores nothing. */
  get guest(): Bailiwick {
    if (this.isGuest) return this;
    this.#guest ??= new Bailiwick({ ...this.#options, token: undefined, user: undefined, storageConsent: undefined });
    this.#guest.#transport.edges.location ??= this.#transport.edges.location;
    return this.#guest;
  }

  /** Returns a list. If no edge answers in time, the last list of the same request stands in until its `expires_at`. */
  recommend(request: Schemas["RecommendRequest"] = {}, patienceMs = PATIENCE_MS): Promise<List> {
    return new Promise((resolve, reject) => {
      const fallBack = () => {
        const kept = this.#lists.find(request);
        if (kept) resolve(kept);
      };
      const timer = setTimeout(fallBack, patienceMs);
      const fail = (error: Error) => {
        if (isTransient(error)) fallBack();
        reject(error);
      };
      void this.#fetchList(request)
        .then(resolve, fail)
        .finally(() => clearTimeout(timer));
    });
  }

  /**
   * Reports events. They go out in a batch after a second, or when the page is hidden.
   * Those of a prerendered page wait until somebody opens it, and those of a declared crawler are dropped.
   */
  track(...events: NewEvent[]): void {
    if (isCrawler() || deferWhilePrerendering(() => this.track(...events))) return;
    // Only the last word about an item goes out. If the device's clock is ahead, a batch loses its order.
    for (const { item } of events.filter(changesBlock)) {
      this.#outbox.discard((waiting) => waiting.item === item && changesBlock(waiting));
    }
    for (const event of events) this.#noteOnDevice(event);
    if (this.hasDeviceHistory) return;
    this.#outbox.add(this.isGuest ? events.filter(isReaction) : events);
    if (!this.isGuest) return;
    for (const { kind, item } of events.filter((event) => !isReaction(event) && !isBlock(event) && !isUnblock(event))) {
      const message = `a guest's ${kind} of ${item} is dropped: it needs a token, or a key with a user`;
      this.#report(new BailiwickError({ kind: "unauthenticated", message }));
    }
  }

  /** Sends the waiting events now. If it rejects, they go on waiting. */
  async flush(): Promise<void> {
    if (this.#unsent) await this.#sendChoice({});
    return this.#outbox.flush();
  }

  /** Answers the question of a list that has `ask`. Only the first answer counts. */
  sendFeedback(feedback: Schemas["FeedbackRequest"]): Promise<Schemas["FeedbackResponse"]> {
    return this.#transport.call("POST", "/v1/feedback", feedback);
  }

  /** Changes the user's consent or switches. An opt-out clears the device at once, even without a connection. */
  async setConsent(choice: Schemas["PutConsentRequest"]): Promise<void> {
    const isOptOut = choice.toggle === "off" || choice.consent === "withdrawn" || choice.consent === "refused";
    if (isOptOut) {
      this.#setOptedOut(true);
      this.#forgetPersonalData();
      this.#outbox.discard((event) => !isBlock(event) && !isUnblock(event));
      if (choice.consent === "withdrawn") this.setStorageConsent(false);
    } else if (listAnswers(choice).every(isRefusal)) {
      // A refusal must not wait for events, whose edge may be down.
      this.#forgetLists();
    } else {
      const refusals = selectRefusals(choice);
      if (refusals) await this.setConsent(refusals);
      // Events from before a consent must not arrive under it.
      await this.flush();
    }
    if (!this.isGuest) await this.#sendChoice(choice);
    if (choice.toggle === "on") this.#setOptedOut(false);
    this.#announceChange(choice);
  }

  /**
   * Asks again who the user is and what they allow: the next call fetches a new token, and no earlier list stands in.
   * The client does that itself when its page returns, and when the user makes a choice in another tab.
   */
  revalidate(): void {
    this.#epoch++;
    this.#transport.tokens?.clear();
    this.#lists.distrust();
    this.#store.deleteFromMemory("receipt");
    for (const type of ["stale", "change"]) this.dispatchEvent(new Event(type));
  }

  /** Says whether the app has the user's consent to store on the device. `false` deletes what is there. */
  setStorageConsent(hasConsent: boolean): void {
    if (hasConsent && !this.isGuest && !this.#options.user) {
      throw new TypeError("storage needs the option user, to tell a device's users apart offline");
    }
    this.#store.setConsent(hasConsent);
    if (!hasConsent) this.#forgetPersonalData();
    this.#outbox.schedule();
  }

  /** Erases the user on the device, and then in the cluster. A guest has no receipt. */
  async erase(): Promise<Schemas["ErasureReceipt"] | undefined> {
    this.setStorageConsent(false);
    this.#store.clear("");
    const receipt = this.isGuest
      ? undefined
      : await this.#transport.call<Schemas["ErasureReceipt"]>("DELETE", "/v1/me");
    this.#noteWrite(receipt ?? {});
    this.#announceChange();
    return receipt;
  }

  /** Returns a short token of the user, for their browser. It needs a server key. */
  mintToken(request: Schemas["CreateTokenRequest"] = {}): Promise<Schemas["UserToken"]> {
    return this.#transport.call("POST", "/v1/tokens", { guest: this.#options.user?.guest, ...request });
  }

  /** Returns the shop of the edge's domain, with the texts of one language or of all. */
  getShop(language = ""): Promise<Schemas["Shop"]> {
    return this.#transport.call("GET", `/v1/shop?language=${encodeURIComponent(language)}`);
  }

  /** Replaces the shop. It needs a server key with the scope `items:write`. */
  putShop(shop: Schemas["Shop"]): Promise<Schemas["Shop"]> {
    return this.#transport.call("PUT", "/v1/shop", shop);
  }

  /** Returns a fresh link to *My data*, if the user's tokens come with `data_page`. */
  async findDataPage(): Promise<string | null | undefined> {
    return (await this.#transport.tokens?.get())?.dataPage;
  }

  /** Returns public JSON for a row: from the user's home, from the nearest edge, or as the device has kept it. */
  async loadDocument(path: string, source: "home" | "nearest" | "device"): Promise<unknown> {
    const edge = source === "device" ? undefined : await this.#transport.edges.find(source);
    return this.#documents.load(edge, path);
  }

  /** Stops watching the page, and sends the waiting events. */
  async close(): Promise<void> {
    this.#listeners.abort();
    await Promise.all([this.flush(), this.#guest?.close()]);
  }

  async #sendChoice(choice: Schemas["PutConsentRequest"]): Promise<void> {
    const body = joinChoices(this.#unsent, choice);
    const unsent = (this.#unsent = selectRefusals(body));
    let isSettled = true;
    try {
      this.#noteWrite(await this.#transport.call<Schemas["Consent"]>("PUT", "/v1/me/consent", body));
    } catch (error) {
      isSettled = hasKind(error, "invalid", "refused");
      throw error;
    } finally {
      if (isSettled && this.#unsent === unsent) this.#unsent = undefined;
    }
  }

  async #fetchList(request: Schemas["RecommendRequest"]): Promise<List> {
    if (this.#unsent) await this.#sendChoice({});
    const [epoch, revision] = [this.#epoch, this.#revision];
    const body = {
      revision,
      receipt: this.#store.read("receipt"),
      // A server's hour is not its user's.
      local_hour: this.#options.key ? undefined : new Date().getHours(),
      ...request,
      session: this.#history.list(request.session),
      exclude: this.#blocks.list(request.exclude),
    };
    let list;
    try {
      list = await this.#transport.call<List>("POST", "/v1/recommendations", body);
    } catch (error) {
      // The revision is of a cluster that has since been restored.
      if (!revision || !hasKind(error, "stale")) throw error;
      this.#revision = undefined;
      return this.#fetchList(request);
    }
    await this.#transport.edges.adopt("home", list.home_edge);
    await this.#transport.edges.adopt("events", list.event_edge);
    if (epoch !== this.#epoch) return list;
    // The user may have chosen on another device.
    const codes = OPT_OUT_CODES.filter((code) => list.decision?.reason_codes.includes(code));
    // In advertising or a notification, `USER_OFF` may mean the switch of that purpose alone.
    const isAmbiguous = (request.purpose || "feed") !== "feed" && codes.join() === "USER_OFF";
    if (isAmbiguous) this.#lists.removePurpose(request.purpose);
    else if (!this.isGuest) this.#setOptedOut(codes.length > 0);
    this.#noteWrite(list);
    this.#lists.keep(request, list);
    return list;
  }

  async #deliver(events: WaitingEvent[], place?: string): Promise<void> {
    if (this.#unsent) await this.#sendChoice({});
    const body = { events, receipt: this.#store.read("receipt") };
    try {
      const answer = await this.#transport.call<Schemas["RecordEventsResponse"]>("POST", "/v1/events", body, { place });
      this.#noteWrite(answer);
      for (const [at, event] of events.entries()) {
        const fault = answer.errors.find(({ field }) => field.startsWith(`events[${at}]`));
        if (fault) this.#report(new BailiwickError({ kind: "invalid", message: fault.error, field: fault.field }));
        // A buffered block holds only once home has it.
        else if (isBlock(event) && !answer.stored.startsWith("buffer")) this.#blocks.remove(event.item);
      }
    } catch (error) {
      if (isTransient(error) && this.#transport.edges.isAbroad) await this.#sendBlocksHome(events);
      if (!hasKind(error, "invalid", "refused")) throw error;
      this.#report(error);
    }
  }

  /** A block is a privacy choice, so it must not wait for the domain of a trip. A dislike's rating does. */
  async #sendBlocksHome(waiting: WaitingEvent[]): Promise<void> {
    const events = waiting.filter(isBlock).map(({ id, at, item }) => ({ id, at, item, kind: "block" }));
    if (events.length) await this.#transport.call("POST", "/v1/events", { events }, { destination: "home" });
  }

  #report(error: Error): void {
    const { onError = console.warn } = this.#options;
    onError(error);
    this.dispatchEvent(new CustomEvent("error", { detail: error, cancelable: true }));
  }

  #noteOnDevice(event: NewEvent): void {
    if (isBlock(event)) {
      this.#blocks.add(event.item);
      this.#lists.removeItem(event.item);
      this.#history.remove(event.item);
    } else if (isUnblock(event)) {
      this.#blocks.remove(event.item);
    } else if (event.kind === "undo") {
      this.#history.remove(event.item);
    } else if (this.hasDeviceHistory && !this.isOptedOut && event.kind !== "impression") {
      this.#history.add(event.item);
    }
  }

  #noteWrite({ receipt, revision }: { receipt?: string | null; revision?: string | null }): void {
    if (receipt) this.#store.write("receipt", receipt);
    if (revision) this.#revision = revision;
  }

  #setOptedOut(isOptedOut: boolean): void {
    if (isOptedOut === this.isOptedOut) return;
    this.#store.write("opted-out", isOptedOut);
    this.#lists.clear();
    this.#history.clear();
  }

  #forgetLists(): void {
    this.#epoch++;
    this.#lists.clear();
  }

  #forgetPersonalData(): void {
    this.#forgetLists();
    this.#history.clear();
  }

  #announceChange(choice?: Schemas["PutConsentRequest"]): void {
    this.#forgetLists();
    this.dispatchEvent(new Event("change"));
    tellOtherTabs({ subject: this.#transport.tokens?.subject, revision: this.#revision, choice });
  }

  #followOtherTab({ subject, revision, choice = {} }: ChoiceNotice): void {
    if (subject === this.#transport.tokens?.subject) {
      this.#noteWrite({ revision });
      this.#unsent &&= selectRefusals(joinChoices(this.#unsent, choice));
    }
    this.revalidate();
  }

  #watchPage(): void {
    const { signal } = this.#listeners;
    const flush = () => void this.flush().catch(() => undefined);
    addEventListener("online", () => this.#transport.edges.clearPenalties(), { signal });
    // Phones often end a hidden page without `pagehide`.
    for (const type of ["online", "pagehide", "visibilitychange"]) addEventListener(type, flush, { signal });

    // While a page was out of sight, the user may have logged out or withdrawn a consent. These listeners capture, so
    // that they run before those of rows.
    const first = { signal, capture: true };
    addEventListener("pageshow", ({ persisted }) => persisted && this.revalidate(), first);
    addEventListener("prerenderingchange", () => this.revalidate(), first);
    addEventListener("visibilitychange", () => document.hidden || this.#transport.tokens?.clear(), first);
    listenToOtherTabs((notice) => this.#followOtherTab(notice), signal);
    // The Back button has loaded the page anew, perhaps as it was before a logout.
    const navigation = performance.getEntriesByType?.("navigation")[0] as PerformanceNavigationTiming | undefined;
    if (navigation?.type === "back_forward") this.#lists.distrust();
  }
}
