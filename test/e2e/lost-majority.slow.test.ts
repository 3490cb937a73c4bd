/**
 * A majority of the cluster is lost for good, with its disks. `cli recover` continues from the node that is
 * left.
 */

import { expect, test } from "bun:test";
import { utf8 } from "../../src/lib/bytes.ts";
import { cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { askNode } from "../support/raw-connection.ts";

const SHARDS = 4;
const KEYS = 200;

test("one node of three is left: it continues with its data, lost nodes stay out, and new ones make it whole", async () => {
  await withCluster({ shards: SHARDS }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes as [
      (typeof cluster.nodes)[0],
      (typeof cluster.nodes)[0],
      (typeof cluster.nodes)[0],
    ];
    const before = await cluster.connect();
    for (let i = 0; i < KEYS; i++) await before.put(`key:${i}`, `value ${i}`);
    await cluster.untilCaughtUp(n1);
    const refused = await cli([n1.address], "recover", "--yes");
    expect(refused).toMatchObject({ code: 1, output: expect.stringContaining("nothing to recover") });

    await Promise.all([n2, n3].map((node) => node.kill("SIGKILL")));
    cluster.wipe("n3");
    const shown = await eventually(
      "n1 takes the others for dead",
      async () => {
        const ran = await cli([n1.address], "recover");
        return ran.errors.includes("have no majority without them") ? ran : undefined;
      },
      { intervalMs: 500 },
    );
    expect(shown).toMatchObject({ code: 1, output: "nothing was changed\n" });
    expect(shown.errors).toContain("without a terminal, add --yes");
    const beforeRecoveryMs = Date.now();
    const recovered = await cli([n1.address], "recover", "--yes");
    expect(recovered).toMatchObject({
      code: 0,
      output: expect.stringContaining(`${SHARDS + 1} groups without n2, n3`),
    });

    const client = await cluster.connect({ addresses: [n1.address] });
    for (let i = 0; i < KEYS; i++) expect(await client.getText(`key:${i}`)).toBe(`value ${i}`);
    await client.put("after", "recovery");
    // The lost nodes may have issued revisions that n1 never saw.
    const read = await askNode(n1.port, {
      kind: "getWithRevision",
      key: utf8("after"),
      consistency: "linearizable",
    });
    expect(read.kind === "value" && read.revision).toBeGreaterThan(1000 * beforeRecoveryMs);

    // n2 still has its disk, and a log that says that it may vote.
    await n2.start();
    await eventually("n2 learns that it was shut out, and stops", () =>
      n2.lines.includes("--- n2 ended: exit code 3"),
    );
    expect(n2.lines.some((line) => line.includes("n2 was removed from the cluster"))).toBe(true);

    const joiners = [cluster.joiner("n4"), cluster.joiner("n5")];
    await Promise.all(joiners.map((node) => node.start()));
    await eventually(
      "every shard has three replicas again",
      async () => {
        const { redundancy } = await client.status();
        return redundancy?.missing === 0 && redundancy.toleratedFailures === 1;
      },
      { intervalMs: 200 },
    );
    await n1.kill("SIGKILL");
    const others = await cluster.connect({ addresses: joiners.map(({ address }) => address) });
    for (let i = 0; i < KEYS; i++) expect(await others.getText(`key:${i}`)).toBe(`value ${i}`);
    expect(await others.getText("after")).toBe("recovery");
  });
});
