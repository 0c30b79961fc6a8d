const VISIBLE_SHARE_MIN = 0.5;
const VISIBLE_MS_MIN = 1000;

/** Reports each card once, when half of it has been on screen for a second. */
export class ImpressionWatcher {
  readonly #reports = new Map<Element, () => void>();
  readonly #timers = new Map<Element, number>();
  readonly #observer = new IntersectionObserver((entries) => entries.forEach((entry) => this.#time(entry)), {
    threshold: VISIBLE_SHARE_MIN,
  });

  watch(card: Element, report: () => void): void {
    this.#reports.set(card, report);
    this.#observer.observe(card);
  }

  /** Reports a card now, unless that has happened. */
  report(card: Element): void {
    this.#reports.get(card)?.();
    this.#reports.delete(card);
    this.#observer.unobserve(card);
  }

  /** Starts the second anew. The observer does not notice that a tab is hidden or shown. */
  restart(): void {
    this.#observer.disconnect();
    this.#timers.forEach((timer) => clearTimeout(timer));
    this.#timers.clear();
    for (const card of this.#reports.keys()) this.#observer.observe(card);
  }

  clear(): void {
    this.#reports.clear();
    this.restart();
  }

  #time({ target, intersectionRatio }: IntersectionObserverEntry): void {
    clearTimeout(this.#timers.get(target));
    if (intersectionRatio < VISIBLE_SHARE_MIN || document.hidden) return;
    this.#timers.set(
      target,
      setTimeout(() => this.report(target), VISIBLE_MS_MIN),
    );
  }
}
