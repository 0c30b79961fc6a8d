const TEXTS = {
  heading: "Recommended for you",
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

  explain(why: { key: string; text: string; values: Record<string, string> }): string {
    const template = this.#replacements.get(why.key);
    return template === undefined ? why.text : fillIn(template, why.values);
  }
}

function fillIn(template: string, values: Record<string, string>): string {
  return template.replace(/\{(\w+)\}/g, (gap, name: string) => values[name] ?? gap);
}
