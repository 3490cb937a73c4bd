import type { Connection } from "../../env/env.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Access, REMOTE_WITHOUT_LOGIN, UNKNOWN_USERS } from "../../net/access.ts";
import type { Permissions } from "../../security/permissions.ts";
import { DEFAULT_USER_NAME } from "../../security/user.ts";
import { Problem } from "./problem.ts";

interface VerifiedLogin {
  readonly authorization: string;
  readonly user: string;
  /** `Access` replaces this object whenever a user changes. */
  readonly permissions: Permissions;
}

/**
 * Basic authentication (RFC 7617). As on the main port, a connection logs in once: its credentials are
 * verified again only if they or the users have changed.
 */
export class Login {
  readonly #access: Access;
  readonly #connection: Connection;
  #verified: VerifiedLogin | undefined;

  constructor(access: Access, connection: Connection) {
    this.#access = access;
    this.#connection = connection;
  }

  /** Whether a request needs a user. Without users, only clients from other machines need one. */
  get isNeeded(): boolean {
    return !this.#access.isOpen || this.#access.userOf(this.#connection) === undefined;
  }

  /** The user of a request with this `Authorization` header. Rejects with `Problem`. */
  async userOf(authorization: string | undefined): Promise<string> {
    const access = this.#access;
    if (authorization === undefined) return this.#userOfConnection();
    const known = this.#verified;
    if (known?.authorization === authorization && known.permissions === access.permissionsOf(known.user)) {
      return known.user;
    }
    // Clients of a proxy share connections. An entry that survived a mismatch would let them guess without
    // throttling.
    this.#verified = undefined;
    const user = await this.#verify(authorization, this.#connection.remote);
    this.#verified = { authorization, user, permissions: access.permissionsOf(user) };
    return user;
  }

  /** The user of the client certificate, or the default user. */
  #userOfConnection(): string {
    const user = this.#access.userOf(this.#connection);
    if (user !== undefined) return user;
    this.#requireKnownUsers();
    throw new Problem(
      "UNAUTHENTICATED",
      this.#access.isOpen
        ? REMOTE_WITHOUT_LOGIN
        : "authentication is required: send a user and a password (curl --user)",
    );
  }

  async #verify(authorization: string, client: string): Promise<string> {
    const credentials = Buffer.from(/^basic +([a-z0-9+/]+=*)$/i.exec(authorization)?.[1] ?? "", "base64");
    const colon = credentials.indexOf(":");
    if (colon < 0) {
      throw new Problem(
        "UNAUTHENTICATED",
        "the Authorization header must be Basic, with user:password in base64",
      );
    }
    this.#requireKnownUsers();
    const user = fromUtf8(credentials.subarray(0, colon)) || DEFAULT_USER_NAME;
    const login = await this.#access.authenticate(client, user, credentials.subarray(colon + 1));
    if (login.kind === "done") return login.user;
    this.#access.note({ reason: "auth", object: "HTTP", user, client });
    throw login.kind === "busy"
      ? new Problem("OVERLOADED", "too many attempts to authenticate; try again later")
      : new Problem("UNAUTHENTICATED", "there is no such user, or the password is wrong");
  }

  #requireKnownUsers(): void {
    if (!this.#access.areUsersKnown) throw new Problem(UNKNOWN_USERS.error, UNKNOWN_USERS.message);
  }
}
