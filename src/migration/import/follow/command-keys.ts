/**
 * Finds the keys of commands by the target's reply to COMMAND, so that the cluster's version decides which
 * commands exist.
 */
import { fromUtf8 } from "../../../lib/bytes.ts";
import { findKeys, type KeySpec } from "../../../redis/key-specs.ts";
import type { RedisLink } from "../redis/redis-link.ts";
import { listOf, textOf } from "../redis/redis-server.ts";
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
    if (keys.length === 0) return undefined;
    // A new rule may depend on the deletion of an earlier partner.
    return { keys, usesOthers: specs!.includes(undefined) || name === "TS.CREATERULE" };
  };
}

/**
 * Finds the keys of the commands that only the source has, such as VADD. It finds none if their positions
 * vary, or if the source refuses COMMAND.
 */
export async function sourceKeyFinderOf(link: RedisLink): Promise<(args: Words) => Words> {
  const reply = await link.call("COMMAND");
  const specs = new Map<string, KeySpec>();
  for (const info of Array.isArray(reply) ? reply : []) {
    const [name, , flags, ...positions] = listOf(link, info);
    const [first, last, step] = positions as [number, number, number];
    if (first > 0 && step > 0 && !listOf(link, flags).some((flag) => textOf(link, flag) === "movablekeys"))
      specs.set(textOf(link, name).toUpperCase(), {
        first,
        last: last < 0 ? last : last - first,
        step,
        flags: [],
      });
  }
  return (args) => {
    const spec = specs.get(upper(args[0]));
    return spec === undefined ? [] : findKeys(spec, args);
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
