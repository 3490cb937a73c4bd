/** The commands that change the definitions of indexes. The system group decides them. */
import {
  ADDED_FIELDS,
  type IndexChange,
  type SearchIndex,
  UNKNOWN_INDEX,
} from "../../../../protocol/client/search-indexes.ts";
import { decodeTransactionResult } from "../../../../protocol/client/transaction-codec.ts";
import type { KeyspaceId } from "../../../../protocol/ids.ts";
import { type ClientRequest, type ClientResponse, NO_SESSION } from "../../../../protocol/messages.ts";
import { bytesOfName } from "../../../lib/bytes.ts";
import { CommandError, errorText, partialWriteText } from "../../../redis/errors.ts";
import { definitionOf, parseDefinition, parseNewDefinition } from "../../../search/definition.ts";
import { unsupported } from "../../../search/errors.ts";
import type { Hit } from "../../../search/hits.ts";
import { Words } from "../../../search/words.ts";
import type { PendingCommand } from "../connection/pending-command.ts";
import type { ReplyQueue } from "../connection/reply-queue.ts";
import type { CommandContext } from "../context.ts";
import { isDatabase } from "../databases/databases.ts";
import { askSystemGroup } from "../functions/system-client.ts";
import { searchGroups, streamAll } from "./fan-out.ts";
import { newToken } from "./group-search.ts";
import { currentIndexes, expectAccess, findIndex } from "./index-lookup.ts";

const DELETIONS_IN_FLIGHT = 512;
const DELETION_PASSES_MAX = 4;
const ATTEMPTS_MAX = 64;
const PLUS = 0x2b;

export async function createIndex(
  context: CommandContext,
  [name, ...args]: readonly string[],
): Promise<void> {
  expectAccess(context, parseNewDefinition(args), "read");
  await change(context, context.database?.id, { action: "create", index: name!, args });
  await untilApplied(context);
}

/** Leaders must know an index to search it, and a node must know it to drop it at FLUSHDB. */
function untilApplied({ server }: CommandContext): Promise<void> {
  return new Promise((resolve) => server.metadataWait.untilApplied(resolve));
}

export async function alterIndex(context: CommandContext, [name, ...args]: readonly string[]): Promise<void> {
  const words = new Words(args, "FT.ALTER");
  if (words.take("SKIPINITIALSCAN")) throw unsupported("the option SKIPINITIALSCAN");
  if (!words.take("SCHEMA") || !words.take("ADD")) words.fail("SCHEMA ADD must follow the name of the index");
  await changeIndex(context, name!, "Unknown index name", (index) => {
    const altered = [...index.args, ADDED_FIELDS, ...args.slice(2)];
    parseDefinition(altered);
    return { action: "alter", args: altered };
  });
  await untilApplied(context);
}

export async function changeAlias(
  context: CommandContext,
  action: "addAlias" | "moveAlias" | "deleteAlias",
  [alias, name = alias]: readonly string[],
): Promise<void> {
  const holder = (await currentIndexes(context)).find(({ aliases }) => aliases?.includes(alias!));
  if (holder !== undefined && action === "moveAlias") expectAccess(context, definitionOf(holder), "read");
  const unknown =
    action === "deleteAlias" ? "Alias does not exist" : "Unknown index name (or name is an alias itself)";
  await changeIndex(context, name!, unknown, () => ({ action, args: [alias!] }));
}

/** Looks the index up again if another client has altered or replaced it meanwhile. */
async function changeIndex(
  context: CommandContext,
  name: string,
  unknown: string,
  changeOf: (index: SearchIndex) => Pick<IndexChange, "action" | "args">,
): Promise<void> {
  for (let attempts = 1; ; attempts++) {
    const index = await findIndex(context, name, unknown);
    try {
      return await change(context, index.keyspace, { ...changeOf(index), index: index.id });
    } catch (error) {
      if ((error as Error).message !== UNKNOWN_INDEX) throw error;
      if (attempts === ATTEMPTS_MAX) throw new CommandError("TRYAGAIN other clients keep changing the index");
      context.server.functions.revoke();
    }
  }
}

/** The documents go first, so that the client can repeat a command that has failed. */
export async function dropIndex(
  context: CommandContext,
  name: string,
  deletesDocuments: boolean,
): Promise<void> {
  if (deletesDocuments) await deleteDocuments(context, () => findIndex(context, name, UNKNOWN_INDEX));
  await changeIndex(context, name, UNKNOWN_INDEX, () => ({ action: "drop", args: [] }));
}

/**
 * Whether the options of FT.DROPINDEX or FT.DROP have `flag`. Libraries send an empty word in its absence.
 */
export function hasFlag(options: readonly string[], flag: string): boolean {
  const words = new Words(
    options.filter((word) => word !== ""),
    flag,
  );
  const isGiven = words.take(flag);
  if (words.isDone) return isGiven;
  words.option();
  throw words.unknownOption();
}

/**
 * A key that another client has written since it was listed may no longer be a document, so a pass leaves it
 * to the next.
 */
async function deleteDocuments(context: CommandContext, find: () => Promise<SearchIndex>): Promise<void> {
  for (let pass = 0; pass < DELETION_PASSES_MAX; pass++) {
    const isDone = await searchGroups(context, find, async ({ index, open }) => {
      expectAccess(context, definitionOf(index), "write");
      let hasDeletedAll = true;
      await streamAll(
        open("keys").map((group) => group.neverAbandon()),
        async ({ rows }) => {
          for (let first = 0; first < rows.length; first += DELETIONS_IN_FLIGHT) {
            const deletions = rows
              .slice(first, first + DELETIONS_IN_FLIGHT)
              .map((hit) => deleteDocument(context, hit));
            for (const outcome of await Promise.all(deletions)) {
              if (outcome instanceof CommandError) throw outcome;
              hasDeletedAll &&= outcome;
            }
          }
        },
      );
      return hasDeletedAll;
    });
    if (isDone) return;
  }
  throw new CommandError(
    "ERR other clients keep writing documents, so the index remains with some of them; stop the writers, and repeat the command",
  );
}

/** Resolves to whether the key was deleted, or to the failure. */
function deleteDocument(context: CommandContext, hit: Hit): Promise<boolean | CommandError> {
  const key = bytesOfName(hit.key);
  const request: ClientRequest = {
    kind: "transaction",
    stamp: NO_SESSION,
    key,
    compare: [{ kind: "revision", key, revisions: [hit.revision] }],
    success: [{ kind: "delete", key }],
    failure: [],
  };
  return new Promise((resolve) => {
    const reply = (_id: number, response: ClientResponse): void =>
      resolve(
        response.kind === "value"
          ? decodeTransactionResult(response.value).succeeded
          : new CommandError(partialWriteText(response)),
      );
    // The keys are distinct, so a retry may change the order of their deletions.
    context.execute(request, { reply, ordersWrites: true }, 0);
  });
}

/**
 * As in Redis, FLUSHDB and FLUSHALL drop the indexes of their databases. Call it when a command that runs
 * alone starts. Without an index, a flush does not need the system group.
 */
export function dropIndexesAfterFlush(
  context: CommandContext,
  replies: Pick<ReplyQueue, "capture" | "relay">,
  { command: { name }, position }: PendingCommand,
): void {
  if (name !== "flushdb" && name !== "flushall") return;
  const { knownIndexes, handler } = context.server;
  const indexed = new Set(knownIndexes().map(({ keyspace }) => keyspace));
  if (name === "flushdb" ? !indexed.has(context.database?.id) : indexed.size === 0) return;
  replies.capture(position, async (reply) => {
    // The replica that delivers the reply must not get a request until it has returned.
    await Promise.resolve();
    try {
      const flushed =
        reply[0] !== PLUS ? [] : name === "flushdb" ? [context.database?.id] : await databases(handler);
      for (const keyspace of flushed.filter((id) => indexed.has(id)))
        await change(context, keyspace, { action: "flush", index: "", args: [] });
      context.begin(position).raw(reply);
      context.end(position);
    } catch (error) {
      context.error(
        position,
        `TIMEOUT the keys are deleted, but their indexes may remain: ${(error as Error).message}`,
      );
    }
  });
}

/** The keyspaces that FLUSHALL empties. */
function databases(
  handler: CommandContext["server"]["handler"],
): Promise<readonly (KeyspaceId | undefined)[]> {
  return new Promise((resolve) => {
    const reply = (_id: number, response: ClientResponse): void => {
      const named = response.kind === "keyspaces" ? response.keyspaces : [];
      resolve([undefined, ...named.filter(({ name }) => isDatabase(name)).map(({ id }) => id)]);
    };
    handler.execute(
      { kind: "listKeyspaces", consistency: "stale", forwarded: false },
      { reply },
      0,
      "forward",
    );
  });
}

function change(
  context: CommandContext,
  keyspace: KeyspaceId | undefined,
  fields: Omit<IndexChange, "token" | "keyspace">,
): Promise<void> {
  const { server } = context;
  const change = { ...fields, ...(keyspace && { keyspace }), token: newToken(server) };
  return new Promise((resolve, reject) =>
    askSystemGroup(
      server,
      (sink) => context.execute({ kind: "changeIndexes", change, forwarded: false }, sink, 0),
      (response) => {
        if (response.kind !== "error") resolve();
        else
          reject(new CommandError(response.error === "BAD_REQUEST" ? response.message : errorText(response)));
      },
    ),
  );
}
