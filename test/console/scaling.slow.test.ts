/** What the console and `doctor` say about a load that does not scale, and to which users. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CHROMIUM, region, sharedBrowser, shows } from "../support/browser.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const SECRET = "5eed".repeat(16);
const MARKUP = "<b>\x1b[2J\u202e:";
const SHOWN = '"<b>\\x1b[2J\\u202e:"';
/** Uses four families of keys, each commoner than the next. It declares only the first. */
const SCRIPT = `
  for at = 1, 4 do redis.call('SET', KEYS[at], 1) end
  for prefix, count in pairs({ ['mine:'] = 3, ['theirs:'] = 2, ['last:'] = 1 }) do
    for at = 1, count do redis.call('GET', prefix .. ARGV[1] .. at) end
  end`;

const directory = mkdtempSync(join(tmpdir(), "flotilla-test-"));
const secretFile = join(directory, "secret");
writeFileSync(secretFile, SECRET);
const cluster = sharedCluster({
  nodes: 4,
  shards: 2,
  http: true,
  flags: ["--cluster-secret-file", secretFile],
});
afterAll(() => rmSync(directory, { recursive: true }));
const url = (node: string, path = ""): string => `http://127.0.0.1:${cluster().node(node).httpPort}/${path}`;

/** Runs 40 clients of n2 at once. */
async function onEachClient(run: (redis: RespClient, client: number) => Promise<unknown>): Promise<void> {
  const running = Array.from({ length: 40 }, async (_, client) => {
    using redis = await RespClient.connect(cluster().node("n2").port);
    await run(redis, client);
  });
  await Promise.all(running);
}

/** Runs scripts across groups until `doctor` mentions them. A step that crosses no group does not count. */
async function runScripts(): Promise<void> {
  let round = 0;
  await eventually("doctor names the prefixes", async () => {
    await onEachClient(async (redis, client) => {
      for (let count = 0; count < 5; count++) {
        const id = `${client}x${round++}x`;
        await redis.call("EVAL", SCRIPT, "4", ...[1, 2, 3, 4].map((at) => MARKUP + id + at), id);
      }
    });
    const { output } = await cli([cluster().node("n1").address], "doctor");
    return output.includes("most often begin with");
  });
}

test("a user sees the three commonest prefixes among those that the user may list and read", async () => {
  const users = {
    admin: ["~* &* +@all", [SHOWN, '"mine:"', '"theirs:"']],
    tenant: ["~mine:* ~last:* ~theirs:1* +info +scan", ['"mine:"', '"last:"']],
    writer: ["%W~* +info +scan", []],
    reader: ["~* +info +get", []],
  } as const;
  using redis = await RespClient.connect(cluster().node("n1").port);
  for (const [user, [rules]] of Object.entries(users)) {
    const command = ["ACL", "SETUSER", user, "on", `>${SECRET}`, ...rules.split(" ")];
    expect(await redis.call(...command)).toBe("+OK");
  }
  await runScripts();
  const { shards } = await cluster().status();
  const coordinator = cluster().node(shards[0]!.leader!);
  for (const { id, address } of [coordinator, cluster().nodes.find((node) => node !== coordinator)!]) {
    for (const [user, [, expected]] of Object.entries(users)) {
      const run = async (...args: string[]) =>
        (await cli([address], "--user", user, "--password-file", secretFile, ...args)).output;
      const headers = { authorization: `Basic ${btoa(`${user}:${SECRET}`)}` };
      const get = async (path: string) => (await fetch(url(id, path), { headers })).text();
      const report = await run("doctor");
      expect(report).toContain("hash tag");
      expect<readonly string[]>(report.match(/"[^"]*"/g) ?? []).toEqual(expected);
      for (const text of [await run("status", "--json"), await get("v1/overview"), await get("v1/status")])
        expect(text.includes("theirs:")).toBe(user === "admin");
      expect(await get("metrics")).not.toContain("mine:");
    }
  }
});

describe.skipIf(CHROMIUM === null)("console", () => {
  const visit = sharedBrowser();

  test("most clients on one node are shown without a click, and prefixes stay text", async () => {
    await visit(url("n1"), async (page) => {
      const health = region(page, "Health");
      await shows(health, "All keys are available");
      const reads = Array.from({ length: 1000 }, () => ["GET", "a"]);
      await eventually("the console names the node", async () => {
        await onEachClient((redis) => redis.pipeline(reads));
        return /n2: most clients are on this node.*come from one address/s.test(await health.innerText());
      });
      await health.getByText(/^\d+ notes?$/).click();
      await eventually("the console names the prefixes", async () => {
        await runScripts();
        return (await health.innerText()).includes(`begin with ${SHOWN} (40%), "mine:" (30%)`);
      });
    });
  });
});
