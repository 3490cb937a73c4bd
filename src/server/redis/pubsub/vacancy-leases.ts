/**
 * Lets PUBLISH skip the nodes without subscribers (`docs/internals/decisions/reads.md#vacancy-leases`).
 *
 * A node without subscribers grants a _vacancy lease_ to each publishing node that asks. It then confirms no
 * subscription until those nodes have given up their leases, or the leases have expired. For example, n1
 * holds a lease of n3, and sends it no messages. A client subscribes on n3. n3 revokes the lease, and replies
 * to the client after n1's response.
 */
import type { NodeId } from "../../../../protocol/ids.ts";
import type { ClientResponse, ClientsSubject, RedisClients } from "../../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import type { RoundDependencies } from "../sharing/rounds.ts";
import type { Subscriptions } from "./subscriptions.ts";

type Dependencies = Pick<RoundDependencies, "clock" | "cluster" | "handler">;

interface HeldLease {
  askedMs: number;
  isAsking: boolean;
  untilMs: number;
  /** The monotonic clock of a suspended machine stops, so the wall clock ends a lease too. */
  untilWallMs: number;
}

/** The holder counts from its request, and the grantor from its response. */
const HELD_MS = 1_000;
/** Longer than `HELD_MS`, to allow for clocks that run at different rates. */
const GRANTED_MS = 1_500;
const RENEWAL_MS = 400;
/** A node renews its leases for this long after its last message. */
const PUBLISHING_MS = 60_000;
/** A node grants no lease for this long after a SUBSCRIBE, so that brief subscriptions do not each wait. */
const SUBSCRIBING_MS = 10_000;
const NOTHING = new Uint8Array(0);

export class VacancyLeases {
  readonly #deps: Dependencies;
  readonly #subscriptions: Pick<Subscriptions, "isEmpty">;
  readonly #held = new Map<NodeId, HeldLease>();
  /** When the lease of each holder expires. */
  readonly #granted = new Map<NodeId, number>();
  /** The callbacks that wait for the current revocation. */
  readonly #waiting: (() => void)[] = [];
  #publishedMs = Number.NEGATIVE_INFINITY;
  #subscribedMs = Number.NEGATIVE_INFINITY;

  constructor(deps: Dependencies, subscriptions: Pick<Subscriptions, "isEmpty">) {
    this.#deps = deps;
    this.#subscriptions = subscriptions;
  }

  /** Whether a message that is published now must be sent to `node`. */
  readonly needsMessage = (node: NodeId): boolean => {
    const { clock } = this.#deps;
    const nowMs = clock.nowMs();
    this.#publishedMs = nowMs;
    const lease = this.#held.get(node);
    return lease === undefined || nowMs >= lease.untilMs || clock.wallMs() >= lease.untilWallMs;
  };

  /**
   * To be called when a client has subscribed. Returns `true` if all nodes send their messages here.
   * Otherwise, calls `resume` as soon as they do.
   */
  subscribed(resume: () => void): boolean {
    const nowMs = this.#deps.clock.nowMs();
    this.#subscribedMs = nowMs;
    if (this.#waiting.length === 0)
      for (const [node, untilMs] of this.#granted) if (untilMs <= nowMs) this.#granted.delete(node);
    if (this.#granted.size === 0) return true;
    if (this.#waiting.push(resume) === 1)
      for (const [node, untilMs] of this.#granted) this.#revoke(node, untilMs - nowMs);
    return false;
  }

  /**
   * Calls `reply` once no revocation is pending. A client that has seen a subscriber in a count may expect it
   * to get the messages of every node.
   */
  afterRevocation(reply: () => void): void {
    if (this.#waiting.length === 0) reply();
    else this.#waiting.push(reply);
  }

  /** A node to which this one has connected may have restarted, and forgotten its leases. */
  connectedTo(node: NodeId): void {
    this.#held.delete(node);
  }

  /** Responds to the subjects `grantVacancy` and `revokeVacancy`. */
  respond({ subject, name }: RedisClients): ClientResponse {
    const sender = fromUtf8(name) as NodeId;
    return {
      kind: "boolean",
      value: subject === "grantVacancy" ? this.#grant(sender) : this.#held.delete(sender),
    };
  }

  /** Asks for the leases that are due. The server calls it several times a second. */
  sweep(): void {
    const { clock, cluster } = this.#deps;
    if (clock.nowMs() - this.#publishedMs > PUBLISHING_MS) return;
    for (const { id, isUp } of cluster.topology()?.nodes ?? [])
      if (isUp && id !== cluster.self) this.#renew(id);
  }

  #renew(node: NodeId): void {
    const { clock } = this.#deps;
    const [nowMs, wallMs] = [clock.nowMs(), clock.wallMs()];
    const known = this.#held.get(node);
    if (known !== undefined && (known.isAsking || nowMs - known.askedMs < RENEWAL_MS)) return;
    const lease = { untilMs: nowMs, untilWallMs: wallMs, ...known, askedMs: nowMs, isAsking: true };
    this.#held.set(node, lease);
    // A revocation can overtake this response. It removes `lease` from `#held`, so the grant has no effect.
    this.#send(node, "grantVacancy", (response) => {
      lease.isAsking = false;
      if (response.kind !== "boolean" || !response.value) return;
      lease.untilMs = nowMs + HELD_MS;
      lease.untilWallMs = wallMs + HELD_MS;
    });
  }

  #grant(node: NodeId): boolean {
    const { clock, cluster } = this.#deps;
    const nowMs = clock.nowMs();
    if (!this.#subscriptions.isEmpty || nowMs - this.#subscribedMs < SUBSCRIBING_MS) return false;
    if (this.#waiting.length > 0 || !cluster.topology()?.nodes.some(({ id }) => id === node)) return false;
    this.#granted.set(node, nowMs + GRANTED_MS);
    return true;
  }

  #revoke(node: NodeId, leftMs: number): void {
    const { clock } = this.#deps;
    let isOver = false;
    const end = (): void => {
      if (isOver) return;
      isOver = true;
      timer.cancel();
      this.#granted.delete(node);
      if (this.#granted.size === 0) for (const resume of this.#waiting.splice(0)) clock.endOfTurn(resume);
    };
    const timer = clock.timer(leftMs, end);
    this.#send(node, "revokeVacancy", ({ kind }) => {
      if (kind === "boolean") end();
    });
  }

  #send(node: NodeId, subject: ClientsSubject, done: (response: ClientResponse) => void): void {
    const { cluster, handler } = this.#deps;
    const request = {
      kind: "redisClients",
      node,
      subject,
      name: utf8(cluster.self),
      content: NOTHING,
    } as const;
    handler.execute(request, { reply: (_requestId, response) => done(response) }, 0, "forward");
  }
}
