/**
 * Required authentication and TLS through restarts, joins and lifting. The tests share one cluster, and build
 * on each other.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Client, ClientOptions } from "../../src/client/client.ts";
import { TestCertificates } from "../support/certificates.ts";
import { cli, type Ran } from "../support/cli.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { initialLogin } from "../support/initial-password.ts";
import { tlsFlags } from "../support/tls-flags.ts";

const certificates = new TestCertificates("n1", "n2").user("admin");
const tls = certificates.texts();
let cluster: TestCluster;

const asAdmin = (): Promise<Client> => cluster.connect({ tls: certificates.texts("admin") });
const run = (...args: string[]): Promise<Ran> =>
  cli(cluster.addresses(), ...tlsFlags(certificates, "admin"), ...args);

/** The error that a client without a login gets from one node, or "served". */
async function probe(id: string, options: Partial<ClientOptions> = {}): Promise<string> {
  const { address } = cluster.node(id);
  try {
    await (await cluster.connect({ addresses: [address], ...options })).status({ scope: "node", address });
    return "served";
  } catch (error) {
    return (error as Error).message;
  }
}

async function expectProtected(id: string): Promise<void> {
  expect(await probe(id)).toContain("use TLS");
  expect(await probe(id, { tls })).toContain("authenticate first");
}

async function restart(id: string, ...flags: string[]): Promise<void> {
  await cluster.node(id).kill();
  await cluster.withFlags(id, ...flags).start();
}

beforeAll(async () => {
  const flags = [...tlsFlags(certificates, "n1"), "--require-tls", "--require-auth"];
  cluster = await TestCluster.prepare({ nodes: 1, shards: 1, flags });
  await cluster.node("n1").start();
  await eventually("n1 is ready", () => cluster.node("n1").lines.some((line) => line.startsWith("ready")));
  const founder = await cluster.connect({ tls, ...initialLogin(cluster.node("n1")) });
  await founder.setUser("admin", ["on", "allkeys", "+@all"]);
});

afterAll(async () => {
  await cluster.close();
  certificates.remove();
});

test("a node that restarts without flags stays protected", async () => {
  await restart("n1");
  await expectProtected("n1");
});

test("the last administrator cannot be deleted, disabled or demoted", async () => {
  const admin = await asAdmin();
  await expect(admin.deleteUser("admin")).rejects.toThrow("last administrator");
  await admin.setUser("app", ["on", ">pw", "+@all", "-@admin"]);
  await expect(admin.deleteUser("admin")).rejects.toThrow("last administrator");
  for (const rule of ["off", "reset", "-@dangerous"]) {
    await expect(admin.setUser("admin", [rule])).rejects.toThrow("last administrator");
  }
  await admin.setUser("second", ["on", "+@all"]);
  const results = await Promise.allSettled([admin.deleteUser("second"), admin.deleteUser("admin")]);
  expect(results.map(({ status }) => status)).toEqual(["fulfilled", "rejected"]);
});

test("a joining node needs a certificate, and inherits the requirements", async () => {
  await expect(cluster.joiner("plain").start()).rejects.toThrow("the cluster requires TLS");
  cluster.nodes = [cluster.node("n1")];
  const tokenFile = join(certificates.directory, "token");
  writeFileSync(tokenFile, await (await asAdmin()).createToken());
  await cluster.joiner("n2", "--join-token-file", tokenFile, ...tlsFlags(certificates, "n2")).start();
  await expectProtected("n2");
  expect((await run("status")).output).toContain("authentication: required by the cluster");
});

test("flags do not turn off what the cluster requires", async () => {
  await expect(restart("n2", "--forget-tls", "--no-require-tls")).rejects.toThrow("require tls off");
  await restart("n2", "--no-require-auth", "--no-require-tls");
  await expectProtected("n2");
  expect(cluster.node("n2").lines.join()).toContain("the cluster overrides --no-require-auth");
});

test("only an administrator lifts a requirement, and a node then drops it with a flag", async () => {
  const app = await cluster.connect({ tls, user: "app", password: "pw" });
  await expect(app.setRequirement("auth", false)).rejects.toMatchObject({ code: "DENIED" });
  expect(await run("require", "auth", "off")).toMatchObject({ code: 0 });
  const audit = cluster.nodes.map((node) => join(node.dataDirectory, "audit.log"));
  expect(
    audit
      .filter(existsSync)
      .map((path) => readFileSync(path, "utf8"))
      .join(),
  ).toContain('"event":"changeRequirement","user":"admin"');
  const admin = await asAdmin();
  const untilState = (state: string) =>
    eventually(
      `authentication is ${state}`,
      async () => {
        const { requirements } = await admin.status({ address: cluster.node("n2").address });
        return requirements?.auth === state;
      },
      { intervalMs: 200 },
    );
  await untilState("lifted");
  await expectProtected("n2");

  await restart("n2", "--no-require-auth");
  expect(await probe("n2", { tls })).toBe("served");
  await expectProtected("n1");
  await untilState("off");
  await expect(admin.setRequirement("auth", true)).rejects.toThrow("n2 must be running with --require-auth");

  await restart("n2", "--require-auth");
  await untilState("required");
});
