/** The program of a `Counter` with ioredis or node-redis. */
import net from "node:net";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import { eventually } from "../eventually.ts";

const RETRY_MS = 100;

const [library, key, localAddress, ...ports] = process.argv.slice(2) as [string, string, string, ...string[]];
const sentinels = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));

/** Closes the client at the end of the input, so that the program ends with the test. */
await using stack = new AsyncDisposableStack();

function ioredis(): () => Promise<unknown[]> {
  // ioredis has no option for the source address.
  net.createConnection = ((options: net.TcpNetConnectOpts) =>
    new net.Socket().connect({ ...options, localAddress })) as typeof net.createConnection;
  const client = new Redis({
    sentinels,
    name: "mymaster",
    failoverDetector: true,
    sentinelCommandTimeout: 5_000,
  }).on("error", console.error);
  stack.defer(() => client.disconnect());
  return async () => {
    // On a busy machine, +switch-master can arrive while ioredis asks a sentinel. It then closes for good.
    if (client.status === "end") await client.connect();
    return [await client.incr(key), await client.client("INFO")];
  };
}

async function nodeRedis(): Promise<() => Promise<unknown[]>> {
  const options = { socket: { localAddress } };
  const client = await createSentinel({
    name: "mymaster",
    sentinelRootNodes: sentinels,
    nodeClientOptions: options,
    sentinelClientOptions: options,
  })
    .on("error", console.error)
    .connect();
  stack.defer(() => client.destroy());
  return async () => [await client.incr(key), await client.sendCommand(false, ["CLIENT", "INFO"])];
}

const increment = library === "ioredis" ? ioredis() : await nodeRedis();
for await (const _ of console) {
  const replies = await eventually("INCR succeeds", increment, { intervalMs: RETRY_MS });
  console.log(replies.join(" ").trim());
}
