import { expect, test } from "bun:test";
import { partsOf } from "./parts.ts";

const FILES = [
  "src/raft/log/log.test.ts",
  "src/raft/election.test.ts",
  "src/raft/random.slow.test.ts",
  "protocol/frame.test.ts",
  "protocol/resp/reader.test.ts",
  "test/e2e/kill.slow.test.ts",
];

test("a slow file is a part of its own, and the quick files of a folder share one", () => {
  expect(Object.fromEntries(partsOf(FILES, {}).map(({ name, files }) => [name, files]))).toEqual({
    protocol: ["protocol/frame.test.ts", "protocol/resp/reader.test.ts"],
    "src/raft": ["src/raft/election.test.ts", "src/raft/log/log.test.ts"],
    "src/raft/random.slow.test.ts": ["src/raft/random.slow.test.ts"],
    "test/e2e/kill.slow.test.ts": ["test/e2e/kill.slow.test.ts"],
  });
});

test("new parts start first, and then the longest", () => {
  const usual = { protocol: 9, "src/raft": 10, "src/raft/random.slow.test.ts": 2, "a/deleted/file": 99 };
  expect(partsOf(FILES, usual).map(({ name }) => name)).toEqual([
    "test/e2e/kill.slow.test.ts",
    "src/raft",
    "protocol",
    "src/raft/random.slow.test.ts",
  ]);
});
