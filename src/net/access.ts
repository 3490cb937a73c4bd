/** Users as the server sees them: for which one a connection acts, and what that user may do. */
import type { Caller } from "../../protocol/client/request-context.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import type { ClientRequest } from "../../protocol/messages.ts";
import type { Connection } from "../env/env.ts";
import type { Permissions } from "../security/permissions.ts";
import type { User } from "../security/user.ts";

/**
 * For the requests of the server itself, such as counting keys or the halves of a COPY. No user can have a
 * name with blanks.
 */
export const SERVER: Caller = { user: "this server", isCommand: true };

export const UNKNOWN_USERS = errorResponse(
  "UNAVAILABLE",
  "this node is starting, and does not know the cluster's users yet; try again",
);

/** Why an open node refuses a client, and what the operator can do. */
export const REMOTE_WITHOUT_LOGIN =
  "clients from other machines must log in, and the cluster has no users yet. On the node's machine, run: flotilla user set " +
  "admin --new-password allkeys allchannels +@all. To accept every client without a login, start the node with --allow-anonymous";

/**
 * The user that a connection acts for from now on, or why there is none. `busy`: too many attempts failed or
 * wait; nothing was checked. `stale`: this node does not know the join token, but may have missed its
 * creation.
 */
export type Login =
  | { readonly kind: "done"; readonly user: string }
  | { readonly kind: "wrong" }
  | { readonly kind: "busy" }
  | { readonly kind: "stale" };

/** A refused attempt, as ACL LOG and the audit log have it. */
export interface Denial {
  readonly reason: "auth" | "command" | "key" | "keyspace" | "channel";
  /**
   * The command, the key, the keyspace or the channel; for `auth` the command with which the client tried.
   */
  readonly object: string;
  readonly user: string;
  /** `host:port`; empty if the request came by way of another node. */
  readonly client: string;
  /** Where a command was refused that no client sent by itself. */
  readonly context?: "multi" | "lua";
  /** What CLIENT INFO says of the connection. */
  readonly info?: string;
}

export interface LoggedDenial extends Denial {
  readonly id: number;
  readonly count: number;
  /** Since the Unix epoch. */
  readonly firstMs: number;
  readonly lastMs: number;
}

export interface AuditedClient {
  /** `undefined`: it has not authenticated. */
  readonly user: string | undefined;
  /** `host:port`; empty if the request came by way of another node. */
  readonly client: string;
}

/** A line of the audit log. */
export interface AuditEvent extends AuditedClient {
  readonly event: string;
  readonly details: Readonly<Record<string, unknown>>;
  readonly result?: string;
}

export interface Audit {
  /** The sink for a request: if that is a change, its result is recorded. */
  watch(request: ClientRequest, client: AuditedClient, sink: ReplySink): ReplySink;
  record(event: AuditEvent): void;
}

export interface Access {
  readonly audit: Audit;
  /**
   * The cluster has no users and requires none, so no permissions are checked. A connection that acts for no
   * user must still be refused: it comes from another machine.
   */
  readonly isOpen: boolean;
  /** A node that has just joined does not know the users yet, and serves no client. */
  readonly areUsersKnown: boolean;
  /** The user that a new connection acts for; `undefined`: it must authenticate first. */
  userOf(connection: Pick<Connection, "remote" | "encryption">): string | undefined;
  authenticate(remote: string, user: string, password: Uint8Array): Promise<Login>;
  /** Whether the user still exists. */
  isKnown(user: string): boolean;
  permissionsOf(user: string): Permissions;
  readonly users: readonly User[];
  note(denial: Denial): void;
  /** The latest denials, the newest first. */
  readonly denials: readonly LoggedDenial[];
  forgetDenials(): void;
}
