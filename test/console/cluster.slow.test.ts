/** The Cluster and Nodes views in Chromium, while nodes fail. */
import { describe, expect, test } from "bun:test";
import { CHROMIUM, region, sharedBrowser, shows } from "../support/browser.ts";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";

const urlOf = ({ httpPort }: NodeProcess, fragment = ""): string =>
  `http://127.0.0.1:${httpPort}/${fragment}`;

describe.skipIf(CHROMIUM === null)("cluster", () => {
  const visit = sharedBrowser();

  test("a dead leader, a lost majority, and the death of the page's own node", () =>
    withCluster(
      { shards: "default", groups: 1, http: true, flags: ["--redirect", "moved"] },
      async (cluster) => {
        await (await cluster.connect()).put("kept", "value");
        const leader = await cluster.busiestLeader();
        const [own, other] = cluster.others(leader) as [NodeProcess, NodeProcess];
        await visit(urlOf(own), async (page) => {
          const health = region(page, "Health");
          await shows(health, "All keys are available, and stay so if any one node fails.");
          await shows(region(page, "Shards"), `${leader.id} leader, term`);

          await leader.kill();
          await shows(health, `All keys are available, but ${leader.id} is down.`);
          await shows(health, `flotilla replace ${leader.id} <new node>`);
          await shows(
            region(page, "Events"),
            new RegExp(`(${own.id}|${other.id}) became the leader of shards 0–63 in term`),
          );
          await shows(region(page, "Nodes"), `${leader.id} down`);
          expect(await page.title()).toBe("Degraded · Flotilla");

          await other.kill();
          await shows(health, `No key can be written: ${own.id} cannot reach`);
          await shows(health, "flotilla recover --dry-run");
          await page.goto(urlOf(own, "#keys?key=kept"));
          await shows(region(page, "Keys"), "Stale reads work without a majority");
          expect(
            (await cluster.status(own)).nodes.find(({ id }) => id === own.id)!.status!.requests.clientErrors,
          ).toBeGreaterThan(0);
          await page.getByLabel("Stale reads").check();
          expect(await page.getByRole("textbox", { name: "Value" }).inputValue()).toBe("value");

          await page.goto(urlOf(own, "#cluster"));
          await Promise.all([leader.start(), other.start()]);
          await shows(health, "stay so if any one node fails");
          own.pause();
          await shows(page.getByRole("alert"), "does not respond");
          own.resume();
          await page.getByRole("alert").waitFor({ state: "detached" });
          await own.kill();
          await shows(page.getByRole("alert"), "does not respond. Retrying.");
          await page.getByRole("alert").getByRole("link", { name: other.id }).click();
          await shows(health, `All keys are available, but ${own.id} is down.`);
        });
      },
    ));

  test("the summary does not claim that leaderless keyspaces need a majority", () =>
    withCluster({ nodes: 2, shards: 1, http: true }, async (cluster) => {
      const client = await cluster.connect();
      await client.createKeyspace("carts", { mode: "quorum", read: 1, write: 1 });
      await (await client.keyspace("carts")).put("ada", "apple");
      await visit(urlOf(cluster.node("n1")), async (page) => {
        await shows(region(page, "Health"), "All keys are available");
        await cluster.node("n2").kill();
        await shows(region(page, "Health"), "No key of a Raft keyspace can be written: n1 cannot reach n2.");
      });
      const url = urlOf(cluster.node("n1"), "v1/keys/ada?keyspace=carts");
      expect((await fetch(url, { method: "PUT", body: "pear" })).status).toBe(204);
    }));

  test("a refused host name is not mistaken for a missing permission", () =>
    withCluster({ nodes: 1, http: true }, (cluster) =>
      visit(urlOf(cluster.node("n1")), async (page) => {
        await page.route(/v1\//, async (route) => {
          const response = await fetch(route.request().url(), { headers: { host: "store.example" } });
          const contentType = response.headers.get("content-type")!;
          await route.fulfill({ status: response.status, contentType, body: await response.text() });
        });
        await shows(page.locator("main"), "add it to --http-hosts");
        expect(await page.locator("body").innerText()).not.toMatch(/\+info|Log in/);
      }),
    ));

  test("one node shows the engine, the Raft log and the slow commands of another", () =>
    withCluster({ shards: 4, http: true }, async (cluster) => {
      const redis = new Bun.RedisClient(`redis://${cluster.node("n2").address}`);
      await redis.send("CONFIG", ["SET", "slowlog-log-slower-than", "0"]);
      await redis.set("<b>slow</b>", "two words");
      redis.close();
      await visit(urlOf(cluster.node("n1"), "#node?id=n2"), async (page) => {
        await shows(region(page, "Slow commands"), 'SET <b>slow</b> "two words"');
        await shows(region(page, "Peers"), /n\d\s*[\d.]+ ms\s*[\d.]+ [KM]iB/);
        await shows(region(page, "LSM tree of the Raft keyspaces"), /Memtable [\d.]+ K?i?B Level/);
        await shows(region(page, "Disk"), /Reads in flight 0 .* Read latency .* Writes held back 0%/);
        await shows(region(page, "Main thread"), /Busy [\d.]+% .* Saturated [\d.]+% .* Backlog 0/);
        await page.getByLabel("Raft group").selectOption("system");
        await shows(region(page, "Raft log"), /Voters: n1, n2, n3\. .* applied/);
        await cluster.node("n2").kill();
        await shows(page.locator("main"), /n2 \(.*\) does not respond/);
      });
    }));

  test("the table of keyspaces shows redelivery", () =>
    withCluster({ nodes: 1, http: true }, async (cluster) => {
      await (await cluster.connect()).setRedelivery("1", false);
      await visit(urlOf(cluster.node("n1")), (page) =>
        shows(region(page, "Keyspaces"), /Redelivery default .* on 1 .* off /),
      );
    }));

  test("a chart of seven minutes has several time labels", () =>
    withCluster({ nodes: 1, http: true }, (cluster) =>
      visit(urlOf(cluster.node("n1")), async (page) => {
        await page.route(/v1\/history/, (route) =>
          route.fulfill({ json: { steps: [{ ageMs: 420_000 }, { ageMs: 0 }] } }),
        );
        await page.clock.setFixedTime(new Date("2026-01-01T12:08:30Z"));
        await page.addInitScript(`labels = new Set();
          CanvasRenderingContext2D.prototype.fillText = (text) => /:\\d\\d:00$/.test(text) && labels.add(text);`);
        await page.reload();
        await eventually("three minutes are labeled", () => page.evaluate<boolean>("labels.size >= 3"));
      }),
    ));

  test("the size of the document does not depend on the number of groups", () =>
    withCluster({ nodes: 1, shards: 1024, http: true }, (cluster) =>
      visit(urlOf(cluster.node("n1")), async (page) => {
        await page.getByLabel("Shard", { exact: true }).fill("1000");
        await shows(region(page, "Shards"), "Group of shard 1000: leader n1");
        expect(await page.locator("main *").count()).toBeLessThan(300);
      }),
    ));
});
