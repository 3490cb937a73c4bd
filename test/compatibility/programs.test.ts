/**
 * Programs that were written for released versions still run. `bun run types`
 * checks their types.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Project } from "../package/runtimes.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { runProgram } from "./run-program.ts";

const SUCCESS = { code: 0, errors: "" };
const project = new Project();
afterAll(() => project[Symbol.dispose]());

describe("programs for released versions", () => {
  const cluster = sharedCluster({ nodes: 1, shards: 4 });

  test("with the client library", async () => {
    expect(
      await runProgram(project.packageDirectory, "client.ts", [cluster().nodes[0]!.address, "program-"]),
    ).toEqual(SUCCESS);
  });

  test("with the protocol", async () => {
    expect(
      await runProgram(project.packageDirectory, "protocol.ts", [String(cluster().nodes[0]!.port)]),
    ).toEqual(SUCCESS);
  });

  test("with the embedded engine", async () => {
    const directory = mkdtempSync(join(tmpdir(), "flotilla-engine-"));
    try {
      expect(await runProgram(project.packageDirectory, "engine.ts", [directory])).toEqual(SUCCESS);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});
