/**
 * Finds the keys of commands by the target's reply to COMMAND, so that the cluster's version decides which
 * commands exist.
 */
import { fromUtf8 } from "../../../lib/bytes.ts";
import { findKeys, type KeySpec } from "../../../redis/key-specs.ts";
import { upper, type Words } from "./units.ts";

export interface CommandKeys {
  readonly keys: Words;
  /** Whether the command may use further keys, as SORT does. */
  readonly usesOthers: boolean;
}

/** `undefined`: the target has no such command on keys. */
export type KeyFinder = (args: Words) => CommandKeys | undefined;

/** An entry of COMMAND, with the name first, the key specifications at index 8, and the subcommands at 9. */
export type CommandInfo = readonly unknown[];

export function keyFinderOf(commands: readonly CommandInfo[]): KeyFinder {
  const all = commands.flatMap((info) => [info, ...(info[9] as CommandInfo[])]);
  const byName = new Map(
    all.map((info) => [upper(info[0] as Uint8Array), (plain(info[8]) as DescribedSpec[]).map(specOf)]),
  );
  return (args) => {
    const name = upper(args[0]);
    if (name === "FLUSHDB") return { keys: [], usesOthers: true };
    const own = byName.get(name);
    const specs = own?.length === 0 ? byName.get(`${name}|${upper(args[1])}`) : own;
    const keys: Uint8Array[] = [];
    for (const spec of specs ?? []) if (spec !== undefined) findKeys(spec, args, keys);
    return keys.length === 0 ? undefined : { keys, usesOthers: specs!.includes(undefined) };
  };
}

interface DescribedSpec {
  readonly begin_search: { readonly type: string; readonly spec: { readonly index: number } };
  readonly find_keys: {
    readonly type: string;
    readonly spec: { readonly lastkey: number; readonly keystep: number };
  };
}

/** `undefined`: an option of the command names the keys. */
function specOf({ begin_search: begin, find_keys: find }: DescribedSpec): KeySpec | undefined {
  if (begin.type !== "index" || find.type === "unknown") return undefined;
  return {
    first: begin.spec.index,
    last: find.type === "keynum" ? "counted" : find.spec.lastkey,
    step: find.spec.keystep,
    flags: [],
  };
}

/** Converts the maps of a reply into objects, and its bytes into text. */
function plain(reply: unknown): unknown {
  if (reply instanceof Map) return Object.fromEntries(Array.from(reply, (pair) => pair.map(plain)));
  if (Array.isArray(reply)) return reply.map(plain);
  return reply instanceof Uint8Array ? fromUtf8(reply) : reply;
}
