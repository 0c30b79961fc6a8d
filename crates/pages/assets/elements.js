// Builds the parts of a page. All text goes in as text.

export const find = (selector) => document.querySelector(selector);

export function build(tag, className, ...children) {
  const element = Object.assign(document.createElement(tag), { className });
  element.append(...children);
  return element;
}

/** Builds one of many buttons with the same label. A screen reader also says its subject. */
export function buildAction(label, subject, onclick) {
  return Object.assign(build("button", "button", label), { ariaLabel: `${label}: ${subject}`, onclick });
}

/** Copies a field's text. A page without HTTPS has no clipboard, so the text is selected too. */
export async function copyField(field) {
  field.select();
  const isCopied = await navigator.clipboard?.writeText(field.value).then(() => true, () => false);
  find("#notice").replaceChildren(isCopied || document.execCommand("copy") ? "Copied." : "The text is selected. Copy it with Ctrl+C.");
}
