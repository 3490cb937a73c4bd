import type { AccessRisk } from "../../../protocol/client/status-messages.ts";
import type { Log } from "../../env/env.ts";
import type { Permissions } from "../../security/permissions.ts";
import type { User } from "../../security/user.ts";
import { USER_RISKS, type UserRisk } from "../../security/user-risks.ts";

/** The maximum number of names in one line of the log. */
const NAMES_MAX = 20;

/** Finds the users to which `USER_RISKS` apply, and logs each when the node starts or the risk is new. */
export class RiskyUsers {
  readonly #log: Pick<Log, "warn">;
  /** A change replaces only the object of its user, so the others need no new check. */
  readonly #risksOf = new WeakMap<User, readonly UserRisk[]>();
  /** By risk: the names of its users. */
  readonly #users = new Map<UserRisk, ReadonlySet<string>>();

  constructor(log: Pick<Log, "warn">) {
    this.#log = log;
  }

  /** The risks that apply to at least one user. */
  get risks(): readonly AccessRisk[] {
    return [...this.#users]
      .filter(([, users]) => users.size > 0)
      .map(([{ cause, remedy }]) => ({ cause, remedy }));
  }

  review(users: readonly User[], permissionsOf: (name: string) => Permissions): void {
    for (const user of users.filter((user) => !this.#risksOf.has(user))) {
      const found = USER_RISKS.filter((risk) => risk.applies(permissionsOf(user.name), user));
      this.#risksOf.set(user, found);
    }
    for (const risk of USER_RISKS) {
      const { cause, remedy } = risk;
      const names = users.filter((user) => this.#risksOf.get(user)!.includes(risk)).map(({ name }) => name);
      const added = names.filter((name) => !this.#users.get(risk)?.has(name));
      this.#users.set(risk, new Set(names));
      if (added.length > 0)
        this.#log.warn(cause, {
          users: added.slice(0, NAMES_MAX),
          count: added.length,
          remedy,
        });
    }
  }
}
