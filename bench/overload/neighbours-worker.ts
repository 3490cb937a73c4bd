/** The worker of `neighbours.ts`. It reports that it is ready, and measures between two messages. */
import { on } from "node:events";
import { parentPort, workerData } from "node:worker_threads";
import { eventually } from "../../test/support/eventually.ts";
import { KEY_PREFIX } from "../harness/credentials.ts";
import { redisClient, type Words } from "../harness/servers.ts";
import { spreadOf } from "../harness/statistics.ts";
import { latenciesUntil } from "../harness/timing.ts";
import { countError, type Errors } from "./errors.ts";
import type { NeighboursData, Observed } from "./neighbours.ts";

const PAUSE_MS = 50;
const PROBE_PAUSE_MS = 500;
/** The timeout of the readiness probe in the Kubernetes files. */
const PROBE_TIMEOUT_MS = 2000;
const [STRING, HASH, LOCK] = [`${KEY_PREFIX}string`, `${KEY_PREFIX}hash`, `${KEY_PREFIX}lock`];
const RENEW =
  "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], 600000) end";
const COMMANDS: Readonly<Record<keyof Observed["waits"], Words>> = {
  GET: ["GET", STRING],
  HGET: ["HGET", HASH, "field"],
  SET: ["SET", `${KEY_PREFIX}written`, "value"],
  renewal: ["EVAL", RENEW, "1", LOCK, "owner"],
};

const { port, access, probeUrls } = workerData as NeighboursData;
const errors: Errors = {};
let failedProbes = 0;

const neighbours = Object.entries(COMMANDS).map(([name, [command, ...args]]) => {
  const client = redisClient(port, access);
  const ask = async (): Promise<void> => {
    if ((await client.send(command, args)) === null) throw new Error("the value is missing");
  };
  return { name, client, ask };
});
await neighbours[0]!.client.send("MSET", [STRING, "value", LOCK, "owner"]);
await neighbours[0]!.client.send("HSET", [HASH, "field", "value"]);
for (const { ask } of neighbours) await ask();
for (const url of probeUrls) await eventually(`${url} succeeds`, () => isReady(url));

const messages = on(parentPort!, "message");
parentPort!.postMessage("ready");
await messages.next();
const end = messages.next();
const waits = neighbours.map(async ({ name, ask }) => {
  const request = (): Promise<void> =>
    ask().catch(({ message }) => countError(errors, `${name}: ${message}`));
  return [name, spreadOf(await latenciesUntil(end, request, PAUSE_MS))];
});
const probe = async (url: string): Promise<void> => {
  if (!(await isReady(url))) failedProbes++;
};
await Promise.all(probeUrls.map((url) => latenciesUntil(end, () => probe(url), PROBE_PAUSE_MS)));
parentPort!.postMessage({
  waits: Object.fromEntries(await Promise.all(waits)),
  errors,
  failedProbes: probeUrls.length > 0 ? failedProbes : undefined,
} satisfies Observed);

/** Like the kubelet, opens a new connection for each probe. */
function isReady(url: string): Promise<boolean> {
  const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
  return fetch(url, { signal, keepalive: false, ...(access.tls && { tls: access.tls }) }).then(
    ({ ok }) => ok,
    () => false,
  );
}
