/** Copies a key within the target, in pieces if it is too large for one command. */

import { keyTypeNamed } from "../../../../protocol/key-types.ts";
import type { RdbEntry, RdbStream } from "../../../redis/rdb/value.ts";
import type { RdbVersion } from "../../../redis/rdb/value-writer.ts";
import { pagesOf } from "../../export/read-collection.ts";
import { type Collection, Refusal } from "../../items.ts";
import type { Job } from "../../job.ts";
import type { CommandSender } from "../../stream-entries.ts";
import type { Database, Target } from "./target.ts";
import { type Words, wordsOf } from "./units.ts";
import { commandsOfValue, entryCommands, needsClaims, restoring } from "./value-commands.ts";

/**
 * Pages are sized for the average element, but the large ones may be neighbors. So the size of the key is
 * multiplied by these in turn.
 */
const SCALES = [1, 32, 1024, Number.POSITIVE_INFINITY];

/**
 * The commands that replace `to` with the value and deadline of `key`, and can be repeated. Throws `Refusal`.
 */
export async function* piecesOfCopy(
  job: Job,
  target: Target,
  database: Database,
  key: Uint8Array,
  to: Uint8Array,
): AsyncGenerator<Iterable<Words>, void> {
  const reader = readerOf(target, database, key);
  const deadlineMs = Math.max(0, await reader.commandBytes<number>(["PEXPIRETIME", key]));
  const payload = await reader.commandBytes<Uint8Array | null>(["DUMP", key]).catch(ignoreRefusal);
  // The source had the key, so it had an excluded type, which `to` now has too.
  if (payload === null && job.exclusions?.hasTypes) return yield [wordsOf("DEL", to)];
  if (payload === null) throw new Refusal("the key is missing from the copy");
  if (payload !== undefined) return yield [restoring(to, payload, deadlineMs)];
  const type = keyTypeNamed(await reader.commandBytes<string>(["TYPE", key]));
  if (type === undefined || type === "string") throw new Refusal("the key cannot be read from the copy");
  const bytes = await reader.commandBytes<number>(["MEMORY", "USAGE", key]);
  for (const scale of SCALES) {
    try {
      yield* piecesOfPages(to, pagesOf(job, reader, key, type, scale * bytes));
      break;
    } catch (error) {
      if (scale === SCALES.at(-1)) throw error;
      ignoreRefusal(error);
    }
  }
  if (deadlineMs > 0) yield [wordsOf("PEXPIREAT", to, deadlineMs)];
}

export async function* piecesOfPages(
  to: Uint8Array,
  pages: AsyncIterable<Collection>,
  version?: RdbVersion,
): AsyncGenerator<Iterable<Words>, void> {
  yield [wordsOf("DEL", to)];
  const held: RdbEntry[] = [];
  let stream: RdbStream | undefined;
  for await (const page of pages) {
    if (page.type !== "stream") {
      yield commandsOfValue(to, () => page, undefined);
      continue;
    }
    // `commandsOfValue` reads such a stream several times.
    if (needsClaims(page.state())) held.push(...page.elements);
    else
      yield [
        ...(stream === undefined ? withoutEntries(to, page, version).slice(0, -1) : []),
        ...entryCommands(to, page.elements),
      ];
    stream = { ...page, elements: held };
  }
  if (stream === undefined) return;
  yield needsClaims(stream.state())
    ? commandsOfValue(to, () => stream, undefined, version)
    : withoutEntries(to, stream).slice(-1);
}

/** The commands that create the groups of a stream. The last one sets its counters. */
function withoutEntries(key: Uint8Array, stream: RdbStream, version?: RdbVersion): Words[] {
  return [...commandsOfValue(key, () => ({ ...stream, elements: [] }), undefined, version)];
}

/** Reads in blocks of the import, for which no key or field has expired. */
function readerOf(target: Target, database: Database, key: Uint8Array): CommandSender {
  return {
    commandBytes: async <Reply>(command: readonly unknown[]): Promise<Reply> => {
      const commands = [wordsOf(...(command as Words))];
      for (;;) {
        const outcome = await target.apply({ database, key, commands, applied: [] });
        if (outcome.kind === "refused") throw new Refusal(`the cluster replied ${outcome.error}`);
        if (outcome.replies !== undefined) return outcome.replies[0] as Reply;
      }
    },
  };
}

function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof Refusal)) throw error;
}
