import { expect, test } from "bun:test";
import { Bodies } from "./bodies.ts";
import { HttpRequest } from "./connection/request.ts";
import type { BodyStream } from "./connection/response.ts";

const LARGE = new Uint8Array(100_000);

test("a large response holds the budget until it is released", () => {
  const bodies = new Bodies(LARGE.length);
  const send = () => bodies.send(LARGE) as BodyStream;
  const unread = send();
  expect(send).toThrow("too many large");
  expect(bodies.send(Uint8Array.of(1))).toEqual(Uint8Array.of(1));
  unread.release();
  expect(send().length).toBe(LARGE.length);
});

test("results that are copied in one callback share the budget", async () => {
  const bodies = new Bodies(LARGE.length);
  expect([LARGE.length, LARGE.length, 1].map((bytes) => bodies.mayCopy(bytes))).toEqual([true, false, true]);
  await Promise.resolve();
  expect(bodies.mayCopy(LARGE.length)).toBe(true);
});

test("an unfinished upload holds the budget until it fails", async () => {
  const bodies = new Bodies(LARGE.length);
  const upload = (body: Uint8Array, isComplete = true) => {
    const request = new HttpRequest({
      method: "PUT",
      target: "/",
      headers: new Map(),
      isHttp11: true,
      keepsAlive: true,
    });
    request.pushBody(body);
    if (isComplete) request.endBody();
    return { request, result: bodies.receive(request, 1e6).catch((error: Error) => error.message) };
  };
  const unfinished = upload(LARGE, false);
  expect(await upload(LARGE).result).toContain("too many large");
  expect(await upload(Uint8Array.of(1)).result).toEqual(Uint8Array.of(1));
  unfinished.request.endBody("truncated");
  expect(await unfinished.result).toContain("incomplete");
  expect(await upload(LARGE).result).toEqual(LARGE);
});
