// The editor of a pack. The file is the only state: the forms change it, and show what it says.

import { find } from "./elements.js";

const TYPING_PAUSE_MS = 250;
const DEMANDS = ["basis", "without", "at_most", "diversity_floor", "local_share.share", "duties"];

function selectLine(source, number) {
  const lines = source.value.split("\n").slice(0, number);
  const end = lines.join("\n").length;
  source.setSelectionRange(end - lines.at(-1).length, end);
  source.focus();
}

function fillForm(form, values) {
  for (const control of form.elements) {
    if (!control.name || control === document.activeElement) continue;
    if (control.type === "checkbox") control.checked = control.name in values;
    else control.value = values[control.name] ?? "";
  }
}

/** Connects the form of a rule, and the buttons beside each rule of the file. */
function startRuleForm({ source, outline, editSource, loadSentence }) {
  const form = find("#rule");
  const readBack = () => loadSentence("/console/rule", Object.fromEntries(new FormData(form)));
  // The position of the rule that the form replaces.
  let replaced;

  // A rule for minors mostly bars profiling, so the form suggests that until the officer makes a demand of her own.
  let isSuggested = false;

  function suggestDemand({ name }) {
    const hasDemand = DEMANDS.some((demand) => form.elements[demand].value);
    if (name === "below" && !hasDemand) {
      form.elements.at_most.value = "contextual";
      isSuggested = true;
    } else if (DEMANDS.includes(name)) {
      if (isSuggested && name !== "at_most") form.elements.at_most.value = "";
      isSuggested = false;
    }
  }

  function chooseReplaced(position) {
    replaced = position;
    form.querySelector("button").textContent = position === undefined ? "Add the rule" : "Save the rule";
  }

  source.addEventListener("input", () => chooseReplaced());
  outline.onclick = ({ target: { dataset: { position, inputs } } }) => {
    if (position === undefined) return;
    chooseReplaced(inputs && position);
    if (!inputs) {
      editSource({ remove: position });
      return;
    }
    isSuggested = false;
    fillForm(form, JSON.parse(inputs));
    form.querySelector("details").open = true;
    form.querySelector("select").focus();
    readBack();
  };

  form.addEventListener("input", ({ target }) => {
    suggestDemand(target);
    readBack();
  });
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    await readBack();
    const rule = find("#sentence [data-rule]")?.dataset.rule;
    if (!rule || !(await editSource({ remove: replaced, add: rule }))) return;
    chooseReplaced();
    isSuggested = false;
    form.reset();
    find("#sentence").replaceChildren("The rule is in the draft. Add another one, or sign the draft.");
  });
}

export function startEditor({ callRouter, createLoader, showNotice, unsavedName }) {
  const [source, head, outline] = ["#source", "#pack-head", "#outline"].map(find);
  const [loadCheck, loadOutline, loadSentence] = [find("#check"), outline, find("#sentence")].map((part) => createLoader(part));
  let timer;
  // Edits run one after the other, each on the result of the one before.
  let edits = Promise.resolve();

  async function showSource() {
    const shown = source.value;
    await Promise.all([loadCheck("/console/check", shown), loadOutline("/console/outline", shown)]);
    if (source.value !== shown || source.form.inert) return;
    const values = outline.querySelector("[data-head]")?.dataset.head;
    if (values && !head.contains(document.activeElement)) fillForm(head, JSON.parse(values));
    outline.inert = false;
  }

  function noteChange() {
    // The list's positions are those of the former text.
    outline.inert = true;
    clearTimeout(timer);
    timer = setTimeout(showSource, TYPING_PAUSE_MS);
    sessionStorage.setItem(unsavedName, JSON.stringify({ base: source.defaultValue, text: source.value }));
  }

  /** Returns whether the file has changed. Until then nobody can sign it, since it lacks what the forms show. */
  async function editSource(change) {
    source.form.inert = outline.inert = true;
    const edit = async () => (source.value = await callRouter("/console/edit", { source: source.value, change }));
    const own = (edits = edits.then(edit).catch(showNotice));
    const text = await own;
    if (edits === own) source.form.inert = false;
    noteChange();
    return text !== undefined;
  }

  // Text that began from another version would undo what has changed since.
  const unsaved = JSON.parse(sessionStorage.getItem(unsavedName));
  if (unsaved?.base === source.defaultValue) source.value = unsaved.text;
  source.addEventListener("input", noteChange);
  find("#check").onclick = ({ target }) => target.dataset.line && selectLine(source, Number(target.dataset.line));

  head.addEventListener("submit", (event) => event.preventDefault());
  head.addEventListener("input", ({ target }) => {
    if (target.name !== "effective_from") editSource({ consent_age: head.consent_age.value, consent_cite: head.consent_cite.value });
    else if (target.value) editSource({ effective_from: target.value });
  });
  startRuleForm({ source, outline, editSource, loadSentence });
  showSource();
}
