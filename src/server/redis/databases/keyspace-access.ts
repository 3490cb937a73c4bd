/** Keyspace rules, where the router's check of each request does not apply or comes too late. */
import { DEFAULT_KEYSPACE } from "../../../../protocol/ids.ts";
import type { Keyspace } from "../../../../protocol/messages.ts";
import type { Access, AuditedClient } from "../../../net/access.ts";
import { refusalOfKeyspace } from "../../../security/request-rules.ts";

export function mayUseKeyspace(access: Access, user: string | undefined, name: string): boolean {
  return access.isOpen || (user !== undefined && access.permissionsOf(user).mayUseKeyspace(name));
}

/**
 * Logs and returns the error if the client may not use one of `databases`, in which `undefined` is database
 * 0.
 */
export function authorizeDatabases(
  access: Access,
  { user, client }: AuditedClient,
  databases: readonly (Keyspace | undefined)[],
): string | undefined {
  const denied = databases
    .map((database) => database?.name ?? DEFAULT_KEYSPACE)
    .find((name) => !mayUseKeyspace(access, user, name));
  if (denied === undefined) return undefined;
  const { message, ...denial } = refusalOfKeyspace(denied);
  access.note({ ...denial, user: user ?? "", client });
  return `NOPERM ${message}`;
}
