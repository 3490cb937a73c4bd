import { expect, test } from "bun:test";
import { IDLE_HOLDER, memoryAccount } from "../../../test/support/memory-account.ts";
import { Bodies } from "./bodies.ts";
import { HttpRequest } from "./connection/request.ts";

const LARGE = new Uint8Array(100_000).fill(1);

test("uploads wait for memory, unless they are small or their connection closes", async () => {
  const account = memoryAccount(LARGE.length);
  const upload = (body: Uint8Array, isComplete = true) => {
    const head = { method: "PUT", target: "/", headers: new Map(), isHttp11: true, keepsAlive: true };
    const request = new HttpRequest(head);
    for (const half of [body.subarray(0, body.length >> 1), body.subarray(body.length >> 1)])
      request.pushBody(half);
    if (isComplete) request.endBody();
    const memory = account.open(IDLE_HOLDER);
    const result = new Bodies(request, memory).receive(1e6).catch((error: Error) => error.message);
    return { request, memory, result };
  };
  const [first, borrower, leaving, last] = [false, false, true, true].map((done) => upload(LARGE, done));
  expect(await upload(Uint8Array.of(1, 2)).result).toEqual(Uint8Array.of(1, 2));
  await new Promise((resolve) => setImmediate(resolve));
  expect(account.waiting).toBe(2);
  leaving!.request.close();
  expect(await leaving!.result).toContain("closed");
  borrower!.request.endBody("truncated");
  expect(await borrower!.result).toContain("incomplete");
  for (const { memory } of [leaving!, borrower!]) memory.close();
  expect(await last!.result).toEqual(LARGE);
  expect(first!.request.awaitsBody).toBe(true);
});
