/** Finds the indexes that a connection may use. */
import type { SearchIndex } from "../../../../protocol/client/search-indexes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { CommandError } from "../../../redis/errors.ts";
import { type Definition, definitionOf } from "../../../search/definition.ts";
import { shown, unsupported } from "../../../search/errors.ts";
import type { KeyUse } from "../../../security/permissions.ts";
import { authorizePrefixes } from "../../../security/request-rules.ts";
import type { CommandContext } from "../context.ts";
import { authorizeDatabases } from "../databases/keyspace-access.ts";

/** Throws `CommandError` or `SearchError` if the connection's database can have no index. */
export function expectSearch({ server, database, identity }: CommandContext): void {
  const denial = authorizeDatabases(server.access, identity, [database]);
  if (denial !== undefined) throw new CommandError(denial);
  if (database?.mode === "quorum") throw unsupported("leaderless keyspaces");
}

/** For each version of the definitions: the indexes by their keyspace, a space, and their name or alias. */
const BY_NAME = new WeakMap<readonly SearchIndex[], ReadonlyMap<string, SearchIndex>>();

/** The indexes of the connection's database, with every change that was acknowledged before the call. */
export async function currentIndexes(context: CommandContext): Promise<readonly SearchIndex[]> {
  return (await allIndexes(context)).filter(({ keyspace }) => keyspace === context.database?.id);
}

async function allIndexes(context: CommandContext): Promise<readonly SearchIndex[]> {
  const { functions } = context.server;
  const reader: Arguments = [];
  for (;;) {
    const { promise, resolve } = Promise.withResolvers<void>();
    if (functions.isReadyFor(reader, resolve)) break;
    await promise;
  }
  if (functions.error !== undefined) throw new CommandError(functions.error);
  return functions.indexes;
}

/**
 * Finds an index by its name or an alias. Throws `CommandError` with the text `unknown` if there is no such
 * index, or if the user may not read it.
 */
export async function findIndex(
  context: CommandContext,
  name: string,
  unknown: string,
): Promise<SearchIndex> {
  const index = byName(await allIndexes(context)).get(`${context.database?.id} ${name}`);
  if (index === undefined) throw new CommandError(unknown);
  expectAccess(context, definitionOf(index), "read");
  return index;
}

function byName(indexes: readonly SearchIndex[]): ReadonlyMap<string, SearchIndex> {
  if (!BY_NAME.has(indexes)) {
    const named = new Map<string, SearchIndex>();
    for (const index of indexes)
      for (const name of [index.name, ...(index.aliases ?? [])])
        named.set(`${index.keyspace} ${name}`, index);
    BY_NAME.set(indexes, named);
  }
  return BY_NAME.get(indexes)!;
}

/** `findIndex` with the error of a search. */
export function findSearched(context: CommandContext, name: string): Promise<SearchIndex> {
  return findIndex(context, name, `${shown(name)}: no such index`);
}

export function mayRead({ server, identity }: CommandContext, index: SearchIndex): boolean {
  if (server.access.isOpen) return true;
  const permissions = server.access.permissionsOf(identity.user!);
  return authorizePrefixes(permissions, definitionOf(index).keyPrefixes, "read") === undefined;
}

export function expectAccess(
  { server, identity }: CommandContext,
  definition: Definition,
  use: KeyUse,
): void {
  const { access } = server;
  if (access.isOpen) return;
  const { user = "", client } = identity;
  const refusal = authorizePrefixes(access.permissionsOf(user), definition.keyPrefixes, use);
  if (refusal === undefined) return;
  access.note({ reason: refusal.reason, object: refusal.object, user, client });
  throw new CommandError(`NOPERM ${refusal.message}`);
}
