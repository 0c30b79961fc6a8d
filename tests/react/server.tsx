import { renderToString } from "react-dom/server";

import { App } from "./app";

export const render = (edge: string) => renderToString(<App edge={edge} />);
