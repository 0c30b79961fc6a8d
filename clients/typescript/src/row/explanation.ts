import type { Bailiwick } from "../client.js";
import type { List } from "../types.js";
import { createPart, toWebAddress } from "./dom.js";
import type { RowTexts } from "./texts.js";

export function createPrivacyLink(texts: RowTexts): HTMLElement | undefined {
  const href = toWebAddress(texts.shop?.privacy_notice);
  return href ? createPart("a", "privacy", { href }, texts.get("shop.privacy_notice")) : undefined;
}

/** Joins the parameters that a reader can't tell apart. The heaviest one names them. */
function joinParameters(list: List): List["main_parameters"] {
  const byTopic: Record<string, List["main_parameters"][number]> = {};
  for (const parameter of list.main_parameters) {
    const topic = parameter.key
      .replace(/rising|sales/, "popular")
      .replace("adjacent", "next")
      .replace("similar", "profile")
      .replace(/_(texts|vectors)/, "");
    (byTopic[topic] ??= { ...parameter, weight: 0 }).weight += parameter.weight;
  }
  return Object.values(byTopic).sort((one, other) => other.weight - one.weight);
}

/** Creates "Why these?": the list's main parameters, the way to *My data*, and the shop. */
export function createExplanation(client: Bailiwick, list: List, texts: RowTexts): HTMLElement {
  const { name, logo, contact } = texts.shop ?? {};
  const src = toWebAddress(logo);
  // A weight of 0 is that of a limit. Other weights that would show as 0 % are no main parameters.
  const parameters = joinParameters(list)
    .filter(({ weight }) => !weight || weight >= 0.005)
    .map(({ key, name, weight }) => {
      const share = weight > 0 && ` · ${weight.toLocaleString(texts.language ?? "en", { style: "percent" })}`;
      return createPart("li", "parameter", {}, texts.find(`parameter.${key}`) ?? name, share);
    });
  // The link's token is short-lived, so the link is renewed as the user comes near it.
  const renewLink = async () => {
    const page = toWebAddress(await client.findDataPage().catch(() => undefined));
    dataLink.hidden = !page;
    if (page) dataLink.href = page.replace("/me#", `/me?lang=${texts.language ?? "en"}#`);
  };
  const dataLink = createPart("a", "data", { hidden: true, onfocus: renewLink }, texts.get("row.my_data"));
  return createPart(
    "details",
    "why",
    { ontoggle: renewLink, onpointerenter: renewLink },
    createPart("summary", "summary", {}, texts.get("row.why")),
    createPart("p", "intro", {}, texts.get("row.parameters")),
    createPart("ul", "parameters", {}, ...parameters),
    createPart(
      "p",
      "shop",
      {},
      src && createPart("img", "logo", { alt: "", loading: "lazy", src }),
      name && createPart("bdi", "name", {}, name),
      contact && createPart("span", "contact", {}, texts.get("shop.contact", { contact })),
      createPrivacyLink(texts),
      dataLink,
    ),
  );
}
