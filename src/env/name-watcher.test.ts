import { expect, test } from "bun:test";
import { NameWatcher } from "./name-watcher.ts";

test("attempts use the new addresses of a name in turn, until Bun's cache has expired", async () => {
  let nowMs = 0;
  let addresses: string[] = [];
  const watcher = new NameWatcher(
    async () => addresses,
    () => nowMs,
  );
  const attempt = async (...current: string[]): Promise<string> => {
    addresses = current;
    nowMs += 1000;
    return watcher.targetOf("n1");
  };
  for (const current of ["n1", "192.0.2.1", "n1", "192.0.2.1"]) expect(await attempt(current)).toBe("n1");
  await attempt("192.0.2.2", "192.0.2.3");
  expect(await attempt("192.0.2.3", "192.0.2.2")).toBe("192.0.2.2");
  expect(await attempt("n1")).toBe("192.0.2.3");
  nowMs += 30_000;
  expect(await attempt("n1")).toBe("n1");
});

test("a resolver that hangs gets one lookup per name, and none for an address", () => {
  const asked: string[] = [];
  let nowMs = 0;
  const watcher = new NameWatcher(
    (host) => new Promise(() => asked.push(host)),
    () => nowMs,
  );
  for (; nowMs < 5000; nowMs += 1000)
    for (const host of ["n1", "::1"]) expect(watcher.targetOf(host)).toBe(host);
  expect(asked).toEqual(["n1"]);
});
