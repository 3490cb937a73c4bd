/** Tells the operator how the leadership of this node's groups changes. */
import type { GroupId, NodeId, Term } from "../../protocol/ids.ts";
import type { Log } from "../env/env.ts";
import { LogQuota, type QuotaClock } from "../lib/log-quota.ts";
import { votersOf } from "../raft/configuration.ts";
import type { RaftCore } from "../raft/types.ts";
import type { Motive } from "./successor.ts";

/** The failure of one node can cause elections in hundreds of groups at once. */
const LINES_MAX = 20;
const PERIOD_MS = 10_000;

const MESSAGES = {
  campaign: "this node has no leader for a group, and campaigns",
  leader: "this node has become the leader of a group",
  steppedDown: "this node has stepped down as the leader of a group",
  follower: "this node follows the leader of a group",
} as const;
const TRANSFERS = "this node transfers the leadership of a group";

type Event = keyof typeof MESSAGES;
type Core = Pick<RaftCore, "role" | "term" | "leader" | "membership">;

/** The lines about the elections of all groups on a node. */
export class ElectionLog {
  readonly #self: NodeId;
  readonly #log: Pick<Log, "info">;
  readonly #quota: LogQuota;

  constructor(self: NodeId, clock: QuotaClock, log: Pick<Log, "info">) {
    this.#self = self;
    this.#log = log;
    this.#quota = new LogQuota({
      clock,
      linesMax: LINES_MAX,
      periodMs: PERIOD_MS,
      report: (message, omitted) => log.info(message, { omitted }),
    });
  }

  /**
   * Returns a function that logs what has changed in `core` since its last call. A campaign gets one line,
   * however many attempts it takes, so a node that is cut off falls silent.
   */
  watch(group: GroupId, core: Core): () => void {
    let last: Event | undefined;
    let lastTerm: Term | undefined;
    const write = (event: Event, details?: object): void => {
      last = event;
      lastTerm = core.term;
      const message = MESSAGES[event];
      if (this.#quota.take(message)) this.#log.info(message, { group, term: core.term, ...details });
    };
    return () => {
      const { role, term, leader } = core;
      if (last === "leader") {
        if (role === "leader" && term === lastTerm) return;
        write("steppedDown", {
          reason: term === lastTerm ? this.#whyInSameTerm(core) : "a new term has begun",
        });
      }
      if (role === "leader") write("leader");
      else if (role !== "follower") {
        if (last !== "campaign") write("campaign");
      } else if (leader !== undefined && (last !== "follower" || term !== lastTerm))
        write("follower", { leader });
    };
  }

  transfers(details: { group: GroupId; term: Term; to: NodeId; motive: Motive }): void {
    if (this.#quota.take(TRANSFERS)) this.#log.info(TRANSFERS, details);
  }

  /** Logs the numbers of omitted lines now, because the node stops. */
  close(): void {
    this.#quota.reportOmitted();
  }

  #whyInSameTerm({ membership }: Core): string {
    return votersOf(membership.configuration).includes(this.#self)
      ? "it has not heard from a majority"
      : "it is no longer a voter";
  }
}
