/** The files in deploy/monitoring, with a real Prometheus. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../house/source-files.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { HANGING_WAIT_MS } from "../support/hang-limit.ts";
import { type Monitor, withMonitoredCluster } from "../support/monitored-cluster.ts";

const FILES = join(ROOT, "deploy/monitoring");
const directory = mkdtempSync(join(tmpdir(), "flotilla-prometheus-"));
afterAll(() => rmSync(directory, { recursive: true }));

interface Series {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [time: number, value: string];
}

const read = (name: string): string => readFileSync(join(FILES, name), "utf8");

function expectPromtool(args: readonly string[], input = "\n"): void {
  const { exitCode, stdout, stderr } = Bun.spawnSync(["promtool", ...args], {
    cwd: FILES,
    stdin: Buffer.from(input),
  });
  expect(exitCode, `${stdout}${stderr}`).toBe(0);
}

/** Runs the shipped configuration with other targets, and with seconds in place of the alerts' minutes. */
function startPrometheus(port: number, monitors: readonly Monitor[]): Bun.Subprocess {
  const targets = JSON.stringify(monitors.map((monitor) => `127.0.0.1:${monitor.port}`));
  writeFileSync(
    join(directory, "prometheus.yml"),
    read("prometheus.yml")
      .replaceAll("15s", "1s")
      .replace(/(?<=targets: ).*/, targets),
  );
  writeFileSync(join(directory, "alerts.yml"), read("alerts.yml").replace(/(?<=for: \d+)m/g, "s"));
  return Bun.spawn(
    [
      "prometheus",
      "--config.file=prometheus.yml",
      "--storage.tsdb.path=data",
      `--web.listen-address=127.0.0.1:${port}`,
      "--log.level=error",
    ],
    { cwd: directory, stderr: "inherit", timeout: HANGING_WAIT_MS },
  );
}

async function query(port: number, expression: string): Promise<readonly Series[]> {
  const response = await fetch(
    `http://127.0.0.1:${port}/api/v1/query?query=${encodeURIComponent(expression)}`,
  );
  if (!response.ok) throw new Error(await response.text());
  return ((await response.json()) as { data: { result: Series[] } }).data.result;
}

function dashboardQueries(): readonly string[] {
  const { panels } = JSON.parse(read("dashboard.json")) as { panels: { targets?: { expr: string }[] }[] };
  return panels
    .flatMap(({ targets = [] }) => targets)
    .map(({ expr }) =>
      expr.replaceAll("$job", "flotilla").replaceAll("$instance", ".*").replaceAll("$__rate_interval", "1m"),
    );
}

describe.skipIf(Bun.which("prometheus") === null || Bun.which("promtool") === null)("Prometheus", () => {
  test("the configuration is valid, and every alert passes its unit test", () => {
    expectPromtool(["check", "config", "--lint-fatal", "prometheus.yml"]);
    expectPromtool(["test", "rules", "alerts.test.yml"]);
    expect(new Set(read("alerts.test.yml").match(/(?<=alertname: )\w+/g))).toEqual(
      new Set(read("alerts.yml").match(/(?<=alert: )\w+/g)),
    );
  });

  test("every query of the dashboard returns data, and killed nodes fire their alerts", async () => {
    await withMonitoredCluster({ shards: 4 }, async (cluster, monitors) => {
      const port = freePorts(1)[0]!;
      await using _prometheus = startPrometheus(port, monitors);
      await (await cluster.connect()).createKeyspace("carts", { mode: "quorum" });
      // The age of the last scrub has no value before the first one.
      expect((await cli([cluster.node("n1").address], "verify")).code).toBe(0);
      const redis = new Bun.RedisClient(`redis://${cluster.node("n1").address}`);
      expect(dashboardQueries().length).toBeGreaterThan(25);
      for (const expression of dashboardQueries()) {
        await eventually(
          `data for ${expression}`,
          async () => {
            await redis.set("key", "value");
            await redis.get("key");
            // Only a long pipeline has to wait for the node.
            if (expression.includes("work_wait"))
              await Promise.all(Array.from({ length: 20_000 }, () => redis.ping()));
            return (await query(port, expression)).some(({ value }) => Number.isFinite(Number(value[1])));
          },
          { intervalMs: 200 },
        );
      }
      redis.close();
      for (const monitor of monitors) expectPromtool(["check", "metrics"], await monitor.scrape());

      const firing = (name: string) =>
        query(port, `ALERTS{alertstate="firing", alertname=~"Flotilla(${name})"}`);
      const fired = (name: string) =>
        eventually(`${name} fires`, async () => (await firing(name))[0]?.metric, { intervalMs: 200 });
      expect(await firing("NodeDown|MajorityLost|UnderReplicated|NodeNotReady")).toEqual([]);
      await cluster.node("n3").kill();
      expect(await fired("NodeDown")).toMatchObject({ peer: "n3" });
      expect(await fired("ScrapeFailed")).toMatchObject({ instance: `127.0.0.1:${monitors[2].port}` });
      await eventually(
        "all groups are under-replicated",
        async () => (await query(port, "sum(flotilla_raft_groups_under_replicated) == 5")).length > 0,
        { intervalMs: 200 },
      );
      const publisher = new Bun.RedisClient(`redis://${cluster.node("n1").address}`);
      await eventually(
        "n3 misses messages",
        async () => {
          await publisher.publish("news", "text");
          return (await query(port, 'flotilla_missed_messages_total{peer="n3"} > 0')).length > 0;
        },
        { intervalMs: 200 },
      );
      publisher.close();
      expect(await firing("MajorityLost|MessagesMissed")).toEqual([]);
      await cluster.node("n2").kill();
      expect(await fired("MajorityLost")).toMatchObject({ severity: "critical" });
    });
  });
});
