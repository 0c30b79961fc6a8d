// Writes the types of all routes and messages, from the OpenAPI document.

import { readFileSync, writeFileSync } from "node:fs";
import openapiTS, { astToString, COMMENT_HEADER } from "openapi-typescript";

const document = JSON.parse(readFileSync("../openapi.json", "utf8"));
// The document leaves this type open, because some generators drop the values of a union.
document.components.schemas.AttributeValue.type = ["string", "number", "array", "null"];

writeFileSync("src/schema.ts", COMMENT_HEADER + astToString(await openapiTS(document)));
