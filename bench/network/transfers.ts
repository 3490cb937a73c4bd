/** Bulk data crosses the links of a new cluster, while other clients send short requests. */
import { eventually, within } from "../../test/support/eventually.ts";
import type { Nodes } from "../harness/nodes.ts";
import type { ServerProcess } from "../harness/servers.ts";
import { type LinkSpeed, LOOPBACK, SlowLinks } from "../harness/slow-links.ts";
import { concurrently, latenciesUntil, timeMs } from "../harness/timing.ts";
import { createLeaderless } from "../load/leaderless-keyspace.ts";
import { LoadSocket } from "../load/load-socket.ts";
import { payloadsOf } from "../load/payloads.ts";
import { byRole, type Cluster, type Session } from "./cluster.ts";

export interface Plan {
  readonly speed: LinkSpeed;
  /** The length of a large value. */
  readonly largeBytes: number;
  /** The total length of the values in a transfer of many. */
  readonly bulkBytes: number;
  /** A transfer fails if it takes longer. */
  readonly deadlineMs: number;
}

export interface Transfer {
  readonly what: string;
  readonly needsFlotilla?: true;
  /** Rejects if the data is wrong after a successful transfer. */
  measure(cluster: Cluster, plan: Plan): Promise<Outcome>;
}

export interface Outcome {
  /** The length of the values. */
  readonly valueBytes: number;
  /** One copy of the values for each server that needs them. */
  readonly necessaryBytes: number;
  readonly sentBytes: number;
  readonly seconds: number;
  readonly failure: string | undefined;
  /** The largest increase of a Raft group's term. */
  readonly elections: number;
  readonly othersErrors: readonly string[];
  readonly othersLongestGetMs: number;
  /** The most bytes that the servers sent while one short read waited. */
  readonly bytesDuringGet: number;
}

interface Values {
  readonly count: number;
  readonly bytes: number;
  at(index: number): string;
}

interface Steps {
  readonly values: Values;
  readonly copies: number;
  /** Its bytes count, but its time does not. */
  start?(): Promise<unknown>;
  run(): Promise<unknown>;
  verify?(): Promise<unknown>;
}

export const TRANSFERS: readonly Transfer[] = [
  { what: "large write", measure: (cluster, plan) => replicate(cluster, plan, valuesOf(plan.largeBytes)) },
  { what: "large leaderless write", needsFlotilla: true, measure: writeLeaderless },
  { what: "large read at a follower", needsFlotilla: true, measure: readAtFollower },
  {
    what: "50 writers of 100 KB",
    measure: (cluster, plan) => replicate(cluster, plan, valuesOf(100_000, plan.bulkBytes)),
  },
  {
    what: "returning follower, 10 KB values",
    measure: (cluster, plan) => catchUp(cluster, plan, valuesOf(10_000, plan.bulkBytes), "restart"),
  },
  {
    what: "join, large values",
    measure: (cluster, plan) => catchUp(cluster, plan, valuesOf(plan.largeBytes, plan.bulkBytes), "replace"),
  },
];

const CLIENTS = 50;
const CLIENT_BYTES_MAX = 5_000_000;
const PAUSE_MS = 100;
/** The links are quiet when they carry fewer bytes than this in this time. */
const [QUIET_BYTES, QUIET_MS] = [50_000, 500];

/** The bytes per second of one plain connection over such a link. */
export async function plainTcpRate({ speed, bulkBytes }: Plan): Promise<number> {
  let received = 0;
  const data = (socket: Bun.Socket, chunk: Buffer): void => {
    received += chunk.length;
    if (received === bulkBytes) socket.write("!");
  };
  using sink = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data } });
  using links = new SlowLinks();
  links.speed = speed;
  using socket = await LoadSocket.connect(links.add(sink.port, () => process.pid));
  return (1000 * bulkBytes) / (await timeMs(() => socket.ask(new Uint8Array(bulkBytes), () => true)));
}

async function replicate(cluster: Cluster, plan: Plan, values: Values): Promise<Outcome> {
  const [leader, ...followers] = await byRole(cluster);
  return await observe(cluster, plan, [leader, followers[0]], {
    values,
    copies: 2,
    run: () => access(cluster, leader, values, "write"),
    async verify() {
      for (const follower of followers) {
        await (await caughtUpWith(cluster, leader, plan))(follower);
        await access(cluster, follower, values, "readReplica");
      }
    },
  });
}

async function writeLeaderless(cluster: Cluster, plan: Plan): Promise<Outcome> {
  const values = valuesOf(plan.largeBytes);
  // By default, a short stall of the coordinator makes the client repeat its write at another node.
  const patience = { quietMs: plan.deadlineMs, silenceMs: plan.deadlineMs };
  using client = await (cluster.servers as Nodes).connect(patience);
  const keyspace = await createLeaderless(client, "all");
  return await observe(cluster, plan, await byRole(cluster), {
    values,
    copies: 2,
    run: () => keyspace.put("large", values.at(0)),
    async verify() {
      if ((await keyspace.getText("large")) !== values.at(0))
        throw new Error("the leaderless value is wrong");
    },
  });
}

async function readAtFollower(cluster: Cluster, plan: Plan): Promise<Outcome> {
  const values = valuesOf(plan.largeBytes);
  const [leader, follower] = await byRole(cluster);
  await access(cluster, leader, values, "write");
  const run = (): Promise<void> => access(cluster, follower, values, "read");
  return await observe(cluster, plan, [leader, follower], { values, copies: 1, run });
}

async function catchUp(
  cluster: Cluster,
  plan: Plan,
  values: Values,
  how: "restart" | "replace",
): Promise<Outcome> {
  let [leader, follower, late] = await byRole(cluster);
  await late.kill();
  await access(cluster, leader, values, "write");
  const untilCaughtUp = await caughtUpWith(cluster, leader, plan);
  return await observe(cluster, plan, [leader, follower], {
    values,
    copies: 1,
    async start() {
      if (how === "restart") await late.start();
      else late = await cluster.replace(late);
    },
    run: () => untilCaughtUp(late),
    verify: () => access(cluster, late, values, "readReplica"),
  });
}

/** Slows the links down for the transfer. Each of `servers` has one other reader and one other writer. */
async function observe(
  cluster: Cluster,
  plan: Plan,
  servers: readonly ServerProcess[],
  steps: Steps,
): Promise<Outcome> {
  const { links } = cluster;
  using stack = new DisposableStack();
  const sessions = await concurrently(2 * servers.length, async (i) =>
    stack.use(await cluster.connect(servers[i >> 1]!)),
  );
  await untilQuiet(links, plan.deadlineMs);
  const [replicasBefore, bytesBefore] = [await cluster.replicas(servers[0]!), links.bytes];
  links.speed = plan.speed;
  const transfer = (async () => {
    let failure: string | undefined;
    await steps.start?.();
    const elapsedMs = await timeMs(() =>
      within("the transfer", steps.run(), plan).catch((error: Error) => {
        failure = error.message;
      }),
    );
    // Needless copies may still be on their way.
    await untilQuiet(links, plan.deadlineMs - elapsedMs);
    links.speed = LOOPBACK;
    return { failure, seconds: elapsedMs / 1000, sentBytes: links.bytes - bytesBefore };
  })();
  const othersErrors: string[] = [];
  let bytesDuringGet = 0;
  const get = async (session: Session): Promise<void> => {
    const before = links.bytes;
    await session.get("read");
    bytesDuringGet = Math.max(bytesDuringGet, links.bytes - before);
  };
  const latencies = await concurrently(sessions.length, (i) => {
    const request = (): Promise<unknown> =>
      i % 2 === 0 ? get(sessions[i]!) : sessions[i]!.set("written", "1");
    const note = (error: Error): number => othersErrors.push(error.message);
    return latenciesUntil(transfer, () => within("a reply", request(), plan).catch(note), PAUSE_MS);
  });
  const result = await transfer;
  const replicas = await Promise.all(servers.map(cluster.replicas));
  if (result.failure === undefined)
    await within("the values are verified", Promise.resolve(steps.verify?.()));
  return {
    ...result,
    valueBytes: steps.values.bytes,
    necessaryBytes: steps.copies * steps.values.bytes,
    elections: Math.max(
      ...replicas.flatMap((own) => own.map(({ term }, i) => term - replicasBefore[i]!.term)),
    ),
    othersErrors,
    bytesDuringGet,
    othersLongestGetMs: Math.max(...latencies.filter((_, i) => i % 2 === 0).flat()),
  };
}

function valuesOf(length: number, totalBytes = length): Values {
  const count = Math.max(1, Math.floor(totalBytes / length));
  return { count, bytes: count * length, at: payloadsOf(length) };
}

/** Writes all values, or reads and compares them. */
async function access(
  cluster: Cluster,
  server: ServerProcess,
  { count, bytes, at }: Values,
  how: "write" | "read" | "readReplica",
): Promise<void> {
  let next = 0;
  await concurrently(Math.min(CLIENTS, count, Math.ceil((CLIENT_BYTES_MAX * count) / bytes)), async () => {
    using session = await cluster.connect(server, how === "readReplica");
    for (let i = next++; i < count; i = next++) {
      if (how === "write") await session.set(`key:${i}`, at(i));
      else if ((await session.get(`key:${i}`)) !== at(i)) throw new Error(`key:${i} has a wrong value`);
    }
  });
}

/** Returns a function that waits until a server has applied what `leader` has applied by now. */
async function caughtUpWith(
  cluster: Cluster,
  leader: ServerProcess,
  { deadlineMs }: Plan,
): Promise<(server: ServerProcess) => Promise<unknown>> {
  const goals = await cluster.replicas(leader);
  const hasCaughtUp = async (server: ServerProcess): Promise<boolean> => {
    const own = await cluster.replicas(server);
    return goals.every(({ appliedIndex }, i) => (own[i]?.appliedIndex ?? -1) >= appliedIndex);
  };
  return (server) =>
    eventually("the follower catches up", () => hasCaughtUp(server), { deadlineMs, intervalMs: PAUSE_MS });
}

async function untilQuiet(links: SlowLinks, limitMs: number): Promise<void> {
  for (let waitedMs = 0; waitedMs < limitMs; waitedMs += QUIET_MS) {
    const before = links.bytes;
    await Bun.sleep(QUIET_MS);
    if (links.bytes - before < QUIET_BYTES) return;
  }
}
