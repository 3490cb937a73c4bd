/** Wrong arguments, URLs and TLS settings, with the built package and real nodes. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { TestCertificates } from "../support/certificates.ts";
import { TestCluster } from "../support/cluster.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { Project, RUNTIMES } from "./runtimes.ts";

const trusted = new TestCertificates("n1").user("default");
const foreign = new TestCertificates().user("default");
const project = new Project();
project.addFile("suite.mjs", join(import.meta.dir, "client-input-suite.ts"));
const plain = sharedCluster({ nodes: 1, shards: 1 });
let encrypted: TestCluster;

beforeAll(async () => {
  const { ca, cert, key } = trusted.files("n1");
  const flags = ["--tls-ca", ca, "--tls-cert", cert, "--tls-key", key, "--require-tls"];
  encrypted = await TestCluster.prepare({ nodes: 1, shards: 1, flags });
  await encrypted.node("n1").start();
});
afterAll(async () => {
  await encrypted.close();
  trusted.remove();
  foreign.remove();
  project[Symbol.dispose]();
});

test.each(RUNTIMES)("the suite passes on %s", async (runtime) => {
  const env = {
    FLOTILLA_ADDR: plain().addresses().join(),
    ENCRYPTED: encrypted.addresses().join(),
    CERTIFICATES: JSON.stringify([trusted.texts("default"), foreign.texts("default")]),
    RUN: runtime,
  };
  const { code, output } = await project.run(runtime, "suite.mjs", { env, asTests: true });
  expect(code, output).toBe(0);
});
