// Tells the site's other tabs that the user has made a privacy choice. Nothing is stored for that.

import type { Schemas } from "./types.js";

/** With the revision, another tab of the same user reads no replica that lacks the choice. */
export interface ChoiceNotice {
  subject?: string;
  revision?: string;
  /** It replaces an earlier refusal that such a tab could not deliver. */
  choice?: Schemas["PutConsentRequest"];
}

let channel: BroadcastChannel | undefined;

/** All clients of a page share one channel, so they hear only other pages. */
function openChannel(): BroadcastChannel | undefined {
  if (globalThis.window?.BroadcastChannel) channel ??= new BroadcastChannel("bailiwick");
  return channel;
}

export function tellOtherTabs(notice: ChoiceNotice): void {
  openChannel()?.postMessage(notice);
}

export function listenToOtherTabs(listener: (notice: ChoiceNotice) => void, signal: AbortSignal): void {
  openChannel()?.addEventListener("message", ({ data }) => listener(data as ChoiceNotice), { signal });
}
