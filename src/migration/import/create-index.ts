/** Creates a search index with its aliases. An existing index or alias never changes. */
import { ADDED_FIELDS } from "../../../protocol/client/search-indexes.ts";
import { quoteKey } from "../../../protocol/quote-key.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { parseDefinition } from "../../search/definition.ts";
import { SearchError } from "../../search/errors.ts";
import { DEFAULT_STOP_WORDS } from "../../search/text.ts";
import { type Ask, describeIndex, ignoring, readIndex } from "../index-info.ts";
import { type IndexItem, Refusal } from "../items.ts";

type Index = Pick<IndexItem, "name" | "args" | "added" | "aliases">;

/**
 * `refuse` gets the reason if the index or one of its aliases cannot be created. `ask` is `undefined` if a
 * dry run would create the keyspace.
 */
export async function createIndex(
  ask: Ask | undefined,
  index: Index,
  isDryRun: boolean,
  refuse: (reason: string) => void,
): Promise<"written" | "existing" | undefined> {
  const { name, args, added, aliases } = index;
  try {
    const meaning = meaningOf(index);
    if (ask === undefined) return "written";
    const existing = await readIndex(ask, name);
    if (existing !== undefined && !Bun.deepEquals(meaningOf(existing), meaning))
      throw new Refusal("it exists with another definition, which is kept; FT.DROPINDEX removes that one");
    if (existing === undefined && !isDryRun) {
      // The first attempt of a repeated command may have succeeded.
      await ask("FT.CREATE", name, ...args).catch(ignoring(/^Index already exists/));
      for (const fields of added)
        await ask("FT.ALTER", name, "SCHEMA", "ADD", ...fields).catch(ignoring(/^Duplicate field/));
    }
    for (const alias of aliases) {
      if (!isDryRun) await ask("FT.ALIASADD", alias, name).catch(ignoring(/^Alias already exists/));
      if (((await readIndex(ask, alias))?.name ?? name) !== name)
        refuse(`the alias ${quoteKey(bytesOfName(alias))} of ${describeIndex(name)}: it names another index`);
    }
    return existing === undefined ? "written" : "existing";
  } catch (error) {
    if (!(error instanceof Refusal || error instanceof SearchError)) throw error;
    refuse(`${describeIndex(name)}: ${error.message.replace(/^ERR /, "")}`);
    return undefined;
  }
}

/** What decides the results of searches. Throws `SearchError` if Flotilla refuses the definition. */
function meaningOf({ args, added }: Index): unknown {
  const definition = parseDefinition([...args, ...added.flatMap((fields) => [ADDED_FIELDS, ...fields])]);
  const { type, keyPrefixes, defaultScore, scoreSource, givenStopWords, filter, language } = definition;
  // Redis adds UNF to some fields by itself.
  const fields = definition.fields.map(({ path, flags, space, language: _, ...field }) => [
    field,
    flags.difference(new Set(["UNF", "WITHSUFFIXTRIE"])),
    [space?.numberType, space?.dimensions, space?.metric],
  ]);
  // Valkey also reports the default list.
  const stopWords = new Set(givenStopWords ?? DEFAULT_STOP_WORDS);
  return [
    type,
    keyPrefixes,
    defaultScore,
    scoreSource?.identifier,
    stopWords,
    filter?.text,
    language.name,
    fields,
  ];
}
