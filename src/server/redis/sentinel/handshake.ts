/**
 * A node is a data server, a sentinel and a member of a Redis Cluster on one port, but a Redis process is
 * only one of them. Clients that probe for the kind of server need one consistent answer, so the node infers
 * from a connection's commands which kind the client wants.
 *
 * StackExchange.Redis sends SENTINEL MASTERS and INFO to every server, and believes the last reply. To data
 * servers, it first sends CLIENT and CONFIG GET.
 */
import type { Keyspace } from "../../../../protocol/messages.ts";
import type { ExternalAddresses } from "../../../lib/address.ts";
import type { NodeInfo } from "../../node-info.ts";
import type { RedirectMode } from "../cluster/cluster-map.ts";

const SENTINEL_COMMAND = /^(auth|hello|ping|info|role|p?(un)?subscribe|sentinel\|.*)$/;
const SETUP_COMMAND = /^(client\|.*|config\|get)$/;

/**
 * Infers the kind of server that a client wants from the first commands of its connection, including refused
 * ones.
 */
export class SentinelHandshake {
  /** Whether the connection has sent SENTINEL, and no command that only a data server would get. */
  usesSentinel = false;
  /**
   * Whether the connection has sent SENTINEL MASTERS directly after CONFIG GET. That identifies
   * StackExchange.Redis, whatever library name it reports.
   */
  probesDataServer = false;
  #usesData = false;
  #isOver = false;
  #previous = "";

  observe(command: string): void {
    if (this.#isOver) return;
    this.probesDataServer ||= this.#previous === "config|get" && command === "sentinel|masters";
    this.#previous = command;
    if (!SENTINEL_COMMAND.test(command)) {
      this.#usesData = true;
      this.#isOver = !SETUP_COMMAND.test(command);
    }
    this.usesSentinel = !this.#usesData && (this.usesSentinel || command.startsWith("sentinel|"));
  }
}

/** The caller of a command such as INFO. If the caller is a script, only `server` and `database` are set. */
export interface Asker {
  readonly server: {
    readonly redirect: RedirectMode;
    readonly info: NodeInfo;
  };
  /** The selected keyspace or its name; `undefined` for database 0. */
  readonly database: Keyspace | string | undefined;
  readonly handshake?: SentinelHandshake;
  readonly libraryName?: string;
  readonly externalAddresses?: ExternalAddresses | undefined;
}

/** The mode that INFO and HELLO report. */
export function serverMode(asker: Asker): "cluster" | "sentinel" | "standalone" {
  if (asker.handshake?.usesSentinel && asker.server.redirect === "forward") return "sentinel";
  return hidesCluster(asker) ? "standalone" : "cluster";
}

/**
 * Whether INFO and CLUSTER INFO report no cluster. Programs detect a cluster with these commands, and then
 * abandon the database that they have selected. Some cluster clients select a database too, so the other
 * subcommands of CLUSTER keep working.
 */
export function hidesCluster({ server, database }: Asker): boolean {
  return server.info.isStandalone === true || (server.redirect === "forward" && database !== undefined);
}

/** Whether the client is StackExchange.Redis, and would take the data server that it wants for a sentinel. */
export function refusesSentinel({ server, handshake, libraryName }: Asker): boolean {
  if (server.redirect === "moved") return false;
  return handshake?.probesDataServer === true || libraryName?.startsWith("SE.Redis") === true;
}
