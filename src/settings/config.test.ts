import { expect, test } from "bun:test";
import { REQUEST_BYTES } from "../../protocol/client/request-memory.ts";
import { nodeId } from "../../protocol/ids.ts";
import { CLIENT_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import { DEFAULT_SERVER_LIMITS } from "../net/limits.ts";
import { DEFAULT_LIMITS, memberAt } from "./config.ts";

test("an address with an IPv6 host has brackets", () => {
  expect(memberAt(nodeId("n1"), "::1", 7001).address).toBe("[::1]:7001");
  expect(memberAt(nodeId("n1"), "db-1", 7001).address).toBe("db-1:7001");
});

test("the limit for forwarded bytes has room for several clients", () => {
  const { requestsInFlightMax } = DEFAULT_SERVER_LIMITS;
  const oneFrame = CLIENT_FRAME_BYTES_MAX + requestsInFlightMax * REQUEST_BYTES;
  expect(DEFAULT_LIMITS.waiting.forwardedBytesMax).toBeGreaterThan(8 * oneFrame);
});
