import type { Bailiwick } from "../client.js";
import type { Schemas } from "../types.js";
import { createPart } from "./dom.js";
import type { RowTexts } from "./texts.js";

/** The signals that the switch takes away. */
const PERSONAL_SIGNALS = ["ses", "fol", "exp", "beh"];

type Choice = Schemas["PutConsentRequest"];

/** Returns the controls that fit a decision. A control that would change nothing is left out. */
export function createControls(
  client: Bailiwick,
  decision: Schemas["Decision"],
  texts: RowTexts,
  choose: (choice: Choice) => void,
): HTMLElement[] {
  const has = (code: string) => decision.reason_codes.includes(code);
  const button = (name: "allow" | "refuse" | "reconsider" | "withdraw", choice: Choice) =>
    createPart("button", `button ${name}`, { onclick: () => choose(choice) }, texts.get(name));
  const createSwitch = (isOn: boolean) => {
    const onclick = () => choose({ toggle: isOn ? "off" : "on" });
    return createPart(
      "button",
      "switch",
      { role: "switch", ariaChecked: String(isOn), onclick },
      texts.get("personalize"),
    );
  };

  // A guest can't consent. Their switch rules the history on the device.
  if (client.isGuest) {
    return client.hasDeviceHistory && decision.granted.includes("ses") ? [createSwitch(!client.isOptedOut)] : [];
  }
  const isPersonal = decision.granted.some((signal) => PERSONAL_SIGNALS.includes(signal));
  const isBasisMet = decision.reason_codes.some((code) => code.startsWith("BASIS_"));
  const hasDeclined = has("CONSENT_REFUSED") || has("CONSENT_WITHDRAWN");
  const isOff = has("USER_OFF");
  const hasSwitch = isPersonal || isBasisMet || (isOff && !hasDeclined && !has("CONSENT_MISSING"));
  const consent = { consent: "granted", toggle: "on" } as const;

  const controls: HTMLElement[] = hasSwitch ? [createSwitch(!isOff)] : [];
  if (has("CONSENT_MISSING")) {
    const question = createPart("span", "question", { id: "question" }, texts.get("ask"));
    const answers = [button("allow", consent), button("refuse", { consent: "refused" })];
    for (const answer of answers) answer.setAttribute("aria-describedby", question.id);
    controls.push(question, ...answers);
  }
  if (hasDeclined) controls.push(button("reconsider", consent));
  if (has("BASIS_CONSENT")) controls.push(button("withdraw", { consent: "withdrawn" }));
  if (has("PARENTAL_REQUIRED")) controls.push(createPart("span", "question", {}, texts.get("parental")));
  return controls;
}
