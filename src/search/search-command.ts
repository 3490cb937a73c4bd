/** Parses FT.SEARCH. */
import { type Definition, KEY_SOURCE, sourceOf } from "./definition.ts";
import { SearchError, shown, unsupported } from "./errors.ts";
import { type Highlight, parseHighlight } from "./highlight.ts";
import { RESULTS_MAX } from "./hits.ts";
import { radiusOf, rangeOf } from "./query/conditions.ts";
import { type Selection, SelectionParser } from "./selection.ts";
import { type Output, parseOutputs, type Task, withAllValues } from "./task.ts";
import { Words } from "./words.ts";

export interface SearchCommand extends Task {
  /** The number of hits before the page, and its most hits. */
  readonly offset: number;
  readonly limit: number;
  /** Set if the nearest neighbors must be sorted again, by their `finalValue`. */
  readonly finalOrder: { readonly isDescending: boolean } | undefined;
  /** Whether the reply has a list of fields for each document. */
  readonly hasContent: boolean;
  /** Those of WITHSCORES, WITHPAYLOADS and WITHSORTKEYS that are given. */
  readonly details: ReadonlySet<string>;
}

/** `args` begin with the query. Throws `SearchError`. */
export function parseSearch(args: readonly string[], definition: Definition): SearchCommand {
  const words = new Words(args, "FT.SEARCH");
  const { type, scoreSource } = definition;
  const parser = new SelectionParser(definition, words.next());
  const details = new Set<string>();
  let [offset, limit, isDescending, hasContent] = [0, 10, false, true];
  let sortName: string | undefined;
  let returned: Words | undefined;
  let highlight: Highlight | undefined;
  while (!words.isDone) {
    const option = words.option();
    if (option === "LIMIT") [offset, limit] = [words.integer(), words.integer()];
    else if (option === "HIGHLIGHT") highlight = parseHighlight(words);
    else if (option === "ADDSCORES")
      throw new SearchError("ADDSCORES is not supported on FT.SEARCH; use WITHSCORES");
    else if (option === "NOCONTENT") hasContent = false;
    else if (option === "RETURN") {
      returned = words.nested();
      hasContent &&= !returned.isDone;
    } else if (option === "SORTBY") {
      if (sortName !== undefined) throw new SearchError("Multiple SORTBY steps are not allowed");
      sortName = words.next().replace(/^@/, "");
      isDescending = !words.take("ASC") && words.take("DESC");
    } else if (option === "FILTER") {
      const [name, low, high] = [words.next(), words.next(), words.next()];
      parser.addFilter(name, "NUMERIC", (field) => rangeOf(field, low, high));
    } else if (option === "GEOFILTER") {
      const [name, ...circle] = Array.from({ length: 5 }, () => words.next());
      parser.addFilter(name!, "GEO", (field) => radiusOf(field, circle));
    } else if (/^WITH(SCORES|PAYLOADS|SORTKEYS)$/.test(option)) details.add(option);
    else if (!/^WITH(OUT)?COUNT$/.test(option)) parser.parse(option, words);
  }
  if (offset + limit > RESULTS_MAX) throw new SearchError(`LIMIT exceeds maximum of ${RESULTS_MAX}`);
  const selection = parser.finish();
  const { nearest, distances, scored } = selection;
  const order = sortName === undefined ? undefined : orderOf(sortName, definition, selection);
  const isNearestFirst =
    order === undefined ? scored.length === 0 : order === nearest?.distance && !isDescending;
  const finalOrder = nearest === undefined || isNearestFirst ? undefined : { isDescending };
  const implied: (readonly [string, Output["source"]])[] = [
    ...distances,
    ...(order === undefined ? [] : [[sortName!, order] as const]),
  ];
  // Text fields must be outputs of their own to be highlighted.
  for (const field of highlight === undefined ? [] : definition.fields)
    if (field.type === "TEXT" && definition.type === "hash") implied.push([field.identifier, field]);
  // Dialect 3 returns a whole JSON document as the array of the values at `$`.
  const returnsArrays = selection.dialect === 3 && definition.type === "json";
  if (returnsArrays) implied.push(["$", sourceOf("$", "json")]);
  const listed = returned
    ? parseOutputs(returned, definition, selection)
    : implied.map(([name, source]) => ({ identifier: name, name, source }));
  const outputs = new Map<string, Output>();
  for (const { identifier, name, source: found } of listed) {
    const isKey = identifier === "__key" && !definition.fieldsByName.has(identifier);
    const source = isKey ? KEY_SOURCE : found && returnsArrays ? withAllValues(found) : found;
    if (hasContent && source !== undefined && !outputs.has(name)) outputs.set(name, { name, source });
  }
  if (returnsArrays && highlight !== undefined) throw unsupported("HIGHLIGHT of JSON documents in dialect 3");
  const wanted = finalOrder === undefined ? offset + limit : RESULTS_MAX;
  return {
    ...selection,
    count: limit === 0 ? 0 : Math.min(wanted, nearest?.count ?? RESULTS_MAX),
    order,
    isDescending: isDescending && nearest === undefined,
    needsScores: order === undefined || details.has("WITHSCORES"),
    outputs: [...outputs.values()],
    outputsAll: hasContent && returned === undefined,
    // As in Redis, the field with a document's score is not a part of its content.
    hiddenName: type === "hash" ? scoreSource?.identifier : undefined,
    showsShadowed: true,
    highlight,
    offset,
    limit,
    finalOrder,
    hasContent,
    details,
  };
}

function orderOf(name: string, { fieldsByName }: Definition, { distances }: Selection): Task["order"] {
  const order = distances.get(name) ?? fieldsByName.get(name);
  if (order === undefined) throw new SearchError(`Property \`${shown(name)}\` not loaded nor in schema`);
  return order;
}
