import { BailiwickRow, type RowClick } from "./element.js";

declare global {
  interface HTMLElementTagNameMap {
    "bailiwick-row": BailiwickRow;
  }
  interface GlobalEventHandlersEventMap {
    "bailiwick-click": CustomEvent<RowClick>;
  }
}

if (!customElements.get("bailiwick-row")) customElements.define("bailiwick-row", BailiwickRow);

export { BailiwickRow, type RowClick };
