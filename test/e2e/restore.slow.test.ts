/** Backups beside the live cluster, and nodes that return at other addresses. */
import { expect, test } from "bun:test";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCertificates } from "../support/certificates.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { backUp, copyOf, expectRefusal } from "../support/copies.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { initialLogin } from "../support/initial-password.ts";
import { tlsFlags } from "../support/tls-flags.ts";

/** Adds n3, and takes a cold backup in which `key` is "old". In the live cluster it is then "new". */
async function growAndBackUp(cluster: TestCluster): Promise<void> {
  await cluster.joiner("n3").start();
  await (await cluster.connect()).put("key", "old");
  await cluster.untilCaughtUp(cluster.node("n3"));
  await Promise.all(cluster.nodes.map((node) => node.kill("SIGTERM")));
  for (const node of cluster.nodes) backUp(node);
  await Promise.all(cluster.nodes.map((node) => node.start()));
  for (const { address } of cluster.nodes) {
    const client = await cluster.connect();
    await eventually(
      "all nodes are connected",
      async () => (await client.status({ scope: "node", address })).peers.every(({ connected }) => connected),
      { intervalMs: 100 },
    );
  }
  await (await cluster.connect()).put("key", "new");
}

test("an outdated copy is refused while its original is down, at any address", async () => {
  await withCluster({ nodes: 2, shards: 2 }, async (cluster) => {
    await growAndBackUp(cluster);
    const n3 = cluster.node("n3");
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await Promise.all(cluster.others(n3).map((node) => node.start()));
    await expectRefusal(copyOf(n3), "outdated copy", 74);
    await expectRefusal(copyOf(n3, n3.port), "outdated copy", 74);
    const moved = cluster.moved("n3");
    await moved.start();
    await cluster.untilCaughtUp(moved);
  });
});

test("a complete backup runs beside the live cluster with --peers", async () => {
  await withCluster({ nodes: 2, shards: 2 }, async (cluster) => {
    await growAndBackUp(cluster);
    const ports = freePorts(3);
    const peers = cluster.nodes.map(({ id }, at) => `${id}=127.0.0.1:${ports[at]}`).join();
    const copies = cluster.nodes.map((node, at) => copyOf(node, ports[at], "--peers", peers));
    try {
      await Promise.all(copies.map((copy) => copy.start()));
      const restored = await cluster.connect({ addresses: cluster.addresses(copies) });
      expect(await restored.getText("key")).toBe("old");
      await restored.put("key", "restored");
      await copies[0]!.kill();
      await copies[0]!.start();
      expect(await restored.getText("key")).toBe("restored");
      expect(await (await cluster.connect()).getText("key")).toBe("new");
      expect(cluster.nodes.flatMap(({ lines }) => lines).join()).not.toContain("refused a peer");
    } finally {
      await Promise.all(copies.map((copy) => copy.kill()));
    }
  });
});

test("a node returns at a new address while the connections of its frozen machine are still open", async () => {
  await withCluster({ shards: 2 }, async (cluster) => {
    const n3 = cluster.node("n3");
    await cluster.untilCaughtUp(n3);
    n3.pause();
    backUp(n3);
    const moved = copyOf(n3);
    cluster.nodes = [...cluster.nodes, moved];
    await moved.start();
    await eventually("n3 is ready", () => moved.lines.some((line) => line.startsWith("ready")));
  });
});

test("a secured cluster is restored on new ports with --join", async () => {
  const certificates = new TestCertificates("n1", "n2", "n3").user("admin");
  await withCluster({ shards: 2 }, async (cluster) => {
    await (await cluster.connect()).put("key", "value");
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await Promise.all(
      cluster.nodes.map(({ id }) =>
        cluster.withFlags(id, ...tlsFlags(certificates, id), "--require-tls", "--require-auth").start(),
      ),
    );
    const tls = certificates.texts();
    const founder = await cluster.connect({ tls, ...initialLogin(cluster.node("n1")) });
    await eventually(
      "admin exists",
      () => founder.setUser("admin", ["on", "allkeys", "+@all"]).then(() => true),
      { intervalMs: 100 },
    );
    await Promise.all(cluster.nodes.map((node) => node.kill("SIGTERM")));
    const { address } = cluster.moved("n1");
    for (const id of ["n2", "n3"]) cluster.moved(id, "--join", address);
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await eventually("all nodes are ready", () =>
      cluster.nodes.every(({ lines }) => lines.some((line) => line.startsWith("ready"))),
    );
    expect(await (await cluster.connect({ tls: certificates.texts("admin") })).getText("key")).toBe("value");
  }).finally(() => certificates.remove());
});

/** Expects the cluster to refuse a node, and restarts that node with the flag in the message. */
async function readmit(cluster: TestCluster, id: string): Promise<void> {
  const refused = cluster.withFlags(id);
  await expectRefusal(refused, "outdated copy", 74);
  const [flag] = /--supersede-start \d+/.exec(refused.lines.join())!;
  await cluster.withFlags(id, ...flag.split(" ")).start();
  await cluster.untilCaughtUp(cluster.node(id));
}

test("the original directory returns to a running cluster after a copy has acknowledged writes", async () => {
  await withCluster({ shards: 4 }, async (cluster) => {
    const n3 = cluster.node("n3");
    await n3.kill("SIGTERM");
    backUp(n3);
    const copy = copyOf(n3);
    cluster.nodes = [...cluster.others(n3), copy];
    await copy.start();
    const client = await cluster.connect();
    for (let i = 0; i < 20; i++) await client.put(`key${i}`, "value");
    await cluster.untilCaughtUp(copy);
    await copy.kill();
    cluster.nodes = [...cluster.others(copy), n3];

    await readmit(cluster, "n3");
    await cluster.node("n1").kill();
    await cluster.untilServing();
    for (let i = 0; i < 20; i++) expect(await client.getText(`key${i}`)).toBe("value");
  });
});

test("a node with a damaged history of starts returns to a running cluster", async () => {
  await withCluster({ nodes: 2, shards: 1 }, async (cluster) => {
    const n2 = cluster.node("n2");
    await n2.kill();
    const path = join(n2.dataDirectory, "starts.json");
    writeFileSync(path, "");
    await expect(n2.start()).rejects.toThrow("delete it");
    rmSync(path);
    await readmit(cluster, "n2");
  });
});
