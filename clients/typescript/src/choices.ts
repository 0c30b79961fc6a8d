import type { Schemas } from "./types.js";

type Choice = Schemas["PutConsentRequest"];

/** Returns the answers to all questions of a choice. */
export const listAnswers = ({ purposes, ...others }: Choice): unknown[] =>
  Object.values({ ...others, ...purposes }).filter(Boolean);

export const isRefusal = (answer: unknown): boolean => /^(no|off|refused|withdrawn)$/.test(answer as string);

/** Returns both choices as one. Where both answer a question, the later one counts. */
export const joinChoices = (earlier: Choice | undefined, later: Choice): Choice =>
  earlier ? { ...earlier, ...later, purposes: { ...earlier.purposes, ...later.purposes } } : later;

/** Returns the choice without its permissions. */
export const selectRefusals = (choice: Choice): Choice =>
  JSON.parse(JSON.stringify(choice), (_, value: unknown) =>
    typeof value === "object" || isRefusal(value) ? value : undefined,
  ) as Choice;
