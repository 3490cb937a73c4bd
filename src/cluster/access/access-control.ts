/**
 * Decides what clients may do. Permissions are checked on the node that receives a request, and again on the
 * node that executes it. For Redis commands, `admission.ts` first checks the command itself.
 */
import type { RequestHandler } from "../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import type { ClientRequest, ErrorResponse } from "../../../protocol/messages.ts";
import type { Clock, Connection, Encryption, Log } from "../../env/env.ts";
import { parseAddress } from "../../lib/address.ts";
import { shorten } from "../../lib/printable-text.ts";
import { sha256 } from "../../lib/sha256.ts";
import {
  type Access,
  type Audit,
  type Denial,
  type LoggedDenial,
  type Login,
  SERVER,
  UNKNOWN_USERS,
} from "../../net/access.ts";
import { type NamedCommand, Permissions } from "../../security/permissions.ts";
import { OPERATIONS, refusalOf } from "../../security/request-rules.ts";
import { DEFAULT_USER_NAME, newUser, type User, withRule } from "../../security/user.ts";
import { userNamed } from "../../security/user-facts.ts";
import { FailedLogins } from "./failed-logins.ts";
import { JoinTokens, joinPasswordOf } from "./join-tokens.ts";
import { PasswordChecks } from "./password-checks.ts";

export interface AccessControlDependencies {
  readonly clock: Clock;
  readonly log: Pick<Log, "warn">;
  readonly commands: readonly NamedCommand[];
  /** Whether the node refuses all requests of a client that has not authenticated. */
  readonly requiresAuth: boolean;
  /**
   * Whether this node joins with a token. If so, the node assumes that the cluster has users until it learns
   * otherwise.
   */
  readonly expectsUsers?: boolean;
  /** Whether a client at this IP address needs no credentials. */
  readonly admitsAnonymous: (ip: string) => boolean;
  /** The secrets with which the nodes prove their identity. */
  readonly secrets?: (() => readonly string[]) | undefined;
  readonly nameOf: (keyspace: KeyspaceId) => string;
  readonly isMetadataCurrent: () => boolean;
  readonly audit: Audit;
  readonly passwords?: PasswordChecks;
}

/**
 * A node that joins authenticates as this user, with its token or `joinPasswordOf` as the password. The name
 * cannot clash with a real user, because user names contain no spaces.
 */
export const JOINING_USER = "joining node";
/** What every user may do with its own connection. */
const OWN_CONNECTION = ["+@connection", "-client|kill", "-client|list"];
/**
 * Once a joining node has authenticated, its user name is this prefix plus the hash of its token. Such a user
 * may only join the cluster and ask for the cluster's version.
 */
const JOINING_PREFIX = `${JOINING_USER} `;
const JOINING = userWith(JOINING_USER, ["+info", "+manage|join"]);
/** While there are no users, a client with the initial password can create the first one. */
const BOOTSTRAPPING = userWith(DEFAULT_USER_NAME, [...OWN_CONNECTION, "+acl", "+info"]);
const SERVER_USER = userWith(SERVER.user, ["allkeys", "+@read", "+flushdb"]);
const POWERLESS = userWith("powerless", []);
/**
 * Requests that need no caller, because the server sends them for itself or for a command that it has
 * checked. They touch no keys.
 */
const HARMLESS: ReadonlySet<ClientRequest["kind"]> = new Set<ClientRequest["kind"]>([
  "topology",
  "status",
  "listKeyspaces",
  "redisClients",
]);
const USER_URI = "flotilla:user:";
const NODE_URI = "flotilla:node:";
const DENIALS_MAX = 128;
/** A denial that recurs within this time is added to the count of the earlier one, as in Redis' ACL LOG. */
const SAME_DENIAL_MS = 60_000;
/** The maximum number of denials per `SAME_DENIAL_MS` that go to the node's log and the audit log. */
const REPORTS_MAX = 100;

export class AccessControl implements Access {
  isOpen: boolean;
  areUsersKnown = false;
  readonly audit: Audit;
  readonly #deps: AccessControlDependencies;
  readonly #known: readonly NamedCommand[];
  readonly passwords: PasswordChecks;
  readonly joinTokens: JoinTokens;
  readonly #failedLogins: FailedLogins;
  /** The permissions by user name, computed on first use. */
  readonly #permissions = new Map<string, Permissions>();
  #users: readonly User[] = [];
  #requiresAuth: boolean;
  #initialPasswordHash: string | undefined;
  #denials: LoggedDenial[] = [];
  #lastDenial = 0;
  /** Counts the denials since `sinceMs`, so that at most `REPORTS_MAX` per minute are logged. */
  #reports = { sinceMs: Number.NEGATIVE_INFINITY, count: 0 };

  constructor(deps: AccessControlDependencies) {
    this.#deps = deps;
    this.audit = deps.audit;
    this.#known = [...deps.commands, ...OPERATIONS];
    this.passwords = deps.passwords ?? new PasswordChecks();
    this.joinTokens = new JoinTokens(deps.clock);
    this.#failedLogins = new FailedLogins(deps.clock);
    this.#requiresAuth = deps.requiresAuth;
    this.isOpen = !deps.requiresAuth && deps.expectsUsers !== true;
  }

  requireAuth(): void {
    this.#requiresAuth = true;
    this.#permissions.clear();
    this.isOpen = false;
  }

  /** Lets the user `default` log in with this password, while a login is required and no user exists. */
  acceptInitialPassword(password: string): void {
    this.#initialPasswordHash = sha256(password);
  }

  /** Whether the cluster may have users that this node has not learned yet. */
  get #awaitsUsers(): boolean {
    return !this.areUsersKnown && (this.#requiresAuth || this.#deps.expectsUsers === true);
  }

  /**
   * Adopts the list of users from the system group, and returns whether the list has changed. `areKnown` is
   * `false` on a node that has joined and has not received any users yet.
   */
  learn(users: readonly User[], areKnown: boolean): boolean {
    this.areUsersKnown = areKnown;
    this.isOpen = users.length === 0 && !this.#requiresAuth && !this.#awaitsUsers;
    if (users === this.#users) return false;
    this.#users = users;
    this.#permissions.clear();
    return true;
  }

  get users(): readonly User[] {
    const byDefault = userNamed(this.#users, DEFAULT_USER_NAME)!;
    const isListed = this.#users.includes(byDefault);
    return isListed || this.#requiresAuth ? this.#users : [byDefault, ...this.#users];
  }

  /**
   * Whether a client of this machine may do everything without having authenticated. That is the case until
   * the user `default` is restricted.
   */
  get isOpenToAll(): boolean {
    const user = this.#anonymousUser;
    return user !== undefined && this.permissionsOf(user).isUnlimited;
  }

  /** All commands and operations that an ACL rule, such as `+get`, can name. */
  get known(): readonly NamedCommand[] {
    return this.#known;
  }

  userOf({ remote, encryption }: Pick<Connection, "remote" | "encryption">): string | undefined {
    if (this.#awaitsUsers) return undefined;
    const certified = encryption === undefined ? undefined : this.#certifiedUser(remote, encryption);
    if (certified !== undefined) return certified;
    // A node that joins or looks for its cluster connects as a client.
    const isNode = encryption?.names.some((name) => name.startsWith(NODE_URI)) === true;
    return isNode || this.#deps.admitsAnonymous(hostOf(remote)) ? this.#anonymousUser : undefined;
  }

  /** The user of a client that needs no credentials, if there is one. */
  get #anonymousUser(): string | undefined {
    if (this.#awaitsUsers || this.#requiresAuth) return undefined;
    const byDefault = userNamed(this.#users, DEFAULT_USER_NAME)!;
    return byDefault.isOn && !byDefault.needsPassword ? DEFAULT_USER_NAME : undefined;
  }

  /** The user that a client certificate authenticates. Logs why a certificate is rejected. */
  #certifiedUser(client: string, { names, fault }: Encryption): string | undefined {
    const named = names.flatMap((name) => (name.startsWith(USER_URI) ? name.slice(USER_URI.length) : []));
    const user = named.find((name) => userNamed(this.#users, name)?.isOn === true);
    if (user !== undefined || this.isOpen || !this.areUsersKnown) return user;
    const error = named.length > 0 ? `user ${named[0]} does not exist or is disabled` : fault;
    if (error !== undefined) {
      this.note({ reason: "auth", object: `client certificate: ${error}`, user: named[0] ?? "", client });
    }
    return undefined;
  }

  async authenticate(remote: string, name: string, borrowed: Uint8Array): Promise<Login> {
    const isJoining = name === JOINING_USER;
    const mayBeAnonymous = this.#deps.admitsAnonymous(hostOf(remote));
    const secrets = isJoining ? (this.#deps.secrets?.() ?? []) : [];
    if (this.isOpen && mayBeAnonymous && secrets.length === 0) {
      const isKnown = name === DEFAULT_USER_NAME || isJoining;
      return isKnown ? { kind: "done", user: DEFAULT_USER_NAME } : { kind: "wrong" };
    }
    if (!this.areUsersKnown) return { kind: "busy" };
    const password = new Uint8Array(borrowed);
    // The secret gives a joining node the rights of a client on this machine.
    const knowsSecret = secrets.some((secret) => sha256(joinPasswordOf(secret)) === sha256(password));
    if (knowsSecret && this.#anonymousUser !== undefined) return { kind: "done", user: DEFAULT_USER_NAME };
    // A rejection makes the joining node exit, so only a node with a current list of tokens may reject one.
    if (isJoining && !this.joinTokens.accepts(password) && !this.#deps.isMetadataCurrent())
      return { kind: "stale" };
    const isRight = await this.#failedLogins.attempt(hostOf(remote), name, async () =>
      isJoining ? this.joinTokens.accepts(password) : await this.#isPassword(name, password, mayBeAnonymous),
    );
    if (isRight === undefined) return { kind: "busy" };
    // A join token admits only one node. Put its hash into the user name, so that the join request that
    // follows knows which token to invalidate.
    if (isRight) return { kind: "done", user: isJoining ? JOINING_PREFIX + sha256(password) : name };
    return { kind: "wrong" };
  }

  isKnown(name: string): boolean {
    return name.startsWith(JOINING_PREFIX) || userNamed(this.#users, name) !== undefined;
  }

  permissionsOf(name: string): Permissions {
    const known = this.#permissions.get(name);
    if (known !== undefined) return known;
    const made = new Permissions(this.#effective(name), this.#known);
    this.#permissions.set(name, made);
    return made;
  }

  /**
   * Returns the error for a request that its caller may not send. Returns `undefined` if the request is
   * allowed, or comes from a node.
   */
  authorize(request: ClientRequest): ErrorResponse | undefined {
    if (this.isOpen) return undefined;
    const caller = request.caller;
    if (caller === undefined) return undefined;
    const permissions = this.permissionsOf(caller.user);
    const refusal = refusalOf(permissions, request, caller.isCommand, this.#deps.nameOf);
    if (refusal === undefined) return undefined;
    const { reason, object, message } = refusal;
    this.note({ reason, object, user: caller.user, client: caller.client ?? "" });
    return errorResponse("DENIED", message);
  }

  /**
   * Wraps `handler` for client connections, so that requests without a user are refused. Otherwise
   * `authorize` would take them for requests from another node, and allow them.
   *
   * No caller is needed for `HARMLESS` requests, or while access control is off.
   */
  forClients(handler: RequestHandler): RequestHandler {
    return {
      execute: (request, sink, requestId, routing) => {
        if (!this.areUsersKnown && !HARMLESS.has(request.kind)) sink.reply(requestId, UNKNOWN_USERS);
        else if (this.isOpen || HARMLESS.has(request.kind) || request.caller !== undefined) {
          handler.execute(request, sink, requestId, routing);
        } else sink.reply(requestId, errorResponse("UNAUTHENTICATED", "authenticate first"));
      },
      answerAtOnce: (request) =>
        this.areUsersKnown && (this.isOpen || this.#allows(request))
          ? handler.answerAtOnce?.(request)
          : undefined,
      countError: (error) => handler.countError?.(error),
    };
  }

  /** Whether a request has a caller with all permissions for it, that for its command included. */
  #allows(request: ClientRequest): boolean {
    const caller = request.caller;
    if (caller === undefined) return false;
    return refusalOf(this.permissionsOf(caller.user), request, false, this.#deps.nameOf) === undefined;
  }

  note(full: Denial): void {
    const info = full.info === undefined ? {} : { info: shorten(full.info, 1024) };
    const denial = { ...full, object: shorten(full.object), user: shorten(full.user), ...info };
    const nowMs = this.#deps.clock.wallMs();
    const { reason, object, user } = denial;
    const at = this.#denials.findIndex(
      (known) =>
        known.reason === reason &&
        known.object === object &&
        known.user === user &&
        known.context === denial.context &&
        nowMs - known.lastMs < SAME_DENIAL_MS,
    );
    const known = at < 0 ? undefined : this.#denials.splice(at, 1)[0];
    const id = known?.id ?? this.#lastDenial++;
    const entry = {
      ...denial,
      id,
      count: (known?.count ?? 0) + 1,
      firstMs: known?.firstMs ?? nowMs,
      lastMs: nowMs,
    };
    this.#denials = [entry, ...this.#denials].slice(0, DENIALS_MAX);
    if (this.#isNews(entry.count, nowMs)) this.#report(denial, entry.count);
  }

  /**
   * Whether to log a denial that has occurred `count` times. Only the 1st, 10th, 100th and so on are logged,
   * so that one persistent client cannot push the entries about other clients out of the logs.
   */
  #isNews(count: number, nowMs: number): boolean {
    if (!/^10*$/.test(String(count))) return false;
    if (nowMs - this.#reports.sinceMs > SAME_DENIAL_MS) this.#reports = { sinceMs: nowMs, count: 0 };
    this.#reports.count++;
    return this.#reports.count <= REPORTS_MAX;
  }

  #report({ reason, object, user, client }: Denial, count: number): void {
    // Do not log an unknown user name, because it may be a password that was typed in the wrong field.
    const isUser = reason !== "auth" || userNamed(this.#users, user) !== undefined;
    const name = isUser ? user : undefined;
    this.#deps.log.warn("refused a client", { reason, object, user: name, client, count });
    this.audit.record({ event: "refused", user: name, client, details: { reason, object, count } });
  }

  get denials(): readonly LoggedDenial[] {
    return this.#denials;
  }

  forgetDenials(): void {
    this.#denials = [];
  }

  #effective(name: string): User {
    if (name.startsWith(JOINING_PREFIX)) return JOINING;
    if (name === SERVER.user) return SERVER_USER;
    if (name === DEFAULT_USER_NAME && this.#requiresAuth) {
      if (this.#users.length === 0) return BOOTSTRAPPING;
      const listed = this.#users.find((user) => user.name === name);
      return listed?.needsPassword === true ? listed : POWERLESS;
    }
    // A deleted user may still have open connections, which lose all permissions.
    return userNamed(this.#users, name) ?? POWERLESS;
  }

  async #isPassword(
    name: string,
    password: Uint8Array,
    mayBeAnonymous: boolean,
  ): Promise<boolean | undefined> {
    if (this.#requiresAuth && this.#users.length === 0)
      return name === DEFAULT_USER_NAME && sha256(password) === this.#initialPasswordHash;
    const user = userNamed(this.#users, name);
    const mayLogIn = user?.isOn === true;
    if (mayLogIn && !user.needsPassword && mayBeAnonymous) return true;
    const isRight = await this.passwords.check(mayLogIn ? user.passwords : [], password);
    if (isRight !== true) return isRight;
    // The user may have been disabled or given new passwords during the `await`, so check again. Compare by
    // value, because an unchanged user can arrive as a new object.
    const now = userNamed(this.#users, name);
    return now?.isOn === true && now.passwords.join() === user?.passwords.join();
  }
}

/** The hash of the token with which a joining node has authenticated. */
export function tokenOf(request: ClientRequest): string | undefined {
  const user = request.caller?.user;
  return user?.startsWith(JOINING_PREFIX) === true ? user.slice(JOINING_PREFIX.length) : undefined;
}

function hostOf(remote: string): string {
  return parseAddress(remote)?.host ?? remote;
}

function userWith(name: string, rules: readonly string[]): User {
  let user = newUser(name);
  for (const rule of rules) {
    const changed = withRule(user, rule);
    if (typeof changed !== "string") user = changed;
  }
  return user;
}
