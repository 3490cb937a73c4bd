/** Released clients and programs, against a cluster that holds JSON documents and Bloom filters. */
import { afterAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { restore } from "../../src/backup/restore/restore.ts";
import { connect } from "../../src/client/client.ts";
import type { Client } from "../../src/client/cluster-client.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import type { Transport } from "../../src/env/env.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { ROOT } from "../house/source-files.ts";
import { TestStore, takeBackup } from "../support/backups.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { DOCUMENT, LEVEL_5, startNode, stateOf } from "../support/module-keys.ts";
import { nextRandom } from "../support/seed.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { TcpProxy } from "../support/tcp-proxy.ts";
import { testJob } from "../support/test-job.ts";
import { RELEASES, releasedSources } from "./earlier-release.ts";

/** Earlier releases have no scans with types, watches, exports or backups. Later ones know both types. */
const RELEASED = await releasedSources(
  RELEASES.filter(({ featureLevel }) => featureLevel >= 3 && featureLevel < 6),
);

const nodes = await startMemoryNodes(2, { timings: { tickMs: 20 } });
const firewall = await TcpProxy.listen(nodes[0]!.port);
firewall.cut();

describe("a client that scans and watches through any node", () => {
  afterAll(async () => {
    await firewall.close();
    await Promise.all(nodes.map(({ node }) => node.stop()));
  });

  /** The client reaches no other node. So the follower must forward its requests. */
  async function connectOnlyTo(root: string, port: number): Promise<Client> {
    const library: { Client: typeof Client } = await import(join(root, "src/client/cluster-client.ts"));
    const transport: Pick<Transport, "connect"> = {
      connect: (host, to, handler) =>
        bunTransport().connect(host, to === port ? port : firewall.port, handler),
    };
    const options = { addresses: [`127.0.0.1:${port}`], requestTimeoutMs: 30_000 };
    return library.Client.open(options, { clock: systemClock(), random: nextRandom(), transport });
  }

  test.each([
    ...RELEASED.map(
      ({ version, root }) => [version, root, ["hash", "hash"], [undefined, undefined]] as const,
    ),
    ["this version", ROOT, ["json", "bloom"], ["json", "bloom"]] as const,
  ])("sees the types that it knows, with %s", async (version, root, scanned, watched) => {
    using writer = await connect({ addresses: [`127.0.0.1:${nodes[0]!.port}`], requestTimeoutMs: 30_000 });
    for (const { port } of nodes) {
      const prefix = `${version} ${port} `;
      await eventually("the cluster has level 6", () =>
        writer.command(["JSON.SET", `${prefix}a`, "$", "[1]"]),
      );
      await writer.command(["BF.ADD", `${prefix}b`, "first"]);
      await writer.command(["SADD", `${prefix}c`, "first"]);
      using client = await connectOnlyTo(root, port);
      const types = await Array.fromAsync(client.scan({ prefix, withTypes: true }), ({ type }) => type);
      expect(types).toEqual([...scanned, "set"]);

      using watcher = client.watch({ prefix, initial: true });
      const seen: unknown[] = [];
      for await (const { kind, key, type } of watcher) {
        if (kind !== "ready") seen.push([fromUtf8(key).slice(prefix.length), type]);
        else {
          await writer.command(["JSON.ARRAPPEND", `${prefix}a`, "$", 2]);
          await writer.command(["BF.ADD", `${prefix}b`, "second"]);
          await writer.command(["SADD", `${prefix}c`, "second"]);
        }
        if (seen.length === 6) break;
      }
      const keys = [
        ["a", watched[0]],
        ["b", watched[1]],
        ["c", "set"],
      ];
      expect(seen).toEqual([...keys, ...keys]);
    }
  });
});

describe.each(RELEASED)("the command line of $version", ({ root, version }) => {
  async function run(
    address: string,
    { location }: TestStore,
    ...args: string[]
  ): Promise<[number | null, string]> {
    const program = [process.execPath, join(root, "src/bin/cli.ts"), "--addr", address];
    const running = new CommandProcess([...program, ...args], location);
    await running.process.exited;
    return [await running.exitCode(), running.err];
  }

  async function nodeWithKeys() {
    const node = await startNode();
    await node.client.command(["JSON.SET", "document", "$", DOCUMENT]);
    await node.client.command(["BF.ADD", "filter", "a"]);
    // DUMP refuses this filter, so an export tries to read it in pages.
    await node.client.command(["BF.RESERVE", "large", 0.01, 100_000_000]);
    await node.client.put("string", "1");
    return node;
  }

  test("names each such key that its export leaves out, and fails", async () => {
    using directory = new TestStore();
    await using node = await nodeWithKeys();
    const [code, errors] = await run(node.address, directory, "export", "keys.jsonl");
    const skipped = Array.from(errors.matchAll(/^skipped key "(\w+)"/gm), ([, key]) => key);
    expect([code, skipped.sort()]).toEqual([1, ["document", "filter", "large"]]);
    expect(await Bun.file(join(directory.location, "keys.jsonl")).text()).toContain('"key":"string"');
  });

  test("saves such keys in a backup, which this version restores", async () => {
    using store = new TestStore();
    await using node = await nodeWithKeys();
    await node.client.delete("large");
    expect(await run(node.address, store, "backup", store.location)).toEqual([0, ""]);
    await using copy = await startNode();
    await restore(store, copy.client, testJob());
    expect(await stateOf(copy.client)).toEqual(await stateOf(node.client));

    await using old = await startNode({ program: LEVEL_5 });
    await expect(restore(store, old.client, testJob())).rejects.toThrow("need feature level 6");
    // Version 0.3.0 does not check the pages of a backup, so it sends the keys, and the leader must refuse
    // them.
    if (version !== "0.3.0") return;
    expect(await run(old.address, store, "restore", store.location)).toEqual([
      1,
      expect.stringContaining("need feature level 6"),
    ]);
  });

  // All releases check the format in the same way.
  if (version !== "0.5.0") return;
  test("refuses a backup of this version that has such keys", async () => {
    using store = new TestStore();
    await using node = await nodeWithKeys();
    await takeBackup(node.client, store);
    const result = await run(node.address, store, "restore", store.location, "--prefix", "doc", "--yes");
    expect(result).toEqual([1, expect.stringContaining("has format 3")]);
  });
});
