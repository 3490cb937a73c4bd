import { errorResponse } from "../../../protocol/errors.ts";
import type { ChangeUser, ErrorResponse } from "../../../protocol/messages.ts";
import { type NamedCommand, Permissions } from "../../security/permissions.ts";
import { DEFAULT_USER_NAME, type User } from "../../security/user.ts";
import { afterChange } from "../../security/user-facts.ts";

/**
 * The users that can log in and run ACL SETUSER. A cluster that requires authentication must keep one of
 * them.
 */
export class Administrators {
  readonly #users: () => readonly User[];
  readonly #commands: readonly NamedCommand[];
  readonly #acceptsCertificates: boolean;
  /**
   * Users whose deletion or demotion was proposed, and may still be applied. Each applied change replaces the
   * user's object.
   */
  readonly #leaving = new WeakSet<User>();

  constructor(users: () => readonly User[], commands: readonly NamedCommand[], acceptsCertificates: boolean) {
    this.#users = users;
    this.#commands = commands;
    this.#acceptsCertificates = acceptsCertificates;
  }

  get exist(): boolean {
    return this.#users().some((user) => this.#isAdministrator(user));
  }

  /**
   * Call it before proposing a valid change. Returns an error if the change would remove the last
   * administrator or the last user.
   */
  approve({ user: name, rules }: ChangeUser): ErrorResponse | undefined {
    const users = this.#users();
    const before = users.find((user) => user.name === name);
    if (before === undefined) return undefined;
    const wasAdministrator = this.#isAdministrator(before);
    const canReplace = (user: User) => !wasAdministrator || this.#isAdministrator(user);
    if (afterChange([before], name, rules).some(canReplace)) return undefined;
    if (users.some((user) => user !== before && !this.#leaving.has(user) && canReplace(user))) {
      this.#leaving.add(before);
      return undefined;
    }
    const role = wasAdministrator ? "administrator" : "user";
    return errorResponse(
      "BAD_REQUEST",
      `${name} is the last ${role}, and authentication is required: create another ${role} first`,
    );
  }

  #isAdministrator(user: User): boolean {
    const hasCredentials = user.passwords.length > 0 || this.#acceptsCertificates;
    const canLogIn = user.isOn && hasCredentials && (user.name !== DEFAULT_USER_NAME || user.needsPassword);
    return canLogIn && new Permissions(user, this.#commands).mayRun("acl|setuser");
  }
}
