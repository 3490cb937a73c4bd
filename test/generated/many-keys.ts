/** The samples of the commands that take any number of keys, and their invocations with many keys. */
import { type Argument, parseSyntax } from "../../src/redis/syntax.ts";
import { COMMAND_SAMPLES, type CommandSample } from "./command-samples.ts";

const PLACEHOLDER = "<key>";

export const MANY_KEYS_SAMPLES: readonly CommandSample[] = COMMAND_SAMPLES.filter(
  (sample) => sample.keyUses.length > 0 && wordsPerKey(sample) !== undefined,
);

/**
 * Repeats the last key of a sample until the command names all `keys`. The number of keys, and the ids that
 * follow STREAMS, grow with it.
 */
export function withKeys(sample: CommandSample, keys: readonly string[]): string[] {
  const words = sample
    .args({ keys: [PLACEHOLDER, PLACEHOLDER], prefix: "", channel: "" })
    .map((word) => Buffer.from(word).toString("latin1"));
  const added = keys.length - sample.keyUses.length;
  const last = words.lastIndexOf(PLACEHOLDER);
  const before = words.findLastIndex((word, at) => at < last && word !== PLACEHOLDER);
  // MSETEX has values between its keys.
  const countAt = wordsPerKey(sample) === 1 ? before : 1;
  if (sample.command.row.syntax!.includes("numkeys")) words[countAt] = String(Number(words[countAt]) + added);
  const ids: string[] = words[before] === "STREAMS" ? Array(added).fill(words.at(-1)) : [];
  const repeated: string[][] = Array(added).fill(words.slice(last, last + wordsPerKey(sample)!));
  let next = 0;
  return [...words.slice(0, last), ...repeated.flat(), ...words.slice(last), ...ids].map((word) =>
    word === PLACEHOLDER ? keys[next++]! : word,
  );
}

/** 1 for `key ...`, 2 for `(key value) ...`, and `undefined` if the number of keys is fixed. */
function wordsPerKey({ command }: CommandSample): number | undefined {
  const flatten = (argument: Argument): Argument[] => [
    argument,
    ...(argument.arguments ?? []).flatMap(flatten),
  ];
  return parseSyntax(command.row.syntax ?? "")
    .flatMap(flatten)
    .filter(({ isMultiple }) => isMultiple)
    .map((argument) => argument.arguments ?? [argument])
    .find(([first]) => first!.type === "key")?.length;
}
