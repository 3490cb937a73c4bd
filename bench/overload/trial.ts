/**
 * A trial runs one load on new servers. The load first measures its peak rate with a few clients, and then
 * saturates the servers, while the neighbours (`neighbours.ts`) measure what light clients notice:
 *
 *     const outcome = await runTrial(LOADS.scripts, { setup: "follower", scale: 0.5 });
 *     expect(outcome).toMatchObject({ elections: 0, failedProbes: 0, lost: 0, repeated: 0 });
 *     expect(outcome.errors).toEqual({});
 */
import { eventually, within } from "../../test/support/eventually.ts";
import { APPLICATION, APPLICATION_RULES } from "../harness/credentials.ts";
import { type NodeOptions, Nodes, startFlotilla } from "../harness/nodes.ts";
import { startRedis } from "../harness/peers.ts";
import { callRedis, type Servers } from "../harness/servers.ts";
import { replicasOf } from "../network/cluster.ts";
import { countError, type Errors } from "./errors.ts";
import { type Observed, startNeighbours } from "./neighbours.ts";

/** One node, or three nodes with the clients on the leader or on a follower. */
export const SETUPS = ["single", "leader", "follower"] as const;
export type Setup = (typeof SETUPS)[number];

export interface Plan {
  readonly setup: Setup | "redis";
  /** Multiplies the numbers of clients and keys, and the durations. It does not change the timeouts. */
  readonly scale: number;
  readonly nodes?: NodeOptions;
}

export interface Load {
  readonly what: string;
  /** What the servers demand from clients. With TLS, they also demand a login. */
  readonly security?: "login" | "tls";
  measure(trial: Trial): Promise<Result>;
}

export interface Trial {
  readonly servers: Servers;
  /** The port of the load's clients and of the neighbours. */
  readonly port: number;
  readonly scale: number;
  readonly errors: Errors;
  /** Runs the saturating part of a load beside the neighbours. A load calls this once. */
  observe<Value>(work: () => Promise<Value>): Promise<Value>;
}

/** A figure that does not apply to a load is absent. */
export interface Result {
  /** Successful operations per second. */
  readonly rate: number;
  readonly peakRate?: number;
  /** Writes or messages that were acknowledged, but are missing. */
  readonly lost?: number;
  readonly repeated?: number;
  /** From the end of a surge to the last failed attempt. Infinite if the failures did not end. */
  readonly recoverySeconds?: number;
}

/** The errors and elections include those during the measurement of the peak rate. */
export interface Outcome extends Result, Observed {
  /** The largest increase of a Raft group's term. `undefined` for Redis. */
  readonly elections: number | undefined;
}

/** A trial that takes longer at scale 1 hangs. */
const TRIAL_MS_MAX = 180_000;

export async function runTrial(load: Load, plan: Plan): Promise<Outcome> {
  const { setup, scale } = plan;
  await using servers = await startServers(load, plan);
  const leader = await servers.leader();
  const { port } = setup === "follower" ? servers.processes.find((server) => server !== leader)! : leader;
  await using neighbours = await startNeighbours(servers, port);
  const termsBefore = await termsOf(servers);
  const errors: Errors = {};
  let observed!: Observed;
  const observe: Trial["observe"] = async (work) => {
    neighbours.begin();
    const value = await work();
    observed = await neighbours.end();
    for (const [text, count] of Object.entries(errors)) countError(observed.errors, text, count);
    return value;
  };
  const deadlineMs = Math.max(1, scale) * TRIAL_MS_MAX;
  const result = await within(load.what, load.measure({ servers, port, scale, errors, observe }), {
    deadlineMs,
  });
  const increases = (await termsOf(servers))?.map((term, i) => term - termsBefore![i]!);
  return { ...result, ...observed, elections: increases && Math.max(...increases) };
}

async function startServers({ security }: Load, { setup, nodes }: Plan): Promise<Servers> {
  const tls = security === "tls";
  if (setup !== "redis")
    return startFlotilla(setup === "single" ? 1 : 3, { ...nodes, http: true, tls, users: Boolean(security) });
  const redis = await startRedis({ isSecured: tls });
  if (security !== "login") return redis;
  await callRedis(redis.ports[0]!, ["ACL", "SETUSER", APPLICATION.user, ...APPLICATION_RULES.split(" ")]);
  return { ...redis, access: { login: APPLICATION } };
}

async function termsOf(servers: Servers): Promise<number[] | undefined> {
  if (!(servers instanceof Nodes)) return undefined;
  return await eventually("the nodes report their terms", async () => {
    using observer = await servers.connect();
    const replicas = await Promise.all(servers.processes.map((node) => replicasOf(observer, node)));
    return replicas.flat().map(({ term }) => term);
  });
}
