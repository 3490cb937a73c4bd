/**
 * A node is a data server, a sentinel and a member of a Redis Cluster on one port, but a Redis process is
 * only one of them. Clients that probe for the kind of server need one consistent answer, so the node infers
 * from a connection's commands which one is wanted.
 *
 * StackExchange.Redis sends SENTINEL MASTERS and INFO to every server, and believes the last reply. To data
 * servers, it first sends CLIENT and CONFIG GET, and finally CLUSTER NODES. If that succeeds, it refuses
 * commands on several slots and other databases than 0.
 */
import type { NodeInfo } from "../../node-info.ts";
import type { RedirectMode } from "../cluster/cluster-map.ts";

const SENTINEL_COMMAND = /^(auth|hello|ping|info|role|p?(un)?subscribe|sentinel\|.*)$/;
const SETUP_COMMAND = /^(client\|.*|config\|get)$/;

/** What the first commands of a connection reveal. Commands that are refused count too. */
export class Handshake {
  /** The connection has sent SENTINEL, and nothing that only a data server is asked. */
  usesSentinel = false;
  /**
   * The connection has sent SENTINEL MASTERS directly after CONFIG GET, as StackExchange.Redis does under any
   * library name.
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

/** Without a connection, as in a script, the replies depend only on the node's settings. */
export interface Asker {
  readonly server: { readonly redirect: RedirectMode; readonly info: NodeInfo };
  readonly handshake?: Handshake;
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
 * Whether the client would take the node for a sentinel or a cluster if a probe succeeded, although it wants
 * a data server.
 */
export function needsStandalone({ server, handshake, libraryName }: Asker): boolean {
  if (server.redirect === "moved") return false;
  return handshake?.probesDataServer === true || libraryName?.startsWith("SE.Redis") === true;
}
