/** Reading the arguments and options of commands. What does not fit throws `UsageError`. */
import { REPLICAS_MAX } from "../../../protocol/limits.ts";
import type { QuorumLevel } from "../../../protocol/messages.ts";
import type { ReadOptions, WriteOptions } from "../../client/client.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type CommandArgument, type CommandOption, type Options, UsageError } from "../command.ts";

export const KEY: CommandArgument = { syntax: "<key>", summary: "the key" };

/** The options of every read; `readOptionsOf` reads them. */
export const READ_OPTIONS: readonly CommandOption[] = [
  {
    flags: "--consistency <level>",
    summary: "in a leaderless keyspace, how many replicas must answer: one, quorum, all or a number",
  },
  { flags: "--stale", summary: "read from any replica; the value may be out of date" },
  {
    flags: "--lease",
    summary: "let the leader answer without asking a majority, if the cluster uses leases",
  },
];

/** The option of every write; `writeOptionsOf` reads it. */
export const WRITE_OPTIONS: readonly CommandOption[] = [
  {
    flags: "--consistency <level>",
    summary: "in a leaderless keyspace, how many replicas must answer: one, quorum, all or a number",
  },
];

/** How many replicas of a leaderless keyspace have to answer; `undefined`: as the keyspace says. */
export function levelOf(option: Options[string], flag = "--consistency"): QuorumLevel | undefined {
  const text = textOf(bytesOf(option))?.toLowerCase();
  if (text === undefined || text === "one" || text === "quorum" || text === "all") return text;
  const replicas = /^\d{1,2}$/.test(text) ? Number(text) : 0;
  if (replicas >= 1 && replicas <= REPLICAS_MAX) return replicas;
  throw new UsageError(
    `${flag} is "${text}": it must be one, quorum, all or a number from 1 to ${REPLICAS_MAX}.`,
  );
}

export function writeOptionsOf({ consistency }: Options): WriteOptions {
  const level = levelOf(consistency);
  return level === undefined ? {} : { consistency: level };
}

export function readOptionsOf({ consistency, lease, stale }: Options): ReadOptions {
  const given = [consistency !== undefined, lease === true, stale === true].filter(Boolean).length;
  if (given > 1) throw new UsageError("--consistency, --stale and --lease exclude each other.");
  if (consistency !== undefined) return { consistency: levelOf(consistency)! };
  if (stale === true) return { consistency: "stale" };
  return lease === true ? { consistency: "lease" } : {};
}

/** The value of an option that takes one. */
export function bytesOf(option: Options[string]): Uint8Array | undefined {
  return option instanceof Uint8Array ? option : undefined;
}

export function textOf(bytes: Uint8Array | undefined): string | undefined {
  return bytes === undefined ? undefined : fromUtf8(bytes);
}

/** A shard's number. */
export const shardOf = (bytes: Uint8Array): number => numberOf(bytes, "the shard");

/** A whole number from 0 to 999,999; `what`: what the error calls it. */
export function numberOf(bytes: Uint8Array, what: string): number {
  const text = fromUtf8(bytes);
  if (!/^\d{1,6}$/.test(text)) throw notWhole(text, what);
  return Number(text);
}

/** A whole number of up to 19 digits, with or without a sign. */
export function integerOf(bytes: Uint8Array, what: string): bigint {
  const text = fromUtf8(bytes);
  if (!/^[+-]?\d{1,19}$/.test(text)) throw notWhole(text, what);
  return BigInt(text);
}

/**
 * A warning if the option's point may be meant to separate thousands, as in `1.000 MB`. `meaning`: how the
 * command has read the option.
 */
export function doubtAboutPoint(option: Uint8Array | undefined, meaning: string): string | undefined {
  const text = textOf(option)?.trim() ?? "";
  return /^[1-9]\d{0,2}\.\d{3}(?!\d)/.test(text)
    ? `${text} means ${meaning}, because the point is a decimal point`
    : undefined;
}

const notWhole = (text: string, what: string): UsageError =>
  new UsageError(`${what} is "${text}", which is not a whole number.`);
