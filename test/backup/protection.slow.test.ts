/** A restore keeps the protection and reports the settings of the original cluster. */
import { afterAll, expect, test } from "bun:test";
import { protectionsOf } from "../../src/backup/format/catalog.ts";
import { expectProtection } from "../../src/backup/restore/protection.ts";
import { restore } from "../../src/backup/restore/restore.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { TestCertificates } from "../support/certificates.ts";
import { cli, type Ran } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";
import { tlsFlags } from "../support/tls-flags.ts";

const ONE_NODE = { nodes: 1, shards: 2 } as const;
const ALL = ["on", "allkeys", "allchannels", "+@all"];
const certificates = new TestCertificates("n1").user("admin");
afterAll(() => certificates.remove());

/** Creates an administrator, restarts the node with TLS and required logins, and logs in. */
async function secure(cluster: TestCluster): Promise<Client> {
  await (await cluster.connect()).setUser("admin", ALL);
  await cluster.node("n1").kill();
  await cluster
    .withFlags("n1", ...tlsFlags(certificates, "n1"), "--no-allow-plain", "--require-auth")
    .start();
  return eventually("the node serves", async () => {
    const client = await cluster.connect({ tls: certificates.texts("admin") });
    await client.exists("any");
    return client;
  });
}

const refusal = (pattern: RegExp): Partial<Ran> => ({ code: 1, errors: expect.stringMatching(pattern) });

test("the backup of a cluster with TLS and required logins needs such a cluster, or --skip-users", async () => {
  using store = new TestStore();
  await withCluster(ONE_NODE, async (cluster) => {
    const client = await secure(cluster);
    await client.put("key", "value");
    await client.setUser("app", ["on", ">secret", "allkeys", "+get"]);
    await takeBackup(client, store);
  });

  await withCluster(ONE_NODE, async (cluster) => {
    const run = (...args: string[]) => cli(cluster.addresses(), "restore", store.location, "--yes", ...args);
    for (const args of [[], ["--prefix", "key"]])
      expect(await run(...args)).toMatchObject(refusal(/n1 with --require-auth.*TLS.*--skip-users/));
    const client = await cluster.connect();
    expect(await client.get("key")).toBeUndefined();
    expect(await run("--prefix", "key", "--skip-users")).toMatchObject({ code: 0 });
    await client.delete("key");
    expect(await run("--skip-users")).toMatchObject({ code: 0 });
    expect(await client.getText("key")).toBe("value");
  });

  await withCluster(ONE_NODE, async (cluster) => {
    await secure(cluster);
    const login = tlsFlags(certificates, "admin");
    expect(await cli(cluster.addresses(), ...login, "restore", store.location)).toMatchObject({ code: 0 });
    const tls = certificates.texts();
    const app = await cluster.connect({ tls, user: "app", password: "secret" });
    expect(await app.getText("key")).toBe("value");
    await expect(cluster.connect({ tls })).rejects.toMatchObject({ code: "UNAUTHENTICATED" });
  });
});

test("an open user default does not replace one with a password", async () => {
  using store = new TestStore();
  await withCluster(ONE_NODE, async (cluster) => {
    await (await cluster.connect()).setUser("default", [">secret"]);
    await takeBackup(await cluster.connect({ password: "secret" }), store);
  });
  await withCluster(ONE_NODE, async (cluster) => {
    const run = (...args: string[]) => cli(cluster.addresses(), "restore", store.location, "--yes", ...args);
    expect(await run("--prefix", "key")).toMatchObject(refusal(/required a login/));
    await (await cluster.connect()).setUser("default", ["-keys", "+@all"]);
    expect(await run()).toMatchObject(refusal(/changed its user default/));
  });
});

test("a node that admits other machines is refused, and so is one without the requirements of an older backup", () =>
  withCluster(ONE_NODE, async (cluster) => {
    using store = new TestStore();
    const client = await cluster.connect();
    const { catalog } = (await takeBackup(client, store)).manifest;
    const { protections: _, ...older } = catalog;
    await expect(
      expectProtection(client, { ...older, requirements: { auth: "required", tls: "lifted" } }),
    ).rejects.toThrow(/restore as that user. To restore without/);

    const status = await client.status();
    Object.assign(status.nodes[0]!.status!.access, { isExposed: true });
    const exposed = { status: async () => status } as Client;
    await expect(expectProtection(exposed, catalog)).rejects.toThrow("start n1 without --allow-anonymous");
    await expectProtection(exposed, { ...catalog, protections: [] });
    await expectProtection(exposed, catalog, status.clusterId);
  }));

test("--allow-anonymous counts, however the user default is limited", async () => {
  /** A node on the loopback address that reports that other machines can reach it. */
  const startExposed = async (allowAnonymous: boolean, rules: readonly string[]) => {
    const { node, port } = (await startMemoryNodes(1, { allowAnonymous }))[0]!;
    await using _stopping = { [Symbol.asyncDispose]: () => node.stop() };
    using store = new TestStore();
    using client = await connect(`127.0.0.1:${port}`);
    await client.setUser("default", rules);
    const status = await client.status();
    const own = status.nodes[0]!.status!;
    Object.assign(own.access, { isExposed: allowAnonymous || !own.access.isOpen });
    const catalog = {
      ...(await takeBackup(client, store)).manifest.catalog,
      protections: protectionsOf(own),
    };
    return { catalog, client: { status: async () => status } as Client };
  };
  const limited = ["-flushall"];
  const [closed, open] = [await startExposed(false, limited), await startExposed(true, limited)];
  const [fresh, withPassword] = [await startExposed(true, ["on"]), await startExposed(true, [">secret"])];
  for (const { catalog } of [closed, withPassword])
    for (const original of [undefined, "another cluster"])
      await expect(expectProtection(open.client, catalog, original)).rejects.toThrow(
        "without --allow-anonymous",
      );
  await expectProtection(closed.client, closed.catalog);
  await expectProtection(open.client, open.catalog);
  await expectProtection(fresh.client, open.catalog);
});

test("a restore names a user whose rules it does not restore", async () => {
  using store = new TestStore();
  const withUsers = (reader: string, run: (client: Client, addresses: string[]) => Promise<unknown>) =>
    withCluster(ONE_NODE, async (cluster) => {
      const client = await cluster.connect();
      await client.setUser("reader", ["on", ">secret", "allkeys", reader]);
      await client.setUser("writer", ["on", ">secret", "allkeys", "+set"]);
      await run(client, cluster.addresses());
    });
  await withUsers("+get", (client) => takeBackup(client, store));
  await withUsers("+@all", async (_, addresses) => {
    const { code, output } = await cli(addresses, "restore", store.location, "--yes", "--json");
    expect([code, JSON.parse(output).problems]).toEqual([
      1,
      [{ kind: "existing", reason: "the user reader has other rules than in the backup" }],
    ]);
  });
});

test("a restore names the settings that differ from the original's", async () => {
  using store = new TestStore();
  await withCluster({ ...ONE_NODE, flags: ["--preset", "cluster"] }, async (cluster) => {
    await takeBackup(await cluster.connect(), store);
  });
  await withCluster(ONE_NODE, async (cluster) => {
    const job = testJob();
    await restore(store, await cluster.connect(), job);
    expect(job.warnings).toEqual([
      expect.stringContaining("--report-standalone was false, and is true here"),
    ]);
  });
});
