import { expect, test } from "bun:test";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import type { Background } from "../../env/env.ts";
import { removeSpares, SpareFiles } from "./spare-files.ts";

/** Offers an old log file when no spare is wanted. */
function offerSurplus(fs: MemoryFileSystem, background: Background): SpareFiles {
  fs.open("/d/1.log", "create").close();
  const spares = new SpareFiles({ fs, background }, "/d", { fileBytes: 100, max: 0 });
  spares.offer("/d/1.log", 100);
  return spares;
}

test("a surplus file leaves the log at once, and is removed in the background", async () => {
  const fs = new MemoryFileSystem();
  const spares = offerSurplus(fs, inlineBackground(fs));
  expect(fs.list("/d")).toEqual([expect.stringMatching(/^spare-/)]);
  expect(spares.take()).toBeUndefined();
  await spares.close();
  expect(fs.list("/d")).toEqual([]);
});

test("a surplus file is removed even if the background thread fails", async () => {
  const fs = new MemoryFileSystem();
  const failing = inlineBackground(fs, () => Promise.reject(new Error("no thread")));
  await offerSurplus(fs, failing).close();
  expect(fs.list("/d")).toEqual([]);
});

test("a surplus file is removed at once when its space is needed", () => {
  const fs = new MemoryFileSystem();
  const stuck = inlineBackground(fs, () => new Promise(() => {}));
  offerSurplus(fs, stuck).drop();
  expect(fs.list("/d")).toEqual([]);
});

test("the next start removes a surplus file that was left behind", () => {
  const fs = new MemoryFileSystem();
  const stuck = inlineBackground(fs, () => new Promise(() => {}));
  offerSurplus(fs, stuck);
  removeSpares(fs, "/d");
  expect(fs.list("/d")).toEqual([]);
});
