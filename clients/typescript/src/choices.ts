import type { Schemas } from "./types.js";

type Choice = Schemas["PutConsentRequest"];

/** Returns the answers to all questions of a choice. */
export const listAnswers = ({ purposes, ...others }: Choice): unknown[] =>
  Object.values({ ...others, ...purposes }).filter(Boolean);

export const isRefusal = (answer: unknown): boolean => answer === "no" || answer === "off";

/** Returns the choice without its permissions. */
export const selectRefusals = (choice: Choice): Choice =>
  JSON.parse(JSON.stringify(choice), (_, value: unknown) =>
    typeof value === "object" || isRefusal(value) ? value : undefined,
  ) as Choice;
