import type { Random } from "../../src/lib/prng.ts";
import type { ServerProcess } from "../harness/servers.ts";
import type { Roles } from "./stores.ts";

const OUTAGE_MS = 8000;
/** Long enough for a failover by Redis Sentinel. */
const LEADER_DOWN_MS = 4000;
const FOLLOWER_DOWN_MS = 1000;
/** The shortest pause exceeds an election, and the longest the default timeout of Sidekiq. */
const PAUSE_MS = { min: 3000, max: 9000 };

/** Resolves when all servers run again. */
type Fault = (roles: Roles, random: Random) => Promise<void>;

/** The benchmark injects these in turn. */
export const FAULTS: readonly (readonly [name: string, inject: Fault])[] = [
  ["kill the leader", ({ leader }) => kill([leader], LEADER_DOWN_MS)],
  ["kill all servers", ({ leader, followers }) => kill([leader, ...followers], OUTAGE_MS)],
  ["kill a follower", ({ followers }, random) => kill([followers[random.below(2)]!], FOLLOWER_DOWN_MS)],
  ["kill both followers", ({ followers }) => kill(followers, OUTAGE_MS)],
  [
    "pause two servers",
    ({ leader, followers }, random) =>
      pause(
        [leader, ...followers].toSpliced(random.below(3), 1),
        PAUSE_MS.min + random.below(PAUSE_MS.max - PAUSE_MS.min),
      ),
  ],
];

async function kill(servers: readonly ServerProcess[], downMs: number): Promise<void> {
  await Promise.all(servers.map((server) => server.kill()));
  await Bun.sleep(downMs);
  await Promise.all(servers.map((server) => server.start()));
}

async function pause(servers: readonly ServerProcess[], pauseMs: number): Promise<void> {
  for (const server of servers) server.pause();
  await Bun.sleep(pauseMs);
  for (const server of servers) server.resume();
}
