import type { Schemas } from "./types.js";

type Choice = Schemas["PutConsentRequest"];

/** Returns the answers to all questions of a choice. */
export const listAnswers = ({ purposes, ...others }: Choice): unknown[] =>
  Object.values({ ...others, ...purposes }).filter(Boolean);

export const isRefusal = (answer: unknown): boolean => /^(no|off|refused|withdrawn)$/.test(answer as string);

const selectAnswers = (choice: Choice, isKept: (answer: unknown) => boolean): Choice =>
  JSON.parse(JSON.stringify(choice), (_, value: unknown) =>
    value && (typeof value === "object" || isKept(value)) ? value : undefined,
  ) as Choice;

/** Returns both choices as one. Where both answer a question, the later one counts. */
export function joinChoices(earlier: Choice | undefined, later: Choice): Choice {
  const answers = selectAnswers(later, Boolean);
  return earlier ? { ...earlier, ...answers, purposes: { ...earlier.purposes, ...answers.purposes } } : later;
}

/** Returns the choice without its permissions, if it refuses anything. */
export const selectRefusals = (choice: Choice): Choice | undefined =>
  listAnswers(choice).some(isRefusal) ? selectAnswers(choice, isRefusal) : undefined;
