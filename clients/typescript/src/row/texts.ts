import type { List, Schemas } from "../types.js";

const HEADINGS = new Map([
  ["similar", "Similar items"],
  ["together", "Goes well with this"],
  ["related", "You may also like"],
  ["cart", "Goes well with your cart"],
  ["popular", "Popular"],
  ["trending", "Trending now"],
  ["new", "New arrivals"],
  ["again", "Take another look"],
]);
/** With these notices, the items are not what the row's name promises. */
const SUBSTITUTE_NOTICES = ["signal_missing", "too_few_users"];

const TEXTS = {
  heading: "Recommended for you",
  previous: "Previous items",
  next: "More items",
  completes: "of a kind that goes with this kind",
  less: "Less of this",
  hidden: "{title} is hidden.",
  undo: "Undo",
  restored: "{title} is back.",
  personalize: "Personalize",
  ask: "May we use what you view and buy to choose these for you?",
  allow: "Allow",
  refuse: "No, thanks",
  reconsider: "Allow use of my history",
  withdraw: "Withdraw consent",
  parental: "A parent must agree before we use your history.",
  saved: "Your choice is saved.",
  unsaved: "Your choice could not be saved. Please try again.",
  kept: "Poor connection. This list is from earlier.",
};

/** The words of a row. A page replaces them by name, and a reason by its key. */
export class RowTexts {
  readonly #replacements: Map<string, string>;

  constructor(replacements: Record<string, string>) {
    this.#replacements = new Map(Object.entries(replacements));
  }

  get(name: keyof typeof TEXTS, values: Record<string, string> = {}): string {
    return fillIn(this.#replacements.get(name) ?? TEXTS[name], values);
  }

  chooseHeading(list: List | undefined): string {
    const isSubstitute = list?.notices.some(({ key }) => SUBSTITUTE_NOTICES.includes(key));
    const ofRow = list && !isSubstitute ? HEADINGS.get(list.row) : undefined;
    return this.#replacements.get("heading") ?? ofRow ?? TEXTS.heading;
  }

  /** Returns an item's first reason. A pair of items says more than a pair of kinds, so it goes before that. */
  explain(reasons: Schemas["Why"][]): string {
    const [first] = reasons;
    if (first?.key !== "completes") return first ? this.#translate(first) : "";
    const pair = reasons.find(({ key }) => key.startsWith("bought_with"));
    return pair ? this.#translate(pair) : this.get("completes", first.values);
  }

  #translate(why: Schemas["Why"]): string {
    const template = this.#replacements.get(why.key);
    return template === undefined ? why.text : fillIn(template, why.values);
  }
}

function fillIn(template: string, values: Record<string, string>): string {
  return template.replace(/\{(\w+)\}/g, (gap, name: string) => values[name] ?? gap);
}
