import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { readJson, writeJson } from "./checked-json.ts";
import { RUN_IDS_MAX, StartHistory } from "./start-history.ts";

const helloOf = ({ own }: StartHistory) => ({
  node: nodeId("n1"),
  incarnation: "aa",
  address: "a:1",
  starts: own,
});

/** `/copy` is a copy of `/original`, whose only start `/peer` has seen. */
function setUp(): (directory: string, superseded?: number) => StartHistory {
  const fs = new MemoryFileSystem();
  for (const directory of ["/original", "/copy", "/peer"]) fs.makeDirectory(directory);
  let runs = 0;
  const start = (directory: string, superseded?: number) =>
    new StartHistory({ fs, log: new MemoryLog() }, directory, `run${runs++}`, superseded);
  start("/peer").record(helloOf(start("/original")));
  writeJson(fs, "/copy", "starts.json", readJson(fs, "/original/starts.json"));
  return start;
}

test("a node is accepted after any number of starts that its peer has missed", () => {
  const start = setUp();
  for (let i = 0; i < 2 * RUN_IDS_MAX; i++) {
    expect(start("/peer").validate(helloOf(start("/original")))).toBeUndefined();
  }
});

test("an outdated copy is refused however often it is started", () => {
  const start = setUp();
  start("/peer").record(helloOf(start("/original")));
  for (let i = 0; i < 2 * RUN_IDS_MAX; i++) {
    const copy = start("/copy");
    expect(start("/peer").validate(helloOf(copy))?.message).toContain("outdated copy");
    copy.markRefused();
  }
});

test("a directory can move, after which its original is outdated", () => {
  const start = setUp();
  const [peer, moved] = [start("/peer"), helloOf(start("/copy"))];
  expect(peer.validate(moved)).toBeUndefined();
  peer.record(moved);
  expect(peer.validate(helloOf(start("/original")))?.message).toContain("outdated copy");
});

test("superseding a start readmits one directory, even if the flag stays set", () => {
  const start = setUp();
  const peer = start("/peer");
  peer.record(helloOf(start("/copy")));
  const refused = start("/original");
  expect(peer.validate(helloOf(refused))?.message).toContain("--supersede-start 2");
  refused.markRefused();
  for (let i = 0; i < 2; i++) {
    const original = helloOf(start("/original", 2));
    expect(peer.validate(original)).toBeUndefined();
    peer.record(original);
    expect(peer.validate(helloOf(start("/copy", 2)))).toBeDefined();
  }
});

test("a file of another format is refused and left unchanged", () => {
  const fs = new MemoryFileSystem();
  fs.makeDirectory("/data");
  const start = () => new StartHistory({ fs, log: new MemoryLog() }, "/data", "run");
  start();
  expect(readJson(fs, "/data/starts.json")).toMatchObject({ format: 1 });
  writeJson(fs, "/data", "starts.json", { format: 2 });
  expect(start).toThrow("its format is 2, expected 1");
  expect(readJson<object>(fs, "/data/starts.json")).toEqual({ format: 2 });
});
