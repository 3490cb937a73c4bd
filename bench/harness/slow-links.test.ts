import { expect, test } from "bun:test";
import { eventually } from "../../test/support/eventually.ts";
import { SlowLinks } from "./slow-links.ts";

const BYTES = Buffer.from(Uint32Array.from({ length: 3_000_000 }, (_, i) => i).buffer);

test.skipIf(process.platform !== "linux").each([
  ["a server's bytes arrive in order, are counted, and wait at the sender", process.pid],
  ["a client's bytes arrive in order, and are not counted", undefined],
])("%s", async (_, pid) => {
  using links = new SlowLinks();
  links.speed = { roundTripMs: 10, mbit: 200 };
  const chunks: Buffer[] = [];
  let [sent, received, inFlightMax, isClosed] = [0, 0, 0, false];
  const data = (_: unknown, chunk: Buffer): void => {
    inFlightMax = Math.max(inFlightMax, links.bytes - received);
    received += chunk.length;
    chunks.push(Buffer.from(chunk));
  };
  const close = (): void => {
    isClosed = true;
  };
  const write = (socket: Bun.Socket): void => {
    sent += socket.write(BYTES.subarray(sent));
    if (sent === BYTES.length) socket.end();
  };
  using server = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data, close } });
  const port = links.add(server.port, () => pid);
  await Bun.connect({ hostname: "127.0.0.1", port, socket: { open: write, drain: write, data() {} } });
  await eventually("the end of the connection arrives", () => isClosed);
  expect(Buffer.concat(chunks).equals(BYTES)).toBe(true);
  expect(links.bytes).toBe(pid === undefined ? 0 : BYTES.length);
  expect(inFlightMax).toBeLessThan(3_000_000);
});
