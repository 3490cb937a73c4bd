/**
 * Programs that were written for released versions still find what they import, and run. `bun run types`
 * checks their types.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import packageJson from "../../package.json";
import { Project } from "../package/runtimes.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import released from "./released/exports-6f59d9b.json";
import { runProgram } from "./run-program.ts";

const SUCCESS = { code: 0, errors: "" };
const project = new Project();
afterAll(() => project[Symbol.dispose]());

test.each(Object.entries(released))("the entry point %s still exports every name", async (entry, names) => {
  const targets = packageJson.exports[entry as keyof typeof released];
  const file = "bun" in targets ? targets.bun : targets.default;
  const found = Object.keys(await import(join(project.packageDirectory, file)));
  expect(names.length).toBeGreaterThan(0);
  expect(names.filter((name) => !found.includes(name))).toEqual([]);
});

describe("programs for released versions", () => {
  const cluster = sharedCluster({ nodes: 1, shards: 4 });

  test("with the client library", async () => {
    expect(
      await runProgram(project.packageDirectory, "client.ts", [cluster().nodes[0]!.address, "program-"]),
    ).toEqual(SUCCESS);
  });

  test("with the additions of 0.3.0 to the client library", async () => {
    const args = [cluster().nodes[0]!.address, "program-"];
    expect(await runProgram(project.packageDirectory, "client-0.3.0.ts", args)).toEqual(SUCCESS);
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
