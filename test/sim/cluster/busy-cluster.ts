/** Loads that saturate a node in virtual time, for a cluster with the default timings. */
import { expect } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import type { Server } from "../../../src/server/server.ts";
import { testSeed } from "../../support/seed.ts";
import { NO_REPLY, type RedisConnection } from "../clients/redis-connection.ts";
import { ErrorReply } from "../clients/redis-replies.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { keyIn, SeveralGroups, type Variation, type Words } from "../world/several-groups.ts";

/** Where the clients are. `n1` leads shard 0, and is the coordinator. */
export interface Layout extends Variation {
  readonly groups?: number;
  readonly isRemote?: boolean;
}

export const LEADER: Layout = {};
export const FOLLOWER: Layout = { isRemote: true };
export const LAYOUTS: [string, Layout][] = [
  ["on one node", { isSingle: true }],
  ["on the leader", LEADER],
  ["through a follower", FOLLOWER],
];

const COST_FACTOR = 20;
/** A script charges a tenth of a millisecond for 16,384 iterations. */
const ITERATIONS_PER_MS = (10 * 2 ** 14) / COST_FACTOR;
const PATIENCE_MS = 60_000;

/** A script that loops for `durationMs`, increments its keys, and returns the last value. */
export function counting(keys: Words, durationMs = 30, comment = ""): Words {
  const loop = `for i = 1, ${durationMs * ITERATIONS_PER_MS} do end`;
  const count = "local n for _, key in ipairs(KEYS) do n = redis.call('incr', key) end return n";
  return ["EVAL", `${loop} ${count} -- ${comment}`, `${keys.length}`, ...keys];
}

export function counterOf(client: number, shard = 0): string {
  return keyIn(shard, `counter${client}`);
}

/** Resolves to the replies, with errors as their text. */
export async function ask(
  connection: RedisConnection,
  commands: readonly Words[],
  timeoutMs = PATIENCE_MS,
): Promise<unknown[]> {
  return (await connection.send(commands, timeoutMs)).map((reply) =>
    reply === NO_REPLY ? "no reply" : reply instanceof ErrorReply ? reply.message : reply,
  );
}

export type Busy = Awaited<ReturnType<typeof startBusy>>;

export async function startBusy(name: string, { groups = 1, isRemote, ...variation }: Layout) {
  const cluster = await SeveralGroups.start(testSeed(name), groups, {
    costFactor: COST_FACTOR,
    // `counting` takes the interpreter's time for a loop.
    compileScripts: "off",
    ...variation,
  });
  const { clock, machines } = cluster;
  clock.endsPerTimerMax = 100_000;
  /** The node of the clients. */
  const entry = machines[isRemote ? 1 : 0];
  const terms = () => machines.map((node) => [0, 1, 2, 3].map((i) => node.describe(shardId(i), 0)?.term));
  const firstTerms = terms();
  const serverOf = ({ name }: SimulatedMachine) =>
    cluster.network.listenerAt(`${name}:7001`) as unknown as Server;

  /** Advances the clock until `work` is done. Unlike `SeveralGroups.run`, it has no time limit. */
  const finish = async <Result>(work: Promise<Result>): Promise<Result> => {
    while (Bun.peek.status(work) === "pending") await cluster.wait(10);
    return await work;
  };
  const connect = (length: number, node: SimulatedMachine = entry) =>
    finish(Promise.all(Array.from({ length }, () => cluster.connect(node))));
  return {
    cluster,
    clock,
    entry,
    finish,
    connect,
    expectNoElection: () => expect(terms()).toEqual(firstTerms),
    backlog: () => serverOf(entry).gates.backlog!,
    /** The leader's counts of compiled runs, and of those that the interpreter had to repeat. */
    compilations: () => serverOf(machines[0]).commandRunner.compilations,
    counters: async (keys: Words) => (await cluster.ask(entry, ["MGET", ...keys])) as (string | undefined)[],

    /** Starts a client for each command, which repeats it. `stop` fails if one has waited too long. */
    async startNeighbours(commands: readonly Words[]) {
      const connections = await connect(commands.length);
      const expected = await finish(Promise.all(connections.map((each, i) => ask(each, [commands[i]!]))));
      const problems: string[] = [];
      let isStopped = false;
      const repeat = async (connection: RedisConnection, i: number): Promise<number> => {
        let longestMs = 0;
        for (; !isStopped; await connection.pause(50)) {
          const sentMs = clock.nowMs();
          const replies = await ask(connection, [commands[i]!]);
          if (!Bun.deepEquals(replies, expected[i])) problems.push(`${commands[i]![0]} got ${replies}`);
          longestMs = Math.max(longestMs, clock.nowMs() - sentMs);
        }
        return longestMs;
      };
      const waits = Promise.all(connections.map(repeat));
      return async (waitMsMax: number): Promise<void> => {
        isStopped = true;
        for (const [i, waitMs] of (await finish(waits)).entries())
          if (waitMs >= waitMsMax) problems.push(`${commands[i]![0]} waited ${Math.round(waitMs)} ms`);
        expect(problems).toEqual([]);
      };
    },
  };
}
