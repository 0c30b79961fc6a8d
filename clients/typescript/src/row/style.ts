let sheet: CSSStyleSheet | undefined;

/** Returns the sheet that all rows share. A constructed sheet needs no `unsafe-inline`. */
export function loadStyle(): CSSStyleSheet {
  if (!sheet) (sheet = new CSSStyleSheet()).replaceSync(STYLE);
  return sheet;
}

/** The colors derive from the page's text, so dark pages work too. */
const STYLE = `
:host {
  display: block;
  isolation: isolate;
  min-width: 0;
  --line: color-mix(in srgb, currentColor 22%, transparent);
  --tint: color-mix(in srgb, currentColor 7%, transparent);
  --radius: var(--bailiwick-radius, 0.6em);
  --accent: var(--bailiwick-accent, currentColor);
  --card-width: var(--bailiwick-card-width, 11.5em);
}
:host(:not([data-state])), :host([data-state=loading]) {
  min-height: var(--bailiwick-height, calc(var(--card-width) + 13em));
}
:host([hidden]), :host([data-state=empty]), [part=note]:empty, [part=price]:empty { display: none }
:host([data-state=unavailable]:not([hidden])) { display: contents }
:host(:not([data-state=unavailable])) [name=fallback] { display: none }
[hidden], [part~=shared]:empty, [part=controls]:not(:has(> :not([hidden]))) { display: none !important }
* { box-sizing: border-box }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px }
button { font: inherit; color: inherit; background: none; border: 0; padding: 0; cursor: pointer }

[part=header], [part=controls], [part=shop], [part=feedback] { display: flex; flex-wrap: wrap; align-items: center; gap: 0.5em 0.75em }
[part=header] { justify-content: space-between; margin-bottom: 0.5em }
[part=heading], ::slotted([slot=heading]) { margin: 0 }
[part=heading] { font-size: 1.25em }
[part=controls], [part=feedback], [part=note], [part~=reason], [part~=less], [part~=undo], [part=hidden], [part=why] { font-size: 0.875em }
[part=feedback] { min-height: 2em; margin-bottom: 0.25em }
[part=note], [part~=shared] { margin: 0 0 0.5em }
[part=status] { position: absolute; width: 1px; height: 1px; margin: 0; overflow: hidden; clip-path: inset(50%) }
[aria-busy] button { cursor: progress }

[part~=button] { min-height: 2em; padding: 0.25em 0.9em; border: 1px solid var(--line); border-radius: 1em }
[part~=button]:hover { background: var(--tint) }
[part=switch] { display: flex; align-items: center; gap: 0.5em; min-height: 2em }
[part=switch]::before, [part=switch]::after { content: ""; box-sizing: border-box; border-radius: 1em }
[part=switch]::before { flex: none; width: 2.5em; height: 1.5em; border: 2px solid }
[part=switch]::after { position: absolute; inset-inline-start: 0.375em; border: 0.375em solid }
[aria-checked=true]::before { color: var(--accent); background: var(--line) }
[part=switch][aria-checked=true]::after { color: var(--accent); inset-inline-start: 1.25em; border-width: 0.5em }

[part=list] {
  display: grid;
  grid-auto-flow: column;
  grid-auto-columns: var(--card-width);
  gap: 0.75em;
  margin: 0;
  padding: 0.25em 0 0.75em;
  list-style: none;
  overflow-x: auto;
  scroll-snap-type: x proximity;
  scrollbar-width: thin;
}
[part~=card] {
  display: flex;
  flex-direction: column;
  gap: 0.25em;
  padding: 0.75em;
  border: 1px solid var(--line);
  border-radius: var(--radius);
  scroll-snap-align: start;
}
[part~=blocked] { align-items: center; justify-content: center; gap: 0.75em; border-style: dashed; text-align: center }
[part=link] { display: grid; gap: 0.6em; min-height: 24px; color: inherit; text-align: start; text-decoration: none }
[part=link]::after { content: ""; position: absolute; inset: 0; z-index: 1 }
[part=link]:hover [part=title] { text-decoration: underline }
[part=image] {
  width: 100%;
  aspect-ratio: 1;
  object-fit: cover;
  border-radius: calc(var(--radius) / 2);
  background: var(--tint);
}
[part=title] {
  justify-self: start;
  font-size: clamp(0.7em, (var(--card-width) - 1.7em) / var(--letters) / 0.64, 1em);
  line-height: 1.3;
  hyphens: auto;
}
[part~=reason] { margin-bottom: 0.5em; line-height: 1.35; opacity: 0.85 }
[part~=reason]::first-letter { text-transform: uppercase }
[part~=less] { z-index: 2; align-self: start; margin-top: auto }
[part=price] { margin-bottom: 0.25em }

[part=why] > :not(summary) { margin: 0.5em 0 }
summary { width: fit-content; padding: 0.4em 0; cursor: pointer }
a { color: inherit }
[part=name], [part=title] { font-weight: 600 }
[part=logo] { max-width: 8em; height: 2em; object-fit: contain }
[part~=card], [part=shop], [part=question] { overflow-wrap: anywhere }

:host, [part=switch], [part~=card], [part~=less], [part=track] { position: relative }
[part~=arrow] {
  position: absolute;
  top: calc(var(--card-width) / 2 - 1em);
  z-index: 3;
  display: grid;
  place-items: center;
  width: 2.5em;
  height: 2.5em;
  border: 1px solid var(--line);
  border-radius: 50%;
  color: CanvasText;
  background: Canvas;
}
[part~=arrow]::before { content: ""; padding: 0.25em; border: solid; border-width: 2px 2px 0 0; rotate: 45deg }
[part~=previous] { inset-inline-start: 0.25em; rotate: 180deg }
[part~=next] { inset-inline-end: 0.25em }
[part~=arrow]:dir(rtl) { scale: -1 1 }
@media (pointer: coarse) { [part~=arrow] { display: none } }
`;
