/** What real nodes report about their zones and the network between them. */
import { expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { withMonitoredCluster } from "../support/monitored-cluster.ts";
import { RespClient } from "../support/server/resp-client.ts";

test.each(["eu-1a", ""])("INFO, HELLO and CONFIG report the zone %j as Valkey does", async (zone) => {
  await withCluster({ nodes: 1, flags: ["--label", zone && `zone=${zone}`] }, async ({ nodes }) => {
    using client = await RespClient.connect(nodes[0]!.port);
    expect(await client.call("INFO", "server")).toContain(`\r\navailability_zone:${zone}\r\n`);
    const hello = await client.call("HELLO", "3");
    expect(hello).toStartWith(zone === "" ? "%7" : "%8");
    expect(hello.endsWith(`availability_zone\r\n$${zone.length}\r\n${zone}`)).toBe(zone !== "");
    expect(await client.call("CONFIG", "SET", "availability-zone", "other")).toContain("immutable");
    expect(await client.call("CONFIG", "GET", "availability-zone")).toEndWith(`$${zone.length}\r\n${zone}`);
  });
});

test("the metrics have the round trip and the bytes of each peer", async () => {
  await withMonitoredCluster({}, async ({ nodes }, [n1, n2]) => {
    using client = await RespClient.connect(nodes[0]!.port);
    await client.call("SET", "key", "x".repeat(1_000_000));
    const total = (samples: Record<string, number>, name: string): number =>
      Object.entries(samples).reduce(
        (sum, [series, value]) => sum + (series.startsWith(name) ? value : 0),
        0,
      );
    await eventually("the metrics show the write", async () => {
      const [sender, receiver] = [await n1.samples(), await n2.samples()];
      expect(sender['peer_round_trip_seconds{peer="n2"}']).toBeGreaterThan(0);
      expect(total(sender, "peer_sent_bytes_total")).toBeGreaterThan(1_000_000);
      expect(total(receiver, "peer_received_bytes_total")).toBeGreaterThan(1_000_000);
      return true;
    });
  });
});
