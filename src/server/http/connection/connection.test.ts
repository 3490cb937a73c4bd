import { expect, test } from "bun:test";
import { setImmediate } from "node:timers/promises";
import { memoryAccount } from "../../../../test/support/memory-account.ts";
import { MemoryLog } from "../../../../test/support/server/memory-log.ts";
import { systemClock } from "../../../env/system-clock.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { DEFAULT_SERVER_LIMITS } from "../../../net/limits.ts";
import { HttpConnection, type HttpSession } from "./connection.ts";

const SESSION: HttpSession = {
  mayContinue: () => true,
  async respond(request) {
    if (request.target === "/denied") return { status: 401 };
    await (request.target === "/slow" ? new Promise(() => {}) : request.readBody(() => true));
    return { status: 204 };
  },
};
const PUT = "PUT / HTTP/1.1\r\nContent-Length: 999\r\n\r\n";
const GET = "GET / HTTP/1.1\r\n\r\n";

test.each([
  ["sends nothing", 10, "", "", 0],
  ["trickles its first head", 10, "GET /", "a", 0],
  ["trickles a later head", 30, `${GET}GET /`, "a", 0],
  ["stalls in a body", 30, PUT, "", 0],
  ["sends requests but reads no response", 30, GET, GET, 1],
  ["goes on with a refused upload", 30, PUT.replace("/", "/denied"), "a", 0],
  ["gives up a refused upload", 2, PUT.replace("/", "/denied"), "", 0],
  ["trickles a body", undefined, PUT, "a", 0],
  ["waits for the node", undefined, "GET /slow HTTP/1.1\r\n\r\n", "", 0],
])("a client that %s is closed after %p seconds", async (_, expected, first, eachSecond, queuedBytes) => {
  let second = 0;
  let closedAt: number | undefined;
  const close = (): void => {
    closedAt = second;
  };
  const clock = Object.assign(systemClock(), { nowMs: () => second * 1000 });
  const socket = {
    remote: "",
    state: undefined,
    queuedBytes,
    send() {},
    pause() {},
    resume() {},
    finish: close,
    destroy: close,
  };
  const node = { clock, log: new MemoryLog(), limits: DEFAULT_SERVER_LIMITS, memory: memoryAccount() };
  const connection = new HttpConnection(socket, SESSION, node);
  for (; second < 100 && closedAt === undefined; second++) {
    const input = second === 0 ? first : eachSecond;
    if (input !== "") connection.received(utf8(input));
    await setImmediate();
    connection.sweep(clock.nowMs());
  }
  expect(closedAt).toBe(expected);
});
