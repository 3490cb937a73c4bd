import { REQUIREMENTS, type Requirement } from "../../protocol/requirements.ts";
import type { Log } from "../env/env.ts";
import type { NodeConfig } from "../settings/config.ts";
import { StartError } from "../settings/start-error.ts";

/** The requirements that this node enforces: its own and its cluster's. A running node never drops one. */
export class Enforcement {
  readonly #configured: Readonly<Record<Requirement, boolean | undefined>>;
  readonly #hasCertificate: boolean;
  readonly #log: Pick<Log, "info" | "warn">;
  #names: readonly Requirement[];

  constructor({ requireAuth, requireTls, tls }: NodeConfig, log: Pick<Log, "info" | "warn">) {
    this.#configured = { auth: requireAuth, tls: requireTls };
    this.#hasCertificate = tls !== undefined;
    this.#log = log;
    this.#names = REQUIREMENTS.filter((name) => this.#configured[name]);
  }

  get names(): readonly Requirement[] {
    return this.#names;
  }

  has(name: Requirement): boolean {
    return this.#names.includes(name);
  }

  /**
   * Adds the cluster's requirements, and returns whether one is new. Throws `StartError` if this node cannot
   * meet them.
   */
  inherit(required: readonly string[]): boolean {
    const added = REQUIREMENTS.filter((name) => required.includes(name) && !this.has(name));
    if (added.includes("tls") && !this.#hasCertificate) {
      throw new StartError(
        "the cluster requires TLS: start this node with --tls-cert, --tls-key and --tls-ca. An administrator can lift the " +
          "requirement with: flotilla require tls off",
      );
    }
    for (const name of added) {
      if (this.#configured[name] === false) {
        this.#log.warn(
          `the cluster overrides --no-require-${name}; to turn it off, run "flotilla require ${name} off" and restart this node`,
        );
      } else this.#log.info(`inherited --require-${name} from the cluster`);
    }
    this.#names = [...this.#names, ...added];
    return added.length > 0;
  }
}
