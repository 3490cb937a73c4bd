import { expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { askNode, RawConnection, requestBytes } from "../support/raw-connection.ts";

const ROUNDS = 4;

test("a deposed leader of the system group does not answer keyspace requests from its old state", async () => {
  await withCluster({ shards: 2, proxies: "links" }, async (cluster) => {
    const staleAnswers: string[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const logs = await Promise.all(
        cluster.nodes.map((node) => askNode(node.port, { kind: "groupLog", shard: undefined, limit: 1 })),
      );
      const leader =
        cluster.nodes[logs.findIndex((log) => log.kind === "groupLog" && log.log.role === "leader")]!;
      const connection = await RawConnection.open(leader.port);
      await connection.handshake();
      const others = await cluster.connect({
        addresses: cluster.addresses(cluster.others(leader)),
        requestTimeoutMs: 10_000,
      });
      // When the paused leader continues, it still believes for up to an election timeout that it leads.
      leader.pause();
      cluster.isolate(leader, "stall");
      const name = `created${round}`;
      const { id } = await others.createKeyspace(name);
      // The creation is acknowledged before these requests are sent. The old leader reads them when it
      // continues.
      connection.send(
        requestBytes({ kind: "listKeyspaces", consistency: "linearizable", forwarded: false }, 1),
      );
      connection.send(requestBytes({ kind: "dropKeyspace", id, forwarded: false }, 2));
      leader.resume();
      const list = await connection.response();
      const drop = await connection.response();
      if (list.kind === "keyspaces" && !list.keyspaces.some((keyspace) => keyspace.name === name)) {
        staleAnswers.push(
          `round ${round}: ${leader.id} lists ${list.keyspaces.length} keyspaces without ${name}`,
        );
      }
      if (drop.kind === "error" && drop.error === "NO_KEYSPACE") {
        staleAnswers.push(`round ${round}: ${leader.id} says ${drop.message}`);
      }
      connection.close();
      cluster.rejoin(leader);
      await cluster.untilCaughtUp(leader);
    }
    expect(staleAnswers).toEqual([]);
  });
});
