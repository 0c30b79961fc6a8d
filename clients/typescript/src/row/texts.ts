import type { Bailiwick } from "../client.js";
import type { List, Schemas } from "../types.js";
import { ENGLISH, LANGUAGES } from "./built-in.js";

/** With these notices, the items are not what the row's name promises. */
const SUBSTITUTE_NOTICES = ["signal_missing", "too_few_users"];

type Texts = Record<string, string>;

/** The texts of a row: the page's own, else the shop's, else those of the language. */
export class RowTexts {
  /** The language of the texts, unless they are English. */
  language?: string;
  /** The shop of the user's home. It is absent if home did not answer. */
  shop?: Schemas["Shop"];
  /** False if a stand-in may have taken the place of the shop's consent question. */
  isComplete = false;
  readonly #wanted: string;
  readonly #ofPage: Texts;
  #texts: Texts = ENGLISH;

  constructor(ofPage: Texts, tag = "") {
    this.#ofPage = ofPage;
    this.#wanted = LANGUAGES.find((own) => own === tag.toLowerCase().split(/[-_]/)[0]) ?? "en";
  }

  /** Returns the language's file. The script has the English one. */
  async loadFile(client: Bailiwick, isOffline = false): Promise<Texts | undefined> {
    if (this.#wanted === "en") return ENGLISH;
    return (await client.loadDocument(`/assets/row-texts/${this.#wanted}.json`, isOffline ? "device" : "nearest")) as Texts;
  }

  /** Loads the texts for a list. It waits for no edge that the list shows to be unreachable. */
  async loadFor(client: Bailiwick, list: List): Promise<void> {
    const isHomeAway = list.is_kept ?? list.decision?.reason_codes.includes("HOME_UNREACHABLE");
    const shop = client.loadDocument(`/v1/shop?language=${this.#wanted}`, isHomeAway ? "device" : "home");
    const file = await this.loadFile(client, list.is_kept);
    this.shop = (await shop) as Schemas["Shop"] | undefined;
    this.isComplete = !!file && !!this.shop;
    if (file && file !== ENGLISH) this.language = this.#wanted;
    const own = this.shop?.texts?.[this.#wanted];
    this.#texts = { ...ENGLISH, ...file, ...own };
    const name = this.shop?.name;
    for (const reason of ["boosted", "pinned"]) {
      const named = name && this.find(`by_shop.${reason}`, { name });
      if (named) this.#texts[`reason.${reason}`] = own?.[`reason.${reason}`] ?? named;
    }
  }

  get(key: keyof typeof ENGLISH, values?: Texts): string {
    return this.find(key, values) ?? key;
  }

  /** A page may leave out `row.` and `reason.` in its keys. */
  find(key: string, values: Texts = {}): string | undefined {
    const text = this.#ofPage[key] ?? this.#ofPage[key.replace(/^(row|reason)\./, "")] ?? this.#texts[key];
    // The isolates keep "12 Pencils" or a phone number in order in an Arabic sentence.
    const isolated = this.language === "ar" ? text?.replace(/\{\w+\}/g, "\u2068$&\u2069") : text;
    return isolated?.replace(/\{(\w+)\}/g, (gap, name: string) => values[name] ?? gap);
  }

  chooseHeading(list: List | undefined): string {
    const isSubstitute = list?.notices.some(({ key }) => SUBSTITUTE_NOTICES.includes(key));
    const ofRow = list && !isSubstitute ? this.#findHeading(list) : undefined;
    return this.#ofPage.heading ?? ofRow ?? this.get("row.heading");
  }

  /** A named row may have a heading of its own. A built-in row has another kind only in an experiment. */
  #findHeading({ row, kind = row }: List): string | undefined {
    const key = `row.heading_${row}`;
    return (key in ENGLISH ? undefined : this.find(key)) ?? this.find(`row.heading_${kind}`);
  }

  /** Returns the sentence above the cards, which says why they are not what the user may expect. */
  chooseNote({ is_kept, notices, decision }: List): string {
    if (is_kept) return this.get("row.kept");
    if (notices.some(({ key }) => key === "home_unreachable")) return this.get("row.home_unreachable");
    return decision?.profile_source === "visitor_slice" ? this.get("row.visit_only") : "";
  }

  explain(reasons: Schemas["Why"][]): string {
    const why = chooseReason(reasons);
    return why ? (this.find(`reason.${why.key}`, why.values) ?? why.text) : "";
  }
}

/** Returns an item's first reason. A pair of items says more than a pair of kinds, so it goes before that. */
export function chooseReason(reasons: Schemas["Why"][]): Schemas["Why"] | undefined {
  const [first] = reasons;
  return (first?.key === "completes" && reasons.find(({ key }) => key.startsWith("bought_with"))) || first;
}
