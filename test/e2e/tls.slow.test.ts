/** Real nodes with certificates. */
import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { BackgroundClient } from "../support/background-client.ts";
import { TestCertificates } from "../support/certificates.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { tlsFlags } from "../support/tls-flags.ts";

const certificates = new TestCertificates("n1", "n2", "n3", "n4");
afterAll(() => certificates.remove());

async function restartAll(cluster: TestCluster, ...more: string[]): Promise<void> {
  for (const { id } of cluster.nodes) {
    expect(await cluster.node(id).kill("SIGTERM")).toMatchObject({ code: 0 });
    const node = cluster.withFlags(id, ...tlsFlags(certificates, id), ...more);
    await node.start();
    await cluster.untilCaughtUp(node);
  }
}

test("a cluster changes from plain connections to mutual TLS without a failed request", async () => {
  await withCluster({ shards: 2 }, async (cluster) => {
    const plain = new BackgroundClient(await cluster.connect());
    await cluster.node("n1").kill("SIGTERM");
    await expect(cluster.withFlags("n1", ...tlsFlags(certificates, "n1")).start()).rejects.toThrow(
      "--allow-plain",
    );
    await cluster.withFlags("n1").start();
    await cluster.untilCaughtUp(cluster.node("n1"));
    await restartAll(cluster, "--allow-plain");
    await plain.stop();
    const tls = certificates.texts();
    const encrypted = new BackgroundClient(await cluster.connect({ tls }));
    cluster.useTls(tls);
    await restartAll(cluster);
    await encrypted.expectUndisturbed();
    await encrypted.stop();
    for (const { id, lines } of cluster.nodes) {
      const connected = lines.filter((line) => line.includes("connected to a peer"));
      expect({
        id,
        isEncrypted: connected.length > 0 && connected.every((line) => line.includes("isEncrypted=true")),
      }).toEqual({ id, isEncrypted: true });
    }
    const addresses = cluster.addresses();
    const refused = await cli(addresses, "--timeout", "1000", "status");
    expect(refused.errors).toContain("use TLS");
    const { ca } = certificates.files("n1");
    const status = await cli(addresses, "--tls-ca", ca, "--json", "status");
    expect(JSON.parse(status.output).nodes[0].status.tls).toMatchObject({ isRequired: true });
    await checkUsers(cluster);
  });
});

/** The cluster requires TLS. Commands for a key reach its leader through each of the nodes. */
async function checkUsers(cluster: TestCluster): Promise<void> {
  const tls = certificates.texts();
  const admin = await cluster.connect({ tls });
  await admin.put("other", "1");
  await admin.setUser("app", ["on", ">secret", "~app:*", "+@all", "-@dangerous"]);
  await admin.setUser("operator", ["on", ">secret2", "allkeys", "allchannels", "+@all"]);
  const login = { username: "app", password: "secret" };
  for (const { port } of cluster.nodes) {
    const { ca } = certificates.files("n1");
    const redisCli = (...command: string[]) =>
      Bun.spawnSync(["redis-cli", "--tls", "--cacert", ca, "--user", "app", "-p", `${port}`, ...command], {
        env: { ...process.env, REDISCLI_AUTH: "secret" },
      }).stdout.toString();
    expect(redisCli("SET", `app:${port}`, "v")).toBe("OK\n");
    expect(redisCli("GET", "other")).toContain("NOPERM");
    expect(redisCli("EVAL", `return redis.call("get", "app:${port}")`, "1", `app:${port}`)).toBe("v\n");
    expect(redisCli("EVAL", 'return redis.call("get", "other")', "1", `app:${port}`)).toContain("NOPERM");

    expect(redisCli("EVAL", 'return redis.call("publish", "other", "x")', "0")).toContain("NOPERM");

    const socket = { host: "127.0.0.1", port, tls: true, ca: tls.ca! } as const;
    const nodeRedis = await createClient({ ...login, socket }).connect();
    expect(await nodeRedis.get(`app:${port}`)).toBe("v");
    await expect(nodeRedis.append("other", "x")).rejects.toThrow("NOPERM");
    nodeRedis.destroy();

    const ioredis = new Redis({ host: "127.0.0.1", port, ...login, tls: { ca: tls.ca! } });
    expect(await ioredis.getrange(`app:${port}`, 0, 0)).toBe("v");
    await expect(ioredis.del("other")).rejects.toThrow("NOPERM");
    ioredis.disconnect();
  }
  const app = await cluster.connect({ tls, user: "app", password: "secret" });
  await app.put("app:1", "x");
  await expect(app.getText("other")).rejects.toMatchObject({ code: "DENIED" });
  await expect(app.createKeyspace("mine")).rejects.toMatchObject({ code: "DENIED" });
  await expect(cluster.connect({ tls, user: "app", password: "wrong" })).rejects.toMatchObject({
    code: "UNAUTHENTICATED",
  });

  const operator = await cluster.connect({ tls, user: "operator", password: "secret2" });
  const tokenFile = join(certificates.directory, "token");
  writeFileSync(tokenFile, await operator.createToken());
  await cluster.joiner("n4", "--join-token-file", tokenFile, ...tlsFlags(certificates, "n4")).start();
  await operator.setUser("default", ["off"]);
  // The other nodes learn of it with the next heartbeat.
  await eventually("no node takes clients without a password", () =>
    cluster.connect({ tls }).then(
      (client) => client.close(),
      (error: { readonly code?: string }) => error.code === "UNAUTHENTICATED",
    ),
  );
  expect(await operator.getText("other")).toBe("1");
}
