/**
 * Healthy nodes have tiny windows and a tiny account, so that requests wait at every gate of
 * `docs/internals/gates.md`. Clients send slowly, read late or leave. Every remaining client must get all its
 * replies, and then every gate and the account must be empty.
 */
import { nodeId } from "../../../protocol/ids.ts";
import { type Random, seededRandom } from "../../../src/lib/prng.ts";
import { CONNECTION_BYTES } from "../../../src/net/connection-memory.ts";
import type { ServerLimits } from "../../../src/net/limits.ts";
import type { Server } from "../../../src/server/server.ts";
import { memberAt } from "../../../src/settings/config.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import {
  type Pipeline,
  randomBinaryPipeline,
  randomRedisPipeline,
  redisPipeline,
  sharedKeys,
} from "../clients/pipelines.ts";
import { type Habits, PipeliningClient } from "../clients/pipelining-client.ts";
import type { SimulationOptions } from "../runs/options.ts";
import { runScript } from "../runs/scripted-run.ts";
import { Trace } from "../runs/trace.ts";
import type { RunResult } from "../simulation.ts";
import { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const KIB = 1024;
/** Shorter than the timeouts after which a node closes a stalled client or ends an abandoned read. */
const EMPTY_MS_MAX = 8000;

export async function fillGates(
  { seed, nodes, clients: clientCount }: SimulationOptions,
  show?: (line: string) => void,
): Promise<RunResult> {
  const random = seededRandom(Bun.hash.xxHash32(`${seed} gates`));
  const clock = new VirtualClock();
  clock.endsPerTimerMax = 100_000;
  const trace = new Trace(() => clock.nowMs(), show);
  const network = new MemoryNetwork(clock, random, (_from, _to, bytes) => trace.mix(bytes.length));
  const names = Array.from({ length: nodes || [1, 3][random.below(2)]! }, (_, i) => `n${i + 1}`);
  const members = names.map((name) => memberAt(nodeId(name), name, 7001));
  const settings = {
    shards: 8,
    groups: [1, 2, 8, 8, 8][random.below(5)]!,
    pipelineOrder: random.below(4) === 0 ? "connection" : "group",
    sizes: { server: drawLimits(random), log: { segmentBytes: 256 * KIB, cacheBytes: 8192 * KIB } },
    // A stream of its own leaves the runs without a cost factor as they are.
    costFactor: [0, 0, 0, 1, 3, 10][seededRandom(Bun.hash.xxHash32(`${seed} cost`)).below(6)]!,
  } as const;
  trace.add(JSON.stringify(settings));
  const world = { network, members, random, joins: false, trace: (event: string) => trace.add(event) };
  const machines = members.map((member) => new SimulatedMachine({ ...world, ...settings, member }));

  const clients: PipeliningClient[] = [];
  const sleep = (ms: number) => new Promise<void>((resolve) => clock.timer(ms, resolve));
  const send = (pipeline: Pipeline, habits: Habits = {}): Promise<void> => {
    // Most clients share one node, so that they compete for its gates.
    const node = names[random.below(3) === 0 ? random.below(names.length) : 0]!;
    const client = new PipeliningClient(network, `c${clients.length}`, node, pipeline, habits);
    trace.add(`${client.name} sends ${pipeline.requests} requests: ${JSON.stringify(habits)}`);
    clients.push(client);
    return client.done;
  };
  const remaining = () => clients.filter(({ hasLeft }) => !hasLeft);
  const leftovers = () =>
    machines.flatMap((machine) => {
      const idle = remaining().filter(({ name }) => name.endsWith(machine.name));
      return leftoversOf(machine, network, idle.length);
    });
  const expectEmpty = async (): Promise<void> => {
    for (const untilMs = clock.nowMs() + EMPTY_MS_MAX; leftovers().length > 0; await sleep(100))
      if (clock.nowMs() > untilMs) throw new Error(`no client waits, but ${leftovers().join("; ")}`);
  };
  const script = async (): Promise<void> => {
    for (const machine of machines) machine.boot();
    await sleep(3000);
    await send(sharedKeys());
    const startMsMax = 10 << random.below(8);
    // A pause makes the writes of binary clients fail, so a run has only one of the two.
    const hasPauses = random.below(3) === 0;
    const run = async (_: unknown, i: number): Promise<void> => {
      await sleep(random.float() * startMsMax);
      if (hasPauses && random.below(6) === 0)
        await send(redisPipeline([[["CLIENT", "PAUSE", `${random.below(500)}`, "WRITE"], "+OK\r\n"]]));
      const draw = !hasPauses && random.below(4) === 0 ? randomBinaryPipeline : randomRedisPipeline;
      await send(draw(random, `own${i}`), drawHabits(random));
    };
    await Promise.all(Array.from({ length: clientCount || 4 + random.below(16) }, run));
    await expectEmpty();
    for (const client of remaining()) client.leave("finish");
    await expectEmpty();
  };
  const overdue = () =>
    remaining()
      .filter(({ pipeline }) => pipeline.missing())
      .map(({ name, pipeline }) => `${name} has no reply to ${pipeline.missing()}`)
      .concat(leftovers())
      .join("; ");
  const result = await runScript({ seed, clock, trace, machines, overdue }, script());
  return { ...result, faults: {}, operations: clients.reduce((sum, it) => sum + it.pipeline.requests, 0) };
}

function drawLimits(random: Random): Partial<ServerLimits> {
  return {
    accountBytes: (256 * KIB) << random.below(9),
    writeBytesMax: (4 * KIB) << random.below(9),
    replyBytesPause: KIB << random.below(9),
    requestsInFlightMax: 1024 >> (3 * random.below(3)),
    crowdedReadKeys: 4 << random.below(6),
  };
}

function drawHabits(random: Random): Habits {
  const delayMs = (ms: number) => Math.round(random.float() ** 3 * ms);
  return {
    chunkMs: random.below(4) === 0 ? delayMs(100) : 0,
    lateMs: random.below(2) === 0 ? delayMs(4000) : 0,
    ...(random.below(4) === 0 && {
      leaves: { afterMs: delayMs(1000), how: random.below(3) === 0 ? "finish" : "destroy" },
    }),
  };
}

/** Describes what a node holds beyond `idle` idle connections, its cached scripts and its heartbeats. */
function leftoversOf(machine: SimulatedMachine, network: MemoryNetwork, idle: number): string[] {
  const { gates } = network.listenerAt(`${machine.name}:7001`) as unknown as Server;
  const {
    connections,
    scriptsAndCursors: _,
    peers,
    ...uses
  } = machine.components!.status().memory.account!.uses;
  const held = {
    ...gates,
    ...uses,
    connections: connections! - idle * CONNECTION_BYTES,
    peers: peers! >> 12,
  };
  return Object.entries(held)
    .filter(([, amount]) => amount !== 0)
    .map(([name, amount]) => `${machine.name} has ${name}: ${amount}`);
}
