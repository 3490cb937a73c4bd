import { afterEach, expect, test } from "bun:test";
import { createServer, type Http2Server, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { bunTransport } from "../../src/env/bun-transport.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { AnswerLog } from "../../test/support/load/answer-log.ts";
import { EtcdDriver } from "./etcd-driver.ts";

const clock = systemClock();
const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

/**
 * A gRPC server on the HTTP/2 of the runtime. `answer` returns the reply's message; `undefined` refuses the
 * call.
 */
async function startServer(answer: (path: string, message: Buffer) => Buffer | undefined): Promise<number> {
  const server: Http2Server = createServer();
  server.on("stream", (stream: ServerHttp2Stream, headers) => {
    const parts: Buffer[] = [];
    stream.on("data", (part: Buffer) => parts.push(part));
    stream.on("end", () => {
      const reply = answer(String(headers[":path"]), Buffer.concat(parts).subarray(5));
      if (reply === undefined) {
        stream.respond(
          { ":status": 200, "content-type": "application/grpc", "grpc-status": "14" },
          { endStream: true },
        );
        return;
      }
      stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
      stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
      stream.end(Buffer.concat([Buffer.of(0, 0, 0, 0, reply.length), reply]));
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  cleanups.push(() => server.close());
  return (server.address() as AddressInfo).port;
}

test("puts and gets are calls of etcd's service, and their replies are told apart", async () => {
  const seen: string[] = [];
  const port = await startServer((path, message) => {
    seen.push(`${path} ${message.toString("latin1")}`);
    if (seen.length === 4) return undefined;
    // A header, and for the first get an entry.
    return Buffer.concat([Buffer.of(0x0a, 1, 0), seen.length === 2 ? Buffer.of(0x12, 0) : Buffer.of()]);
  });
  const driver = new EtcdDriver({
    transport: bunTransport(),
    clock,
    addresses: [{ host: "127.0.0.1", port }],
    clients: 4,
    connections: 1,
    values: [utf8("v")],
  });
  cleanups.push(() => driver.close());
  const log = new AnswerLog();
  await driver.open(log);
  for (const [client, kind] of (["put", "get", "staleGet", "put"] as const).entries()) {
    driver.submit(client, kind, client, 0, clock.nowMs());
    await log.until(client + 1);
  }
  expect(seen).toEqual([
    "/etcdserverpb.KV/Put \n\x10key0000000000000\x12\x01v",
    "/etcdserverpb.KV/Range \n\x10key0000000000001",
    "/etcdserverpb.KV/Range \n\x10key00000000000028\x01",
    "/etcdserverpb.KV/Put \n\x10key0000000000003\x12\x01v",
  ]);
  expect(log).toMatchObject({
    answered: [0, 1, 2],
    missed: [2],
    failures: [{ client: 3, error: "REFUSED" }],
  });
});
