/** The order of pipelined writes while leaders change, with three nodes in one process. */

import { expect, test } from "bun:test";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { groupOfShard, type NodeId, shardId } from "../../protocol/ids.ts";
import { type ClientResponse, NO_SESSION } from "../../protocol/messages.ts";
import { GROUPS, Hosts } from "../../test/support/replica/hosts.ts";
import { testSeed } from "../../test/support/seed.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { Forwarder } from "./forwarder.ts";
import type { ShardRequest } from "./mode.ts";
import { RaftMode } from "./raft-mode.ts";

const SEED = testSeed("order of forwarded writes");
const LATENCY_MS_MAX = 5;
/** The maximum number of unanswered writes of a writer. */
const AHEAD_MAX = 16;
const SHARDS = GROUPS - 1;

type Random = ReturnType<typeof seededRandom>;

/** A forwarder for each node, on a network that delays messages and keeps their order. */
function forwardersOf(hosts: Hosts, random: Random): Map<NodeId, Forwarder> {
  const { clock } = hosts;
  const busyUntilMs = new Map<string, number>();
  const later = (way: string, deliver: () => void): void => {
    const atMs = Math.max(clock.nowMs() + random.float() * LATENCY_MS_MAX, busyUntilMs.get(way) ?? 0);
    busyUntilMs.set(way, atMs);
    clock.timer(atMs - clock.nowMs(), deliver);
  };
  const forwarders = new Map<NodeId, Forwarder>();
  for (const { id, host } of hosts.members.values()) {
    const forward = (at: NodeId, request: { kind: string }, sink: ReplySink, requestId: number): void => {
      const back: ReplySink = {
        reply: (_id, response) => {
          const owned = structuredClone(response);
          later(`${at}>${id}`, () => sink.reply(requestId, owned));
        },
      };
      const asked = structuredClone(request) as ShardRequest;
      later(`${id}>${at}`, () => {
        forwarders.get(at)!.execute(shardOf(asked), asked, back, 0, "redirect");
      });
    };
    const mode = new RaftMode({
      recordedGroupOf: () => undefined,
      coordinate: () => {},
      self: id,
      clock,
      host,
      stats: { redirected: 0 },
      leaders: {
        leaderOf: (shard) => host.group(groupOfShard(shard))!.leader,
        refused: () => {},
        relayFor: () => undefined,
        reachesMajority: () => true,
      },
      addressOf: (node) => `${node}:1`,

      waitsFor: () => undefined,
    });
    forwarders.set(
      id,
      new Forwarder({
        self: id,
        clock,
        limits: {
          waitMs: 2_500,
          retryMs: 20,
          silentMs: 500,
          waitingMax: 1_000,
          bytesMax: 1_000_000,
          largeBytes: 1_000_000,
        },
        network: { forward, silentMs: () => 0 },
        startedBefore: (timeoutMs) => clock.nowMs() - timeoutMs,
        modeOf: () => mode,
      }),
    );
  }
  return forwarders;
}

/** In this test a key begins with the number of its shard. */
const shardOf = (request: ShardRequest) =>
  request.kind === "openSession"
    ? request.shard
    : shardId(Number(fromUtf8((request as { key: Uint8Array }).key)[0]));

/** Writes 1, 2, 3, ... to its own key, and asks for the old value each time. */
class Writer implements ReplySink {
  readonly key: string;
  readonly #forwarder: Forwarder;
  readonly #answers = new Map<number, string>();
  #last = 0;

  constructor(key: string, forwarder: Forwarder) {
    this.key = key;
    this.#forwarder = forwarder;
  }

  get answered(): boolean {
    return this.#answers.size === this.#last;
  }

  write(): void {
    if (this.#last - this.#answers.size >= AHEAD_MAX) return;
    const number = ++this.#last;
    const request = {
      kind: "putWith",
      stamp: NO_SESSION,
      key: utf8(this.key),
      value: utf8(String(number)),
      condition: "always",
      expiry: "clear",
      expiryMs: 0,
      answersOld: true,
    } as const;
    this.#forwarder.execute(shardOf(request), request, this, number, "forward");
  }

  reply(number: number, response: ClientResponse): void {
    expect(this.#answers.has(number)).toBe(false);
    if (response.kind === "value") this.#answers.set(number, fromUtf8(response.value ?? utf8("0")));
    else this.#answers.set(number, response.kind === "error" ? response.error : response.kind);
  }

  /**
   * Checks that each executed write found the value of the one before it. After a timeout, that one may have
   * been executed or not.
   */
  check(): { written: number; failed: string[] } {
    const failed: string[] = [];
    let before = ["0"];
    for (let number = 1; number <= this.#last; number++) {
      const answer = this.#answers.get(number)!;
      if (answer === "UNAVAILABLE" || answer === "TIMEOUT") {
        failed.push(answer);
        if (answer === "TIMEOUT") before.push(String(number));
        continue;
      }
      expect(before, `the old value of ${this.key} at write ${number}`).toContain(answer);
      before = [String(number)];
    }
    return { written: this.#last - failed.length, failed };
  }
}

test.each([
  ["every transfer succeeds", 0],
  ["half of the transfers fail", 0.5],
])("pipelined writes keep their order while leaders hand over: %s", async (_what, lost) => {
  const random = seededRandom(SEED);
  const hosts = new Hosts(3);
  for (let group = 0; group < GROUPS; group++) await hosts.leaderOf(group);
  const forwarders = forwardersOf(hosts, random);
  const writers = [...forwarders].flatMap(([id, forwarder]) =>
    Array.from({ length: SHARDS }, (_, shard) => new Writer(`${shard} ${id}`, forwarder)),
  );
  hosts.passes = (message) => message.kind !== "timeoutNow" || random.float() >= lost;
  for (let step = 0; step < 1_200; step++) {
    for (const writer of writers) if (random.below(3) === 0) writer.write();
    if (random.below(100) === 0) {
      const members = [...hosts.members.values()];
      const group = groupOfShard(shardId(random.below(SHARDS)));
      const leader = members.map(({ host }) => host.group(group)!).find(({ isLeader }) => isLeader);
      leader?.transferLeadership(members[random.below(3)]!.id);
    }
    await hosts.pass(random.below(4));
  }
  await hosts.clock.until(() => writers.every(({ answered }) => answered), 20_000);
  const sums = writers.map((writer) => writer.check());
  for (const { written } of sums) expect(written).toBeGreaterThan(50);
  if (lost === 0) expect(sums.flatMap(({ failed }) => failed)).toEqual([]);
});
