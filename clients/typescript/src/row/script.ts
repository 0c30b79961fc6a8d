// The entry of `/assets/row.js`. A page without a row, such as a checkout, gets the client as a global.

import { Bailiwick } from "../client.js";
import "./index.js";

Object.assign(globalThis, { Bailiwick });
