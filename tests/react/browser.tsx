import { StrictMode } from "react";
import { hydrateRoot } from "react-dom/client";

import { App } from "./app";

const edge = document.querySelector("bailiwick-row")!.getAttribute("edge")!;
hydrateRoot(
  document.querySelector("main")!,
  <StrictMode>
    <App edge={edge} />
  </StrictMode>,
);
