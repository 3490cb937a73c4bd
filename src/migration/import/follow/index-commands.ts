/**
 * Applies the commands of the stream that change search indexes. Each may be repeated, and may meet a later
 * state than it did in the source, because the import reads the definitions after the snapshot.
 */
import { type Ask, describeIndex, ignoring, indexNames } from "../../index-info.ts";
import { Refusal } from "../../items.ts";
import { createIndex } from "../create-index.ts";

/** Redis replicates `FT.CREATE` as `FT._CREATEIFNX`, and a node of a Redis Cluster may prepend `_`. */
const INDEX_COMMAND = /^_?FT\._?(CREATE|ALTER|DROP|DROPINDEX|ALIAS(?:ADD|UPDATE|DEL))(?:IFN?X)?$/;
const ALREADY_APPLIED = /^(Duplicate field|Alias does not exist)/i;

export function isIndexCommand(name: string): boolean {
  return INDEX_COMMAND.test(name);
}

/** The words are byte strings. A refusal does not end the import, because the keys of the copy stay exact. */
export async function applyIndexCommand(
  ask: Ask,
  command: string,
  [name = "", ...args]: readonly string[],
  refuse: (reason: string) => void,
): Promise<void> {
  const action = INDEX_COMMAND.exec(command)![1]!;
  try {
    if (action === "CREATE") await createIndex(ask, { name, args, added: [], aliases: [] }, false, refuse);
    // The source sends a DEL for each document that it deletes with an index.
    else if (action.startsWith("DROP")) await dropIndex(ask, name);
    else await ask(`FT.${action.replace("ADD", "UPDATE")}`, name, ...args);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    if (!ALREADY_APPLIED.test(error.message))
      refuse(`FT.${action} of ${describeIndex(name)}: ${error.message.replace(/^ERR /, "")}`);
  }
}

export async function dropIndexes(ask: Ask): Promise<void> {
  for (const name of await indexNames(ask)) await dropIndex(ask, name);
}

export async function dropIndex(ask: Ask, name: string): Promise<void> {
  await ask("FT.DROPINDEX", name).catch(ignoring(/^Unknown index name/i));
}
