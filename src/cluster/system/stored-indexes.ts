/** The definitions of search indexes in the cluster metadata, and how a change applies to them. */
import {
  DEFINITIONS_BYTES_MAX,
  INDEXES_MAX,
  type IndexChange,
  indexesSchema,
  type SearchIndex,
  UNKNOWN_INDEX,
} from "../../../protocol/client/search-indexes.ts";
import type { FeatureLevel } from "../../../protocol/feature-level.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { list, record, text } from "../../../protocol/schema.ts";
import type { KeyspaceMetadata } from "../../replica/state/keyspaces.ts";

export interface StoredIndexes {
  readonly live: readonly SearchIndex[];
  /** The tokens of the latest changes, the oldest first. */
  readonly tokens: readonly string[];
}

interface Metadata {
  readonly keyspaces: KeyspaceMetadata;
  readonly indexes?: StoredIndexes;
  readonly featureLevel: FeatureLevel;
}

const NO_INDEXES: StoredIndexes = { live: [], tokens: [] };
const TOKENS_MAX = 1024;
/** The entries of the system log below this feature level define indexes without a grammar. */
const GRAMMAR_LEVEL = 9;

export const storedIndexesSchema = record<StoredIndexes>({ live: indexesSchema, tokens: list(text) });

/** The state after `change`, or the error reply. The same object if the change was applied before. */
export function afterIndexChange(
  { keyspaces, indexes = NO_INDEXES, featureLevel }: Metadata,
  change: IndexChange,
): StoredIndexes | string {
  if (indexes.tokens.includes(change.token)) return indexes;
  if (!exists(keyspaces, change.keyspace)) return "ERR the keyspace was dropped";
  const live = changed(indexes.live, change, featureLevel);
  return typeof live === "string" ? live : withToken(indexes, live, change.token);
}

function changed(
  live: readonly SearchIndex[],
  change: IndexChange,
  level: FeatureLevel,
): readonly SearchIndex[] | string {
  const { action, token, keyspace, index, args } = change;
  if (action === "flush") return live.filter((other) => other.keyspace !== keyspace);
  const own = live.filter((other) => other.keyspace === keyspace);
  if (action === "create") {
    if (own.some((other) => other.name === index || other.aliases?.includes(index)))
      return "Index already exists";
    return withinLimits([
      ...live,
      atLevel({ id: token, ...(keyspace && { keyspace }), name: index, args }, level),
    ]);
  }
  const target = own.find(({ id }) => id === index);
  if (target === undefined) return UNKNOWN_INDEX;
  if (action === "drop") return live.filter((other) => other !== target);
  if (action === "alter")
    return withinLimits(live.with(live.indexOf(target), { ...target, id: token, args }));
  const [alias = ""] = args;
  const holder = own.find(({ aliases }) => aliases?.includes(alias));
  if (action === "deleteAlias" && holder !== target) return "Alias does not exist";
  if (own.some(({ name }) => name === alias) || (action === "addAlias" && holder !== undefined))
    return "Alias already exists";
  return withinLimits(
    live.map((each) => {
      if (each !== holder && each !== target) return each;
      const kept = each.aliases?.filter((other) => other !== alias) ?? [];
      return { ...each, aliases: each === target && action !== "deleteAlias" ? [...kept, alias] : kept };
    }),
  );
}

function withinLimits(live: readonly SearchIndex[]): readonly SearchIndex[] | string {
  const names = live.flatMap(({ name, aliases = [] }) => [name, ...aliases]);
  if (names.length > INDEXES_MAX) return `ERR a cluster may have at most ${INDEXES_MAX} indexes and aliases`;
  let bytes = 0;
  for (const words of [names, ...live.map(({ args }) => args)])
    for (const { length } of words) bytes += length + 1;
  return bytes > DEFINITIONS_BYTES_MAX
    ? `ERR the definitions of all indexes may have at most ${DEFINITIONS_BYTES_MAX} bytes`
    : live;
}

/** Drops the indexes of dropped keyspaces. */
export function withoutOrphanedIndexes<Full extends Metadata>(metadata: Full): Full {
  const { indexes = NO_INDEXES, keyspaces } = metadata;
  const live = indexes.live.filter(({ keyspace }) => exists(keyspaces, keyspace));
  if (live.length === indexes.live.length) return metadata;
  return { ...metadata, indexes: withToken(indexes, live, `keyspaces-${keyspaces.version}`) };
}

/**
 * The indexes of a backup get new ids. Their names and aliases replace the same names and aliases. Returns
 * the error reply if the result exceeds a limit.
 */
export function withRestoredIndexes(
  { indexes: stored, featureLevel }: Metadata,
  restored: readonly SearchIndex[],
  epoch: number,
): StoredIndexes | string {
  const { live: existing } = stored ?? NO_INDEXES;
  const kept = existing.flatMap((own) => {
    const isFree = (word: string): boolean =>
      !restored.some(
        ({ keyspace, name, aliases }) =>
          keyspace === own.keyspace && (name === word || aliases?.includes(word)),
      );
    return isFree(own.name) ? { ...own, ...(own.aliases && { aliases: own.aliases.filter(isFree) }) } : [];
  });
  const token = `restore-${epoch}`;
  const added = restored.map((index, at) => atLevel({ ...index, id: `${token}-${at}` }, featureLevel));
  const live = withinLimits([...kept, ...added]);
  return typeof live === "string" ? live : withToken(stored ?? NO_INDEXES, live, token);
}

/**
 * Gives all indexes the grammar of a new feature level. An index with a FILTER, or with a path such as
 * `$name`, may then have other content, so it gets a new id, which makes each replica build it again.
 */
export function withGrammarOfLevel<Full extends Metadata>(metadata: Full): Full {
  const { indexes = NO_INDEXES, featureLevel } = metadata;
  const token = `level-${featureLevel.level}`;
  const live = indexes.live.map((index, at) => {
    const next = atLevel(index, featureLevel);
    if (next.grammar === index.grammar) return index;
    return index.args.some((word) => /^filter$|^\$[^.[]/i.test(word))
      ? { ...next, id: `${token}-${at}` }
      : next;
  });
  if (live.every((index, at) => index === indexes.live[at])) return metadata;
  return { ...metadata, indexes: withToken(indexes, live, token) };
}

/** The index with the grammar that a cluster uses at a feature level. */
function atLevel({ grammar: _, ...index }: SearchIndex, { level }: FeatureLevel): SearchIndex {
  return level < GRAMMAR_LEVEL ? index : { ...index, grammar: 2 };
}

function withToken({ tokens }: StoredIndexes, live: readonly SearchIndex[], token: string): StoredIndexes {
  return { live, tokens: [...tokens.slice(1 - TOKENS_MAX), token] };
}

function exists({ live }: KeyspaceMetadata, keyspace: KeyspaceId | undefined): boolean {
  return keyspace === undefined || live.some(({ id }) => id === keyspace);
}
