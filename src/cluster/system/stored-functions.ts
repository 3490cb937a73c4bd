/** The function libraries in the cluster metadata, and how a change applies to them. */
import {
  type FunctionChange,
  type FunctionLibrary,
  librariesSchema,
  validateLibrarySizes,
} from "../../../protocol/client/function-libraries.ts";
import { list, record, text } from "../../../protocol/schema.ts";

export interface StoredFunctions {
  readonly libraries: readonly FunctionLibrary[];
  /** The tokens of the latest changes, the oldest first. */
  readonly tokens: readonly string[];
}

export const NO_FUNCTIONS: StoredFunctions = { libraries: [], tokens: [] };
const TOKENS_MAX = 1024;

export const storedFunctionsSchema = record<StoredFunctions>({
  libraries: librariesSchema,
  tokens: list(text),
});

/**
 * The state after `change`, or why it is refused, in Redis' words. The same object if the change was applied
 * before.
 */
export function afterFunctionChange(
  stored: StoredFunctions,
  change: FunctionChange,
): StoredFunctions | string {
  if (stored.tokens.includes(change.token)) return stored;
  const kept = keptLibraries(stored.libraries, change);
  if (change.action === "delete" && kept.length === stored.libraries.length) return "Library not found";
  const libraries = [...kept, ...change.libraries];
  const library = firstDuplicate(libraries, ({ name }) => name)?.name;
  if (library !== undefined) {
    return `Library ${change.action === "append" ? library : `'${library}'`} already exists`;
  }
  const functions = libraries.flatMap((each) => each.functions);
  const duplicate = firstDuplicate(functions, ({ name }) => name.toLowerCase());
  if (duplicate !== undefined) return `Function ${duplicate.name} already exists`;
  const tokens = [...stored.tokens.slice(1 - TOKENS_MAX), change.token];
  return validateLibrarySizes(libraries) ?? { libraries, tokens };
}

function keptLibraries(
  existing: readonly FunctionLibrary[],
  { action, name, libraries }: FunctionChange,
): readonly FunctionLibrary[] {
  const added = new Map(libraries.map((library) => [library.name, library.code]));
  switch (action) {
    case "load":
    case "append":
      return existing;
    case "ensure":
      return existing.filter((library) => added.get(library.name) !== library.code);
    case "replace":
      return existing.filter((library) => !added.has(library.name));
    case "flush":
      return [];
    case "delete":
    case "discard":
      return existing.filter((library) => library.name !== name);
  }
}

function firstDuplicate<Item>(items: readonly Item[], keyOf: (item: Item) => string): Item | undefined {
  const seen = new Set<string>();
  return items.find((item) => seen.size === seen.add(keyOf(item)).size);
}
