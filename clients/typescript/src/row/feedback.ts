import { createPart } from "./dom.js";
import type { RowTexts } from "./texts.js";

/** Returns the question "Were these useful?". It gives way to thanks once `send` has delivered an answer. */
export function createFeedback(texts: RowTexts, send: (isUseful: boolean) => Promise<unknown>): HTMLElement {
  const words = createPart("span", "feedback-question", { id: "feedback" }, texts.get("row.useful"));
  const outcome = createPart("span", "feedback-outcome", { role: "status", tabIndex: -1 });
  const group = createPart("div", "feedback", { role: "group" });
  group.setAttribute("aria-labelledby", words.id);

  async function answer(isUseful: boolean): Promise<void> {
    if (group.ariaBusy) return;
    group.ariaBusy = "true";
    try {
      await send(isUseful);
      const hasFocus = group.matches(":focus-within");
      for (const button of buttons) button.remove();
      outcome.textContent = texts.get("row.useful_thanks");
      if (hasFocus) outcome.focus();
    } catch {
      outcome.textContent = texts.get("row.unsaved");
    }
    group.ariaBusy = null;
  }

  const buttons = [
    createPart("button", "button yes", { onclick: () => void answer(true) }, texts.get("row.useful_yes")),
    createPart("button", "button no", { onclick: () => void answer(false) }, texts.get("row.useful_no")),
  ];
  group.append(words, ...buttons, outcome);
  return group;
}
