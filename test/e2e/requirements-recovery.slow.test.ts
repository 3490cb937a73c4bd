/** Recorded requirements through the loss of nodes. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { TestCertificates } from "../support/certificates.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { tlsFlags } from "../support/tls-flags.ts";

test("recorded requirements survive replace and recover", async () => {
  const certificates = new TestCertificates("n1", "n2", "n3", "n4", "n5").user("admin");
  const tls = certificates.texts();
  await withCluster({ shards: 2 }, async (cluster) => {
    const asAdmin = (id: string) =>
      cluster.connect({ addresses: [cluster.node(id).address], tls: certificates.texts("admin") });
    const run = (id: string, ...args: string[]) =>
      eventually(
        `${args[0]} succeeds`,
        async () => {
          const ran = await cli([cluster.node(id).address], ...tlsFlags(certificates, "admin"), ...args);
          expect(ran).toMatchObject({ code: 0 });
          return true;
        },
        { intervalMs: 500 },
      );
    const add = async (id: string, seed: string) => {
      const file = join(certificates.directory, "token");
      writeFileSync(file, await (await asAdmin(seed)).createToken());
      await cluster.joiner(id, "--join-token-file", file, ...tlsFlags(certificates, id)).start();
    };
    const untilRecorded = (id: string) =>
      eventually(
        `${id} knows the requirements`,
        async () => {
          const { requirements } = await (await asAdmin(id)).status({ address: cluster.node(id).address });
          return requirements?.auth === "required" && requirements.tls === "required";
        },
        { intervalMs: 200 },
      );
    const expectFlagsOverridden = async (id: string) => {
      await cluster.node(id).kill();
      await cluster.withFlags(id, "--no-require-auth", "--no-require-tls").start();
      await untilRecorded(id);
      const addresses = [cluster.node(id).address];
      await expect(cluster.connect({ addresses })).rejects.toThrow("use TLS");
      const read = cluster.connect({ addresses, tls }).then((client) => client.get("key"));
      await expect(read).rejects.toThrow("authenticate first");
    };

    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await Promise.all(
      cluster.nodes.map(({ id }) =>
        cluster.withFlags(id, ...tlsFlags(certificates, id), "--require-tls", "--require-auth").start(),
      ),
    );
    const initial = join(cluster.node("n1").dataDirectory, "initial-password");
    await run("n1", "--password-file", initial, "user", "set", "admin", "on", "allkeys", "+@all");
    await untilRecorded("n1");
    cluster.useTls(certificates.texts("admin"));

    await cluster.node("n3").kill();
    await add("n4", "n1");
    await run("n1", "replace", "n3", "n4", "--yes");
    // A learner may apply entries before it has stored them, so only a voter is sure to keep its replica.
    await eventually(
      "n4 votes in every group",
      async () => {
        const { address } = cluster.node("n4");
        const { shards } = await (await asAdmin("n4")).status({ scope: "node", address });
        expect(shards.map(({ voters }) => voters.join())).toEqual(Array(3).fill("n1,n2,n4"));
        return true;
      },
      { intervalMs: 200 },
    );
    await expectFlagsOverridden("n4");

    await Promise.all(["n1", "n2"].map((id) => cluster.node(id).kill()));
    await run("n4", "recover", "--yes");
    await expectFlagsOverridden("n4");
    await add("n5", "n4");
    await expectFlagsOverridden("n5");
  }).finally(() => certificates.remove());
});
