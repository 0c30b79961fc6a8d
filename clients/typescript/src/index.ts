export { BackendClient, type BackendOptions, type EventsEntry } from "./backend.js";
export { Bailiwick } from "./client.js";
export { BailiwickError } from "./error.js";
export type { components, paths } from "./schema.js";
export type { ClientOptions, DeviceStorage, List, NewEvent, Schemas, TokenSource, User } from "./types.js";
