// An app that uses the packed package. `check` compiles and runs it outside the checkout.

import { BackendClient, Bailiwick, type List } from "bailiwick";
// A server that renders a page loads this module too.
import "bailiwick/row";
import type { BailiwickRow } from "bailiwick/row";

const fetch = () => Promise.resolve(Response.json({ items: [{ item: "tent" }] }));
const client = new Bailiwick({ edges: ["https://eu.test"], key: "key", fetch });
const list: List = await client.recommend({ limit: 1 });
if (list.items[0]?.item !== "tent") throw new Error("the list is not the edge's");

export async function checkPurposes(): Promise<string | null | undefined> {
  // @ts-expect-error Feeds have no switch of their own.
  await client.setConsent({ purposes: { feed: "off" } });
  return (await client.api.GET("/v1/me/consent")).data?.purposes?.advertising;
}

export function checkAttributes(): string | number | string[] | null | undefined {
  return list.items[0]?.attributes["price"];
}

export async function checkTypes(row: BailiwickRow): Promise<number | undefined> {
  // @ts-expect-error The route does not exist.
  await row.client.api.GET("/v1/nothing");
  const { data } = await row.client.api.GET("/v1/report", { params: { query: { days: 7 } } });
  return data?.rows[0]?.clicks;
}

export async function checkBackend(): Promise<string | undefined> {
  const backend = new BackendClient({ edges: ["https://eu.test"], key: "key" });
  // @ts-expect-error An event needs a kind.
  await backend.recordEventsMany([{ user: "anna", request: { events: [{ item: "tent" }] } }]);
  const events = [{ item: "tent", kind: "view" }];
  const [answer] = await backend.recordEventsMany([{ user: "anna", home: "DE", request: { events } }]);
  return answer?.error?.kind;
}
