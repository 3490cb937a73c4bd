/** The client's node sends a leader the arguments of its command, and the leader parses them again. */
import { decodeObject, encodeObject } from "../../protocol/cbor-object.ts";
import { list, text } from "../../protocol/schema.ts";
import { parseAggregate } from "./aggregate/aggregate-command.ts";
import type { Definition, Field } from "./definition.ts";
import { SearchError } from "./errors.ts";
import { parseHybrid } from "./hybrid-command.ts";
import { isSearchable } from "./query/conditions.ts";
import { parseSearch } from "./search-command.ts";
import type { Task } from "./task.ts";

/**
 * `info` asks for the figures of the index, `keys` for the keys of all its documents, and `tags` for the tags
 * of a field. FT.HYBRID has two tasks with the same arguments.
 */
export type TaskKind = "search" | "aggregate" | "info" | "keys" | "tags" | "hybridText" | "hybridVector";

export type DecodedTask = Task & { readonly kind: TaskKind };

/** The grammar of queries and expressions. The first word of each task names it. */
const GRAMMAR = "2";

/** A task is a list of words: the grammar, its kind, and its arguments. */
export function encodeTask(kind: TaskKind, args: readonly string[]): Uint8Array {
  return new Uint8Array(encodeObject([GRAMMAR, kind, ...args]));
}

/** Returns `undefined` for a task of another grammar. */
export function decodeTask(bytes: Uint8Array, definition: Definition): DecodedTask | undefined {
  const [grammar, kind, ...args] = list(text)(decodeObject(bytes), "task") as [string, TaskKind, ...string[]];
  if (grammar !== GRAMMAR) return undefined;
  if (kind === "aggregate") return { ...parseAggregate(args, definition), kind };
  if (kind === "search") return { ...parseSearch(args, definition), kind };
  if (kind === "hybridText" || kind === "hybridVector")
    return { ...parseHybrid(args, definition).parts[kind === "hybridText" ? 0 : 1].task, kind };
  return {
    ...parseSearch(["*", "NOCONTENT"], definition),
    count: kind === "info" ? 0 : undefined,
    ...(kind === "tags" && { tagField: tagFieldOf(args[0]!, definition) }),
    kind,
  };
}

export function tagFieldOf(name: string, { fieldsByName }: Definition): Field {
  const field = fieldsByName.get(name);
  if (field === undefined) throw new SearchError("No such field");
  if (!isSearchable(field, "TAG")) throw new SearchError("Not a tag field");
  return field;
}
