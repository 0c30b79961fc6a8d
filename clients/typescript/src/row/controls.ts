import type { Bailiwick } from "../client.js";
import type { List, Schemas } from "../types.js";
import { createPart } from "./dom.js";
import { createPrivacyLink } from "./explanation.js";
import type { RowTexts } from "./texts.js";

/** The signals that the switch takes away. */
const PERSONAL_SIGNALS = ["ses", "fol", "exp", "beh"];

type Choice = Schemas["PutConsentRequest"];

interface Controls {
  /** The controls that every row shows. */
  settings: HTMLElement[];
  /** The request for consent, which a page shows once. */
  question: HTMLElement[];
}

/** Returns the controls that fit a list. A control that would change nothing is left out. */
export function createControls(
  client: Bailiwick,
  { decision, can_store_consent }: List,
  texts: RowTexts,
  choose: (choice: Choice) => void,
): Controls {
  const none = { settings: [], question: [] };
  if (!decision) return none;
  const has = (code: string) => decision.reason_codes.includes(code);
  const button = (name: "allow" | "refuse" | "reconsider" | "withdraw", choice: Choice) =>
    createPart("button", `button ${name}`, { onclick: () => choose(choice) }, texts.get(`row.${name}`));
  const createSwitch = (isOn: boolean) => {
    const onclick = () => choose({ toggle: isOn ? "off" : "on" });
    return createPart(
      "button",
      "switch",
      { role: "switch", ariaChecked: String(isOn), onclick },
      texts.get("row.personalize"),
    );
  };

  // A guest can't consent. Their switch rules the history on the device.
  if (client.isGuest) {
    const hasSession = client.hasDeviceHistory && decision.granted.includes("ses");
    return { settings: hasSession ? [createSwitch(!client.isOptedOut)] : [], question: [] };
  }
  // Without home and a receipt, the node has only assumed the user's choices, so no control may show them.
  if (can_store_consent === false || (has("HOME_UNREACHABLE") && has("USER_OFF"))) return none;
  const isPersonal = decision.granted.some((signal) => PERSONAL_SIGNALS.includes(signal));
  const isBasisMet = decision.reason_codes.some((code) => code.startsWith("BASIS_"));
  const hasDeclined = has("CONSENT_REFUSED") || has("CONSENT_WITHDRAWN");
  const isOff = has("USER_OFF");
  const hasSwitch = isPersonal || isBasisMet || (isOff && !hasDeclined && !has("CONSENT_MISSING"));
  const consent = { consent: "granted", toggle: "on" } as const;

  const settings: HTMLElement[] = hasSwitch ? [createSwitch(!isOff)] : [];
  if (has("BASIS_CONSENT")) settings.push(button("withdraw", { consent: "withdrawn" }));
  const question: HTMLElement[] = [];
  // Releases before 0.5 have neither `can_store_consent` nor a shop.
  if (has("HOME_UNREACHABLE") || (can_store_consent && !texts.isComplete)) return { settings, question };
  if (has("CONSENT_MISSING")) {
    const asker = texts.shop?.name && createPart("bdi", "name", {}, texts.shop.name);
    const content = [asker, asker && ": ", texts.get("row.ask"), " ", createPrivacyLink(texts)];
    const words = createPart("span", "question", { id: "question" }, ...content);
    const answers = [button("allow", consent), button("refuse", { consent: "refused" })];
    for (const answer of answers) answer.setAttribute("aria-describedby", words.id);
    question.push(words, ...answers);
  }
  if (hasDeclined) question.push(button("reconsider", consent));
  if (has("PARENTAL_REQUIRED")) question.push(createPart("span", "question", {}, texts.get("row.parental")));
  return { settings, question };
}
