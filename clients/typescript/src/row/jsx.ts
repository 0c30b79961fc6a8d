// The element's type in React's JSX.

/* eslint-disable @typescript-eslint/ban-ts-comment, @typescript-eslint/no-namespace */

/** @ts-ignore An app without React lacks the module. Only this form of comment reaches the declarations. */
import type { DetailedHTMLProps, HTMLAttributes } from "react";

import type { BailiwickRow } from "./element.js";

type TextAttribute = "row" | "item" | "request" | "link" | "image" | "currency" | "texts" | "edge" | "user";

interface RowAttributes extends Partial<Record<TextAttribute, string>> {
  "token-url"?: string;
  limit?: number | string;
  /** A text, since React leaves out an attribute that is `false`. */
  fill?: "true" | "false";
  "record-view"?: "true" | "false";
  storage?: "granted" | "denied";
  history?: "cluster" | "device";
}

type RowProps = DetailedHTMLProps<HTMLAttributes<BailiwickRow>, BailiwickRow> & RowAttributes;

/** @ts-ignore As above. */
declare module "react" {
  namespace JSX {
    interface IntrinsicElements {
      "bailiwick-row": RowProps;
    }
  }
}
