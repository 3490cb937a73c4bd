import type { NodeId } from "../../protocol/ids.ts";
import { REQUIREMENTS, type Requirement } from "../../protocol/requirements.ts";
import type { Log } from "../env/env.ts";
import { isLoopback } from "../lib/address.ts";
import type { NodeConfig } from "../settings/config.ts";
import { StartError } from "../settings/start-error.ts";

/**
 * Which connections this node accepts. That follows from its flags, and from its own and its cluster's
 * requirements. A running node never drops a requirement.
 */
export class Enforcement {
  readonly isOwnAddress: (ip: string) => boolean;
  readonly #config: NodeConfig;
  readonly #configured: Readonly<Record<Requirement, boolean | undefined>>;
  readonly #log: Pick<Log, "info" | "warn">;
  #names: readonly Requirement[];

  constructor(config: NodeConfig, log: Pick<Log, "info" | "warn">, isOwnAddress = isLoopback) {
    this.isOwnAddress = isOwnAddress;
    this.#config = config;
    this.#configured = { auth: config.requireAuth, tls: config.requireTls };
    this.#log = log;
    this.#names = REQUIREMENTS.filter((name) => this.#configured[name]);
  }

  get names(): readonly Requirement[] {
    return this.#names;
  }

  has(name: Requirement): boolean {
    return this.#names.includes(name);
  }

  get refusesPlain(): boolean {
    return this.#config.tls !== undefined && (this.#config.allowPlain !== true || this.has("tls"));
  }

  /**
   * Whether even the nodes of this machine must know the secret. The one that `flotilla start` puts into the
   * data directories does not count, because the operator has not asked for it.
   */
  get requiresSecret(): boolean {
    return this.#config.clusterSecretFile !== undefined && this.#config.allowPlain !== true;
  }

  /** Whether a connection from this IP address needs no credentials. */
  admitsAnonymous(ip: string): boolean {
    return !this.has("auth") && (this.#config.allowAnonymous === true || this.isOwnAddress(ip));
  }

  /** Why a node that has shown neither a certificate nor the secret cannot be a peer, or `undefined`. */
  validateUnproven(node: NodeId, ip: string, hasUsers: boolean): string | undefined {
    const demand = `${node} must connect with its certificate or the cluster's secret`;
    if (hasUsers || this.has("auth")) return `the cluster has users or requires a login, so ${demand}`;
    const { id } = this.#config;
    if (this.requiresSecret) return `${demand}, unless ${id} runs with --allow-plain`;
    return this.admitsAnonymous(ip)
      ? undefined
      : `${demand}, because it is on another machine and ${id} runs without --allow-anonymous`;
  }

  /**
   * Adds the cluster's requirements, and returns whether one is new. Throws `StartError` if this node cannot
   * meet them.
   */
  inherit(required: readonly string[]): boolean {
    const added = REQUIREMENTS.filter((name) => required.includes(name) && !this.has(name));
    if (added.includes("tls") && this.#config.tls === undefined) {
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
