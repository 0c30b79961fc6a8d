// The things that happen once a page, however many rows it has.

import type { Bailiwick } from "../client.js";

interface AskingRow {
  /** The question for consent, as far as the row's list calls for one. */
  question: HTMLElement[];
  isLoading: boolean;
}

const askingRows = new Map<Element, AskingRow>();
const lastViews = new WeakMap<Bailiwick, string>();

/** Lets only the first row in sight ask for consent. Without `state`, the row has left the page. */
export function placeQuestion(row: Element, state?: AskingRow): void {
  if (state) askingRows.set(row, state);
  else askingRows.delete(row);
  // A row that loads keeps its turn, so the question does not jump when its list comes.
  const [first] = [...askingRows]
    .filter(([other, { question, isLoading }]) => (isLoading || question.length) && other.getClientRects().length)
    .map(([other]) => other)
    .sort((a, b) => (a.compareDocumentPosition(b) & Node.DOCUMENT_POSITION_FOLLOWING ? -1 : 1));
  for (const [other, { question, isLoading }] of askingRows) {
    // The list of a row that loads may be from before the answer.
    if (isLoading && other === first) continue;
    for (const element of question) element.hidden = other !== first;
  }
}

/** Records a view, unless it repeats the last one: that of another row, or the click that led here. */
export function recordView(client: Bailiwick, item: string): void {
  const hasHistory = !client.isGuest || client.hasDeviceHistory;
  if (hasHistory && lastViews.get(client) !== item) client.track({ item, kind: "view" });
  noteView(client, item);
}

export function noteView(client: Bailiwick, item: string): void {
  lastViews.set(client, item);
}
