import { expect, spyOn, test } from "bun:test";
import * as nodeFs from "node:fs";
import { systemUsage } from "./system-usage.ts";

test.each([
  ["fragments, as on Docker Desktop's shared folders", { bsize: 1024 * 1024, frsize: 4096 }],
  ["blocks if the system reports no fragment size", { bsize: 4096, frsize: 0 }],
])("disk space is counted in %s", (_name, sizes) => {
  const stats = { ...nodeFs.statfsSync("."), ...sizes, bavail: 10, blocks: 100 };
  using _statfs = spyOn(nodeFs, "statfsSync").mockReturnValue(stats);
  expect(systemUsage.diskSpace(".")).toEqual({ freeBytes: 40_960, totalBytes: 409_600 });
});
