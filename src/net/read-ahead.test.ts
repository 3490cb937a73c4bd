import { expect, spyOn, test } from "bun:test";
import { eventually } from "../../test/support/eventually.ts";
import { pushableClock } from "../../test/support/server/pushable-clock.ts";
import { RespClient } from "../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../test/support/server/test-server.ts";
import { waitFor } from "../../test/support/server/wait-for.ts";
import { BufferedConnection } from "./buffered-connection.ts";

const start = serverPerTest();
const MIB = 1024 * 1024;
const TEXT = `$${MIB}\r\n${"x".repeat(MIB)}\r\n`;
const ECHO = `*2\r\n$4\r\nECHO\r\n${TEXT}`;

/** Writes `mib` commands of one MiB, and reads no reply. */
async function writePipeline(port: number, mib: number): Promise<RespClient> {
  const client = await RespClient.connect(port);
  client.raw.pause();
  client.raw.write(ECHO.repeat(mib));
  return client;
}

async function readReplies({ raw }: RespClient, mib: number): Promise<void> {
  raw.resume();
  for (let i = 0; i < mib; i++) expect((await raw.expect(TEXT)) === TEXT).toBe(true);
}

async function clientList(client: RespClient): Promise<string> {
  return client.call("CLIENT", "LIST");
}

async function largestInput(client: RespClient): Promise<number> {
  return Math.max(
    ...[...(await clientList(client)).matchAll(/qbuf=(\d+)/g)].map(([, bytes]) => Number(bytes)),
  );
}

test("a client may write a whole pipeline before it reads, for as long as it makes progress", async () => {
  const clock = pushableClock();
  const { port, server } = await start({}, { clock });
  using client = await writePipeline(port, 32);
  using admin = await RespClient.connect(port);
  await waitFor(() => client.raw.unsentBytes === 0);
  for (let i = 0; i < 3; i++) {
    const before = await largestInput(admin);
    clock.push(20_000);
    client.raw.write(ECHO);
    await eventually("the node reads on", async () => (await largestInput(admin)) > before);
    server.sweep();
  }
  await readReplies(client, 35);
});

test.each(["readAheadBytesMax", "accountBytes"])(
  "beyond %s the node stops reading, and serves a client that then reads",
  async (limit) => {
    const { port, server } = await start({ [limit]: 4 * MIB });
    using client = await writePipeline(port, 48);
    using admin = await RespClient.connect(port);
    await eventually("the node reads ahead", async () => (await largestInput(admin)) >= MIB);
    for (let i = 0; i < 20; i++) {
      server.sweep();
      expect(await largestInput(admin)).toBeLessThan(8 * MIB);
    }
    await readReplies(client, 48);
  },
);

test("a client that is stuck at the limit of the node is disconnected, and the next one gets its memory", async () => {
  const clock = pushableClock();
  const { port, server, log } = await start({ accountBytes: 28 * MIB }, { clock });
  using admin = await RespClient.connect(port);
  await admin.call("PING");
  using _stuck = await writePipeline(port, 64);
  await eventually("the node reads ahead", async () => (await largestInput(admin)) >= 22 * MIB);
  await waitFor(() => {
    clock.push(1000);
    return server.connections === 1;
  });
  expect(log.lines.join("\n")).toContain("has made no progress for 10 s");
  using next = await writePipeline(port, 24);
  await waitFor(() => next.raw.unsentBytes === 0);
  await readReplies(next, 24);
});

test("the node reads nothing ahead for a client that has not authenticated", async () => {
  const { port } = await start();
  using admin = await RespClient.connect(port);
  await admin.call("ACL", "SETUSER", "default", "resetpass", ">secret");
  using client = await RespClient.connect(port);
  client.raw.write(ECHO.repeat(4));
  expect(await client.raw.end()).toStartWith("-ERR a client that has not authenticated may send");
});

test.each(["*1\r\n$9000000\r\n", "*2000000\r\n"])(
  "the node skips no command (%j) for a client that has not authenticated",
  async (header) => {
    const { port } = await start();
    using admin = await RespClient.connect(port);
    await admin.call("ACL", "SETUSER", "default", "resetpass", ">secret");
    using client = await RespClient.connect(port);
    client.raw.write(header);
    expect(await client.raw.end()).toStartWith("-ERR a client that has not authenticated may send");
  },
);

test.each([
  ["has left", 64 * MIB],
  ["exceeds the limit", MIB],
])("a blocked client with a long pipeline takes no element if it %s", async (what, readAheadBytesMax) => {
  const { port, server } = await start({ readAheadBytesMax });
  using admin = await RespClient.connect(port);
  using client = await RespClient.connect(port);
  client.raw.write("BLPOP q 0\r\n");
  await eventually("the client blocks", async () => (await clientList(admin)).includes("flags=b"));
  client.raw.write(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${TEXT}`.repeat(4));
  if (what === "has left") {
    await waitFor(() => client.raw.unsentBytes === 0);
    client.raw.shutdown();
  }
  await waitFor(() => server.connections === 1);
  await admin.call("RPUSH", "q", "job");
  expect(await admin.call("LLEN", "q")).toBe(":1");
  expect(await admin.call("EXISTS", "k")).toBe(":0");
});

test("a client whose second pop waits until it has read the first may exceed the limit", async () => {
  const { port, server } = await start({ readAheadBytesMax: MIB });
  using admin = await RespClient.connect(port);
  using client = await RespClient.connect(port);
  // As if the socket had not taken the whole reply.
  using held = spyOn(BufferedConnection.prototype, "hasHandedOver").mockReturnValue(false);
  await admin.call("RPUSH", "q", "a", "b");
  // Without PING, the two pops could share a request.
  client.raw.write(`BLPOP q 0\r\nPING\r\nBLPOP q 0\r\n${ECHO.repeat(4)}`);
  await eventually("the node stops reading", async () => (await largestInput(admin)) > MIB);
  server.sweep();
  held.mockRestore();
  expect(await client.next()).toEndWith("a");
  expect(await client.next()).toBe("+PONG");
  expect(await client.next()).toEndWith("b");
  await readReplies(client, 4);
});
