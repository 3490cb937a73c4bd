/** Parses FT.SEARCH. */
import { type Definition, type Field, type Source, sourceOf } from "./definition.ts";
import { SearchError, shown } from "./errors.ts";
import { radiusOf, rangeOf } from "./query/conditions.ts";
import { SelectionParser } from "./selection.ts";
import type { Output, Task } from "./task.ts";
import { Words } from "./words.ts";

/** The most results that LIMIT may skip and return together. */
export const RESULTS_MAX = 1_000_000;

export interface SearchCommand extends Task {
  /** The number of hits before the page. `Task.count` includes them. */
  readonly offset: number;
  /** Whether the reply has a list of fields for each document. */
  readonly hasContent: boolean;
  /** Those of WITHSCORES, WITHPAYLOADS and WITHSORTKEYS that are given. */
  readonly details: ReadonlySet<string>;
}

/** `args` begin with the query. Throws `SearchError`. */
export function parseSearch(args: readonly string[], definition: Definition): SearchCommand {
  const words = new Words(args, "FT.SEARCH");
  const selection = new SelectionParser(definition, words.next());
  const named = (): Field | undefined => definition.fieldsByName.get(words.next());
  const details = new Set<string>();
  let [offset, limit, isDescending, hasContent] = [0, 10, false, true];
  let sortField: Field | undefined;
  let returned: readonly Output[] | undefined;
  while (!words.isDone) {
    const option = words.option();
    if (option === "LIMIT") [offset, limit] = [words.integer(), words.integer()];
    else if (option === "NOCONTENT") hasContent = false;
    else if (option === "RETURN") {
      const list = words.nested();
      hasContent &&= !list.isDone;
      returned = parseOutputs(list, definition);
    } else if (option === "SORTBY") {
      sortField = expectField(words.next(), definition);
      isDescending = !words.take("ASC") && words.take("DESC");
    } else if (option === "FILTER") selection.filters.push(rangeOf(named(), words.next(), words.next()));
    else if (option === "GEOFILTER")
      selection.filters.push(radiusOf(named(), [words.next(), words.next(), words.next(), words.next()]));
    else if (/^WITH(SCORES|PAYLOADS|SORTKEYS)$/.test(option)) details.add(option);
    else if (!/^WITH(OUT)?COUNT$/.test(option)) selection.parse(option, words);
  }
  if (offset + limit > RESULTS_MAX) throw new SearchError(`LIMIT exceeds maximum of ${RESULTS_MAX}`);
  const sorted = sortField === undefined ? [] : [{ name: sortField.name, source: sortField }];
  return {
    ...selection.finish(),
    count: limit === 0 ? 0 : offset + limit,
    sortField,
    isDescending,
    needsScores: sortField === undefined || details.has("WITHSCORES"),
    outputs: hasContent ? (returned ?? sorted) : [],
    outputsAll: hasContent && returned === undefined,
    offset,
    hasContent,
    details,
  };
}

function expectField(word: string, { fieldsByName }: Definition): Field {
  const field = fieldsByName.get(word) ?? fieldsByName.get(word.replace(/^@/, ""));
  if (field === undefined) throw new SearchError(`Property \`${shown(word)}\` not loaded nor in schema`);
  return field;
}

/** Parses `name [AS alias] ...`. A later output with the same name as an earlier one is left out. */
function parseOutputs(words: Words, definition: Definition): readonly Output[] {
  const outputs = new Map<string, Output>();
  while (!words.isDone) {
    const identifier = words.next();
    const name = words.take("AS") ? words.next() : identifier;
    const source = sourceNamed(identifier, definition);
    if (source !== undefined && !outputs.has(name)) outputs.set(name, { name, source });
  }
  return [...outputs.values()];
}

/** A field of the index, any field of a hash, or a path of a JSON document. */
function sourceNamed(name: string, { fieldsByName, type }: Definition): Source | undefined {
  return (
    fieldsByName.get(name) ?? (type === "hash" || name.startsWith("$") ? sourceOf(name, type) : undefined)
  );
}
