/**
 * Restores on the nodes: the system group decides when one begins and ends, and the leaders of the groups
 * follow.
 */
import { errorResponse, ProtocolError } from "../../protocol/errors.ts";
import type { ChangeRestore, ClientResponse, ErrorResponse } from "../../protocol/messages.ts";
import type { Clock } from "../env/env.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import { type ClusterRestore, endOfRestore } from "../replica/state/restore-state.ts";
import { definitionOf } from "../search/definition.ts";
import { SearchError, shown } from "../search/errors.ts";
import { DEFAULT_USER_NAME } from "../security/user.ts";
import { restrictedDefault, usersSchema } from "../security/user-facts.ts";
import type { ClusterMetadata } from "./system/cluster-metadata.ts";
import {
  type Catalog,
  faultOfCatalog,
  faultOfRestore,
  type RestoreCommand,
} from "./system/restore-commands.ts";
import type { Proposal } from "./system/system-requests.ts";

export interface RestoresDependencies {
  readonly clock: Pick<Clock, "wallMs">;
  readonly host: Pick<ReplicaHost, "replicas">;
  readonly metadata: () => ClusterMetadata;
  /** See `UsersDependencies`. */
  readonly faultOfPeers: () => string | undefined;
}

const DONE: ClientResponse = { kind: "boolean", value: true };
const LOST = errorResponse("UNAVAILABLE", "the system group has elected another leader; try again");

export class Restores {
  readonly #deps: RestoresDependencies;

  constructor(deps: RestoresDependencies) {
    this.#deps = deps;
  }

  /** Whether this node refuses requests because of a restore. */
  get isRestoring(): boolean {
    const { host, metadata } = this.#deps;
    const { restore } = metadata();
    if (restore === undefined) return false;
    return (
      restore.isRunning ||
      host.replicas.some(({ machine, hasData }) => hasData && machine?.activeRestore !== undefined)
    );
  }

  /**
   * Opens the groups that this node leads once their restore has ended. Call it when the metadata changes,
   * and about once a second.
   */
  openGroups(): void {
    const { host, metadata } = this.#deps;
    const { restore } = metadata();
    if (restore === undefined) return;
    for (const replica of host.replicas) {
      const machine = replica.isLeader ? replica.machine : undefined;
      const end = machine?.activeRestore && endOfRestore(machine.activeRestore, restore);
      if (end !== undefined) replica.proposeRaw(end);
    }
  }

  /** See `SystemRequestHandler.decide`. */
  decide(request: ChangeRestore): ClientResponse | Proposal {
    const { clock, metadata } = this.#deps;
    const { action, token } = request;
    if (action === "abandon") return this.#abandon(token);
    const catalog = this.#validated(request);
    if ("kind" in catalog) return catalog;
    if (action === "addKeyspaces") {
      const command = { kind: "restoreKeyspaces", token, catalog } as const;
      return this.#propose(command, (own) => (own.isRunning && own.hasKeyspaces ? DONE : undefined));
    }
    if (action === "finish") {
      const command = { kind: "finishRestore", token, catalog } as const;
      return this.#propose(command, (own) => (own.finishedEpoch === own.epoch ? DONE : undefined));
    }
    const command = { kind: "beginRestore", token, timeMs: Math.round(clock.wallMs()) } as const;
    const fault = faultOfCatalog(metadata(), catalog) ?? this.#faultOfUsers(catalog);
    if (fault !== undefined) return errorResponse("BAD_REQUEST", fault);
    if (action === "check") return this.#refusal(command) ?? DONE;
    return this.#propose(command, (own) =>
      own.isRunning ? { kind: "integer", value: BigInt(own.epoch) } : undefined,
    );
  }

  #abandon(token: number): ClientResponse | Proposal {
    const { restore } = this.#deps.metadata();
    if (!restore?.isRunning || (token !== 0 && token !== restore.token))
      return { kind: "boolean", value: false };
    return this.#propose({ kind: "abandonRestore", token: restore.token }, (own) =>
      own.isRunning || own.finishedEpoch === own.epoch ? undefined : DONE,
    );
  }

  /**
   * `responseTo` gets the state of the command's restore, and returns the response once the command has taken
   * effect.
   */
  #propose(
    command: Exclude<RestoreCommand, { kind: "noteRecovery" }>,
    responseTo: (own: ClusterRestore) => ClientResponse | undefined,
  ): ClientResponse | Proposal {
    const answer = (): ClientResponse | undefined => {
      const { restore } = this.#deps.metadata();
      return restore?.token === command.token ? responseTo(restore) : undefined;
    };
    const fault = (): ErrorResponse => this.#refusal(command) ?? LOST;
    return answer() ?? this.#refusal(command) ?? { kind: "proposal", command, answer, fault };
  }

  #refusal(command: RestoreCommand): ErrorResponse | undefined {
    const fault = faultOfRestore(this.#deps.metadata(), command);
    return fault === undefined ? undefined : errorResponse("BAD_REQUEST", fault);
  }

  #validated({ catalog }: ChangeRestore): Catalog | ErrorResponse {
    for (const index of catalog!.indexes ?? []) {
      try {
        definitionOf(index);
      } catch (error) {
        if (!(error instanceof SearchError)) throw error;
        return errorResponse(
          "BAD_REQUEST",
          `cannot restore the index ${shown(index.name)}: ${error.message}`,
        );
      }
    }
    try {
      return { ...catalog!, users: usersSchema(catalog!.users, "users") };
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      return errorResponse("BAD_REQUEST", error.message);
    }
  }

  #faultOfUsers({ users }: Catalog): string | undefined {
    const { metadata, faultOfPeers } = this.#deps;
    // The cluster's own users take precedence over those of the backup.
    const own = metadata().users.find(({ name }) => name === DEFAULT_USER_NAME);
    const saved = restrictedDefault(users);
    if (own?.isOn && !own.needsPassword && saved !== undefined && !Bun.deepEquals(own, saved))
      return "this cluster has changed its user default, which needs no login and would replace the restricted one of the backup; give it a password or turn it off. To restore without the users, add --skip-users";
    const fault = users.length > 0 && metadata().users.length === 0 ? faultOfPeers() : undefined;
    if (fault === undefined) return undefined;
    return `the backup has users, which need nodes that prove their identity to each other: ${fault}. To restore without the users, add --skip-users`;
  }
}
