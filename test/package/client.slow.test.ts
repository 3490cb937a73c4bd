/** The client library of the built package, on Node and on Bun. */
import { afterAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { freePorts } from "../support/free-port.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { Project, RUNTIMES } from "./runtimes.ts";

const cluster = sharedCluster({ nodes: 3, shards: 4 });
const project = new Project();
afterAll(() => project[Symbol.dispose]());
project.addFile("suite.mjs", join(import.meta.dir, "client-suite.ts"));
project.addFile("released.mjs", join(import.meta.dir, "../compatibility/programs/client.ts"));
project.add(
  "refused.mjs",
  'import { connect } from "flotilla";\nawait connect({ addresses: ["127.0.0.1:1"] });',
);

describe.each(RUNTIMES)("on %s", (runtime) => {
  test("the suite passes", async () => {
    const closed = freePorts(2).map((port) => `127.0.0.1:${port}`);
    const env = { ADDRESSES: cluster().addresses().join(","), CLOSED_ADDRESSES: closed.join(",") };
    const { code, output } = await project.run(runtime, "suite.mjs", { env, asTests: true });
    expect(code === 0 ? "" : output).toBe("");
  });

  test("a program of release 6f59d9b works", async () => {
    const args = [cluster().addresses().join(","), `${runtime}-`];
    expect(await project.run(runtime, "released.mjs", { args })).toEqual({ code: 0, output: "" });
  });

  test("an error that is not caught shows the line of the program, and not the library", async () => {
    const { code, output } = await project.run(runtime, "refused.mjs");
    expect(code).not.toBe(0);
    expect(output).toContain("cannot connect to a cluster at 127.0.0.1:1: connection refused");
    expect(output).toContain("refused.mjs:2:");
    expect(output).not.toContain("client.js");
  });
});
