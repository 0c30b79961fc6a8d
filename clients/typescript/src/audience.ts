// Tells whether a person is looking at the page.

/** The words by which crawlers declare themselves. Cubot makes phones. */
const CRAWLER = /(?<!cu)bot\b|crawl|spider|slurp|lighthouse|inspectiontool|googleother|externalhit/i;

export function isCrawler(): boolean {
  return CRAWLER.test(globalThis.navigator?.userAgent ?? "");
}

/** Returns true if the browser only prerenders the page. It then calls `resume` once somebody opens it. */
export function deferWhilePrerendering(resume: () => void): boolean {
  const page = globalThis.document as (Document & { prerendering?: boolean }) | undefined;
  if (!page?.prerendering) return false;
  page.addEventListener("prerenderingchange", resume, { once: true });
  return true;
}
