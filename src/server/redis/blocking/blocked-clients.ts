import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { RedisClients, Topology } from "../../../../protocol/messages.ts";
import type { Clock } from "../../../env/env.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import type { ClusterMap } from "../cluster/cluster-map.ts";
import type { BlockedCommand } from "./blocked-command.ts";

/** How often the node checks whether leaders have changed. */
const CHECK_MS = 25;

/** The blocking commands of this node's clients, by client id. */
export class BlockedClients {
  readonly #clock: Pick<Clock, "timer">;
  readonly #cluster: Pick<ClusterMap, "topology">;
  readonly #commands = new Map<number, BlockedCommand>();
  #topology: Topology | undefined;
  #isScheduled = false;

  constructor(clock: Pick<Clock, "timer">, cluster: Pick<ClusterMap, "topology">) {
    this.#clock = clock;
    this.#cluster = cluster;
  }

  /** The number of clients that have found nothing, and wait. */
  get count(): number {
    return [...this.#commands.values()].filter(({ hasBlocked }) => hasBlocked).length;
  }

  get(client: number): BlockedCommand | undefined {
    return this.#commands.get(client);
  }

  /** Answers the subjects `wake` and `unblock`. */
  answer({ subject, name, content }: RedisClients, sink: ReplySink, requestId: number): void {
    const client = Number(fromUtf8(name));
    const command = this.#commands.get(client);
    const respond = (value: boolean): void => sink.reply(requestId, { kind: "boolean", value });
    if (subject === "unblock") respond(this.unblock(client, fromUtf8(content)));
    else if (command === undefined) respond(false);
    else command.wake(respond);
  }

  /** `reason`: TIMEOUT or ERROR. Returns whether the client was blocked. */
  unblock(client: number, reason: string): boolean {
    const command = this.#commands.get(client);
    if (!command?.hasBlocked) return false;
    command.unblock(reason === "ERROR" ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : undefined);
    return true;
  }

  add(client: number, command: BlockedCommand): void {
    this.#commands.set(client, command);
    this.#scheduleCheck();
  }

  remove(client: number): void {
    this.#commands.get(client)?.cancel();
    this.#commands.delete(client);
  }

  #scheduleCheck(): void {
    if (this.#isScheduled || this.#commands.size === 0) return;
    this.#isScheduled = true;
    this.#clock.timer(CHECK_MS, () => {
      this.#isScheduled = false;
      const topology = this.#cluster.topology();
      if (topology !== this.#topology)
        for (const command of [...this.#commands.values()]) command.followLeader();
      this.#topology = topology;
      this.#scheduleCheck();
    });
  }
}
