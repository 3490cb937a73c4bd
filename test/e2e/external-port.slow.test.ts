import { expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { RespClient } from "../support/server/resp-client.ts";

const QUESTIONS = [
  "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster",
  "SENTINEL MASTERS",
  "SENTINEL SENTINELS mymaster",
  "sentinel slaves mymaster",
  "CLUSTER SLOTS",
  "CLUSTER SHARDS",
  "CLUSTER NODES",
  "GET moved",
];

test("only clients of the external port are told the external addresses, also in a failover", async () => {
  await withCluster({ shards: "default" }, async (cluster) => {
    const ports = freePorts(3);
    const list = cluster.nodes.map(({ id, address }) => `${address}=${id}.example:1`).join();
    for (const [at, { id }] of cluster.nodes.entries()) {
      await cluster.node(id).kill();
      const flags = ["--external-port", `${ports[at]}`, "--external-addresses", list];
      if (at === 0) flags.push("--label", "leader-priority=1");
      await cluster.withFlags(id, ...flags, "--redirect", "moved").start();
    }
    for (const node of cluster.nodes) await cluster.untilCaughtUp(node);
    // Until the preferred node leads, the balancer may make the follower a leader.
    const leader = cluster.nodes[0]!;
    await eventually("the preferred node leads", async () => (await cluster.busiestLeader()) === leader);
    const follower = cluster.others(leader)[0]!;
    using inside = await RespClient.connect(follower.port);
    using outside = await RespClient.connect(ports[cluster.nodes.indexOf(follower)]!);
    const expectAddresses = (toInside: string, toOutside: string) => {
      expect(toInside).toContain("127.0.0.1");
      expect(toInside).not.toContain(".example");
      expect(toOutside).toContain(".example");
      expect(toOutside).not.toContain("127.0.0.1");
    };
    await eventually("all nodes are available", async () =>
      (await inside.call("SENTINEL", "CKQUORUM", "mymaster")).startsWith("+OK 3"),
    );
    for (const words of QUESTIONS.map((question) => question.split(" ")))
      expectAddresses(await inside.call(...words), await outside.call(...words));

    for (const client of [inside, outside]) await client.call("PSUBSCRIBE", "+*");
    await leader.kill();
    const eventsOf = async (client: RespClient) => {
      let events = "";
      while (!events.includes("+switch-master")) events += await client.next();
      expect(events).toContain("+sdown");
      return events;
    };
    expectAddresses(await eventsOf(inside), await eventsOf(outside));
  });
});
