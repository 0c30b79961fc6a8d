/** A constructed sheet needs no `unsafe-inline`. Its colors derive from the page's text, so dark pages work too. */
export const STYLE = new CSSStyleSheet();

STYLE.replaceSync(`
:host {
  display: block;
  position: relative;
  isolation: isolate;
  min-width: 0;
  --line: color-mix(in srgb, currentColor 22%, transparent);
  --tint: color-mix(in srgb, currentColor 7%, transparent);
  --radius: var(--bailiwick-radius, 0.6em);
  --accent: var(--bailiwick-accent, currentColor);
}
:host([hidden]), [hidden], [part=note]:empty, [part=price]:empty, [part=controls]:empty { display: none }
* { box-sizing: border-box }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px }
button { font: inherit; color: inherit; background: none; border: 0; padding: 0; cursor: pointer }

[part=header], [part=controls] { display: flex; flex-wrap: wrap; align-items: center; gap: 0.5em 0.75em }
[part=header] { justify-content: space-between; margin-bottom: 0.5em }
[part=heading], ::slotted(*) { margin: 0 }
[part=heading] { font-size: 1.25em }
[part=controls], [part=note], [part=reason], [part~=less], [part~=undo], [part=hidden] { font-size: 0.875em }
[part=note] { margin: 0 0 0.5em }
[part=status] { position: absolute; width: 1px; height: 1px; margin: 0; overflow: hidden; clip-path: inset(50%) }
[aria-busy] button { cursor: progress }

[part~=button] { min-height: 2em; padding: 0.25em 0.9em; border: 1px solid var(--line); border-radius: 1em }
[part~=button]:hover { background: var(--tint) }
[part=switch] { display: flex; align-items: center; gap: 0.5em; min-height: 2em; position: relative }
[part=switch]::before, [part=switch]::after { content: ""; box-sizing: border-box; border-radius: 1em }
[part=switch]::before { flex: none; width: 2.5em; height: 1.5em; border: 2px solid }
[part=switch]::after { position: absolute; inset-inline-start: 0.375em; border: 0.375em solid }
[aria-checked=true]::before { color: var(--accent); background: color-mix(in srgb, currentColor 22%, transparent) }
[part=switch][aria-checked=true]::after { color: var(--accent); inset-inline-start: 1.25em; border-width: 0.5em }

[part=list] {
  display: grid;
  grid-auto-flow: column;
  grid-auto-columns: var(--bailiwick-card-width, 11.5em);
  gap: 0.75em;
  margin: 0;
  padding: 0.25em 0 0.75em;
  list-style: none;
  overflow-x: auto;
  scroll-snap-type: x proximity;
  scrollbar-width: thin;
}
[part~=card] {
  position: relative;
  display: flex;
  flex-direction: column;
  gap: 0.25em;
  padding: 0.75em;
  border: 1px solid var(--line);
  border-radius: var(--radius);
  overflow-wrap: anywhere;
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
[part=title] { font-weight: 600; line-height: 1.3 }
[part=reason] { flex: 1; margin-bottom: 0.5em; line-height: 1.35; opacity: 0.85 }
[part=reason]::first-letter { text-transform: uppercase }
[part~=less] { position: relative; z-index: 2; align-self: start }
`);
