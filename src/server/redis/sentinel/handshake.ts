/**
 * A node is a data server, a sentinel and a member of a Redis Cluster on one port, but a Redis process is
 * only one of them. Clients that probe for the kind of server need one consistent answer, so the node infers
 * from a connection's commands which kind the client wants.
 *
 * StackExchange.Redis sends SENTINEL MASTERS and INFO to every server, and believes the last reply. To data
 * servers, it first sends CLIENT and CONFIG GET, and finally CLUSTER NODES. If CLUSTER NODES succeeds, the
 * library refuses commands on several slots, and databases other than 0.
 */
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

/** The caller of a command such as INFO. If the caller is a script, only `server` is set. */
export interface Asker {
  readonly server: { readonly redirect: RedirectMode; readonly info: NodeInfo };
  readonly handshake?: SentinelHandshake;
  readonly libraryName?: string;
}

/** The mode that INFO and HELLO report. */
export function serverMode({ server, handshake }: Asker): "cluster" | "sentinel" | "standalone" {
  if (server.redirect === "moved") return "cluster";
  return handshake?.usesSentinel ? "sentinel" : "standalone";
}

/** Whether the node refuses CLUSTER, and reports `cluster_enabled:0`. */
export function hidesCluster(asker: Asker): boolean {
  return asker.server.info.isStandalone === true || needsStandalone(asker);
}

/**
 * Whether the client is StackExchange.Redis and must be told that this node is a standalone server. Otherwise
 * the library would take the node for a sentinel or a cluster.
 */
export function needsStandalone({ server, handshake, libraryName }: Asker): boolean {
  if (server.redirect === "moved") return false;
  return handshake?.probesDataServer === true || libraryName?.startsWith("SE.Redis") === true;
}
