/** The client's node sends a leader the arguments of its command, and the leader parses them again. */
import { decodeObject, encodeObject } from "../../protocol/cbor-object.ts";
import { list, text } from "../../protocol/schema.ts";
import { parseAggregate } from "./aggregate/aggregate-command.ts";
import type { Definition, Field } from "./definition.ts";
import { SearchError } from "./errors.ts";
import type { Grammar } from "./grammar.ts";
import { parseHybrid } from "./hybrid-command.ts";
import { isSearchable } from "./query/conditions.ts";
import { parseSearch } from "./search-command.ts";
import type { Task } from "./task.ts";

/**
 * `info` asks for the figures of the index, `keys` for the keys of all its documents, and `tags` for the tags
 * of a field. FT.HYBRID has two tasks with the same arguments.
 */
export type TaskKind = "search" | "aggregate" | "info" | "keys" | "tags" | "hybridText" | "hybridVector";

/** A task is a list of words: its grammar unless that is 1, its kind, and its arguments. */
export function encodeTask(grammar: Grammar, kind: TaskKind, args: readonly string[]): Uint8Array {
  return new Uint8Array(encodeObject([...(grammar === 1 ? [] : [String(grammar)]), kind, ...args]));
}

export function decodeTask(bytes: Uint8Array, own: Definition): Task & { readonly kind: TaskKind } {
  const words = list(text)(decodeObject(bytes), "task");
  const grammar: Grammar = words[0] === "2" ? 2 : 1;
  const definition = grammar === own.grammar ? own : { ...own, grammar };
  const [kind, ...args] = words.slice(grammar === 1 ? 0 : 1) as [TaskKind, ...string[]];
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
