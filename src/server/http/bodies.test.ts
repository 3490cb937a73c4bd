import { expect, test } from "bun:test";
import { Bodies } from "./bodies.ts";

const LARGE = new Uint8Array(100_000);
const requestWith = (init: RequestInit = {}): Request => new Request("http://localhost/", init);

test("an unread response holds the budget until it is read or its client leaves", async () => {
  const bodies = new Bodies(LARGE.length);
  const send = (init?: RequestInit) => new Response(bodies.send(requestWith(init), LARGE));
  const unread = send();
  expect(send).toThrow("too many large");
  expect(bodies.send(requestWith(), Uint8Array.of(1))).toEqual(Uint8Array.of(1));
  await unread.bytes();
  const client = new AbortController();
  send({ signal: client.signal });
  expect(send).toThrow("too many large");
  client.abort();
  send({ signal: client.signal });
  expect(await send().bytes()).toEqual(LARGE);
});

test("results that are copied in one callback share the budget", async () => {
  const bodies = new Bodies(LARGE.length);
  expect([LARGE.length, LARGE.length, 1].map((bytes) => bodies.mayCopy(bytes))).toEqual([true, false, true]);
  await Promise.resolve();
  expect(bodies.mayCopy(LARGE.length)).toBe(true);
});

test("an unfinished upload holds the budget until it fails", async () => {
  const bodies = new Bodies(LARGE.length);
  const receive = (body: ReadableStream | Uint8Array) =>
    bodies.receive(requestWith({ method: "PUT", body }), 1e6);
  const { readable, writable } = new TransformStream();
  const writer = writable.getWriter();
  const unfinished = receive(readable).catch((error: Error) => error.message);
  await writer.write(LARGE);
  await expect(receive(LARGE)).rejects.toThrow("too many large");
  await writer.abort();
  expect(await unfinished).toContain("incomplete");
  expect(await receive(LARGE)).toEqual(LARGE);
});
