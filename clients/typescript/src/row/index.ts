import type { List } from "../types.js";
import { BailiwickRow, type RowClick } from "./element.js";
import "./jsx.js";

declare global {
  interface HTMLElementTagNameMap {
    "bailiwick-row": BailiwickRow;
  }
  interface GlobalEventHandlersEventMap {
    "bailiwick-click": CustomEvent<RowClick>;
    "bailiwick-cart": CustomEvent<RowClick>;
    "bailiwick-list": CustomEvent<List>;
    "bailiwick-error": CustomEvent<Error>;
  }
}

// A server that renders the page has no custom elements.
if (typeof customElements !== "undefined" && !customElements.get("bailiwick-row")) {
  customElements.define("bailiwick-row", BailiwickRow);
}

export { BailiwickRow, type RowClick };
