// The forms that change a row: its definition, its pins and its experiment.

import { nameProduct } from "./catalog.js";
import { build, buildAction, find } from "./elements.js";

export const KINDS_WITH_PRODUCT = ["similar", "together", "related", "cart"];
const RESTART_QUESTION = "This row has an A/B test. A change restarts the test and discards its figures so far. Continue?";

const toPath = (name) => `rows/${encodeURIComponent(name)}`;
const isSamePin = (one, other) => one.item === other.item && String(one.with ?? []) === String(other.with ?? []);
const isBuiltIn = (name) => [...find("#definition").kind.options].some(({ value }) => value === name);
const nameKind = (kind) => [...find("#definition").kind.options].find(({ value }) => value === kind).text;
const nameGoal = (goal) => [...find("#start-experiment").goal.options].find(({ value }) => value === goal).text.toLowerCase();

/** Moves down the pins that would share a position with this one. Pins with times may share one on purpose. */
function makeRoom(pins, pin) {
  const isRival = (other) => other !== pin && !other.when && other.position === pin.position && String(other.with ?? []) === String(pin.with ?? []);
  const rival = pins.find(isRival);
  if (!rival) return;
  rival.position += 1;
  makeRoom(pins, rival);
}

/** Writes the form's fields into a row, and leaves all others as they are. */
function applyDefinition(row, { kind, min, max, categories, fill }) {
  const readBound = (input) => (input.value === "" ? undefined : input.valueAsNumber);
  const price = { ...row.filter?.attributes?.price, min: readBound(min), max: readBound(max) };
  const hasPrice = Object.values(price).flat().some((value) => value !== undefined);
  row.kind = kind.value;
  row.fill = fill.checked ? undefined : false;
  row.filter = {
    ...row.filter,
    category: categories.value.split("\n").map((line) => line.trim()).filter(Boolean),
    attributes: { ...row.filter?.attributes, price: hasPrice ? price : undefined },
  };
}

export class RowEditor {
  #page;
  /** The definition that the form was last filled with. A pin must not wipe what was typed since. */
  #shownDefinition;

  constructor(page) {
    this.#page = page;
    const connect = (selector, change) => find(selector).addEventListener("submit", (event) => {
      event.preventDefault();
      page.act(() => change(event.target.elements), event.target.querySelector("output"));
    });
    connect("#definition", (fields) => this.#saveDefinition(fields));
    connect("#pin", ({ product }) => this.pin(product.value.trim()));
    connect("#start-experiment", ({ kind, share, goal }) => this.#changeRow("The A/B test is running.", (row) => {
      row.experiment = { kind: kind.value, share: share.valueAsNumber / 100, goal: goal.value || undefined };
    }));
    connect("#end-experiment", () => this.#changeRow("The A/B test has ended. All users get your row.", (row) => {
      delete row.experiment;
    }));
    find("#restart-experiment").onclick = () => page.act(() => this.#changeRow("The A/B test has restarted.", (row) => {
      if (row.experiment) row.experiment.run = (row.experiment.run ?? 0) + 1;
    }));
    for (const button of ["#delete-row", "#reset-row"]) find(button).onclick = () => page.act(() => this.#deleteRow());
    find("#new-row").onclick = () => {
      this.#showDefinition({ kind: find("#definition").kind.value });
      for (const button of ["#delete-row", "#reset-row"]) find(button).hidden = true;
      find("#definition").row.focus();
    };
  }

  /** Reads the row afresh, so that a colleague's change stays. Returns `outcome`, unless the person backs out. */
  async #changeRow(outcome, edit) {
    const name = this.#page.rowName;
    const path = toPath(name);
    const row = await this.#page.callApi("GET", path).catch((error) => {
      if (error.status === 404 && isBuiltIn(name)) return { kind: name };
      throw error;
    });
    const wasTested = Boolean(row.experiment);
    edit(row);
    if (wasTested && row.experiment && !confirm(RESTART_QUESTION)) return "";
    await this.#page.callApi("PUT", path, row);
    return outcome;
  }

  async #saveDefinition(fields) {
    const name = fields.row.value.trim();
    const outcome = `The row “${name}” is saved.`;
    if (fields.row.readOnly) return this.#changeRow(outcome, (row) => applyDefinition(row, fields));
    const { rows = [] } = await this.#page.callApi("GET", "rows");
    if (isBuiltIn(name) || rows.some((row) => row.name === name)) throw new Error(`There is a row “${name}” already. Choose another name.`);
    const row = {};
    applyDefinition(row, fields);
    await this.#page.callApi("PUT", toPath(name), row);
    this.#page.rowName = name;
    return outcome;
  }

  async #deleteRow() {
    const name = this.#page.rowName;
    const question = isBuiltIn(name)
      ? `Reset the row “${name}”? It loses its pins, filters and A/B test.`
      : `Delete the row “${name}”? Pages that ask for it get an error.`;
    if (!confirm(question)) return "";
    await this.#page.callApi("DELETE", toPath(name));
    return `The row “${name}” is ${isBuiltIn(name) ? "reset" : "deleted"}.`;
  }

  /** Pins the product with this id, SKU or title. If it is pinned already, it moves and keeps its times. */
  async pin(text) {
    const position = find("#pin").position.valueAsNumber || 1;
    const product = await this.#page.catalog.requireProduct(text);
    const subject = find("#pin").only.checked && !find("#pin-subject").parentElement.hidden ? this.#page.product : undefined;
    const pin = { item: product.item, position, with: subject && [subject.item] };
    const condition = subject ? `, only with “${nameProduct(subject)}”` : "";
    return this.#changeRow(`“${nameProduct(product)}” is pinned at position ${position}${condition}.`, (row) => {
      const earlier = row.pins?.find((other) => isSamePin(other, pin));
      if (earlier) earlier.position = position;
      else row.pins = [...(row.pins ?? []), pin];
      makeRoom(row.pins, earlier ?? pin);
    });
  }

  async #buildPin(pin) {
    const fetchName = async (id) => nameProduct((await this.#page.catalog.fetchProduct(id)) ?? { item: `${id} (not in the catalog)` });
    const [name, ...subjects] = await Promise.all([pin.item, ...(pin.with ?? [])].map(fetchName));
    const terms = [
      pin.position ? `Position ${pin.position}` : "First free position",
      subjects.length ? `only with ${subjects.join(" or ")}` : "on every page",
      ...(pin.when ? ["at set times"] : []),
    ];
    const unpin = () => this.#changeRow(`“${name}” is no longer pinned.`, (row) => {
      row.pins = row.pins?.filter((other) => JSON.stringify(other) !== JSON.stringify(pin));
    });
    const text = build("span", "", name, build("small", "", terms.join(", ")));
    return build("li", "", text, buildAction("Unpin", name, () => this.#page.act(unpin)));
  }

  #showDefinition({ name = "", kind, filter, fill }) {
    const { min = "", max = "" } = filter?.attributes?.price ?? {};
    const values = { row: name, kind, min, max, categories: filter?.category?.join("\n") ?? "" };
    const definition = JSON.stringify([values, fill]);
    if (definition === this.#shownDefinition) return;
    this.#shownDefinition = definition;
    const fields = find("#definition").elements;
    for (const [field, value] of Object.entries(values)) fields[field].value = value;
    fields.row.readOnly = name !== "";
    fields.kind.disabled = isBuiltIn(name);
    fields.fill.checked = fill !== false;
  }

  /** Shows a row. A built-in one is stored only once it is changed. */
  async show(row, isStored) {
    // The HTML of other rows names no product, so a pin for one product would never show.
    const product = KINDS_WITH_PRODUCT.includes(row.kind) ? this.#page.product : undefined;
    const states = [row.experiment ? "tested" : "untested"];
    if (isStored) states.push(isBuiltIn(row.name) ? "changed" : "named");
    for (const part of document.querySelectorAll("[data-for]")) part.hidden = !states.includes(part.dataset.for);
    this.#showDefinition(row);
    find("#pin-subject").textContent = product ? `“${nameProduct(product)}”` : "";
    find("#pin-subject").parentElement.hidden = !product;
    if (row.experiment) {
      const { share = 0.5, kind = "popular", goal } = row.experiment;
      const split = `${Number((100 * share).toFixed(2))} % of the users get “${nameKind(kind)}” instead`;
      find("#arms").textContent = goal ? `At the start, ${split}. They move to the row with more ${nameGoal(goal)}.` : `${split}.`;
      find("#result").search = new URLSearchParams({ row: row.name });
    }
    const pins = [];
    for (const pin of row.pins ?? []) pins.push(await this.#buildPin(pin));
    find("#pins").replaceChildren(...pins);
  }
}
