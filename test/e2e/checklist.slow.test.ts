/**
 * Runs the commands of "From Redis to production" in `docs/deployment.md`, whose first step is in
 * `docs/security.md`. Only hosts and ports are replaced.
 */

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { onePerGroup } from "../../protocol/client/shard-rows.ts";
import { ROOT } from "../house/source-files.ts";
import { TestStore } from "../support/backups.ts";
import { documented } from "../support/deploy/image.ts";
import { eventually } from "../support/eventually.ts";
import { untilCurrent } from "../support/followed-backup.ts";
import { SOURCE_OPTIONS } from "../support/followed-redis.ts";
import { freePorts } from "../support/free-port.ts";
import { run, startPeer, usualPeer } from "../support/server/redis-peers.ts";
import { onTerminal, PASSWORD, type Running } from "../support/terminal-session.ts";

const CHECKLIST = /^## From Redis to production\n(.*?)^## /ms.exec(
  readFileSync(join(ROOT, "docs/deployment.md"), "utf8"),
)![1]!;
const blocks = (language: string): string[] =>
  Array.from(CHECKLIST.matchAll(new RegExp(`\`\`\`${language}\\n(.*?)\`\`\``, "gs")), ([, code]) => code!);

test.skipIf(usualPeer === undefined)(
  "the checklist moves an application from Redis, and replaces a node without a split or a lost write",
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const store = cleanup.use(new TestStore());
    const directory = store.location;
    const source = cleanup.use(await startPeer(usualPeer!, ...SOURCE_OPTIONS));
    await run(source.client, [
      ["SET", "visits", "1"],
      ["SELECT", "1"],
      ["SET", "page", "cached"],
    ]);
    const ports = freePorts(8);
    const lines = [documented("certs init", "security.md"), ...blocks("sh")]
      .flatMap((code) =>
        code
          .replaceAll(/ \\\n */g, " ")
          .trim()
          .split("\n"),
      )
      .map((line) =>
        line
          .replace("redis://redis.example:6379", source.url)
          .replace("--host 0.0.0.0", "--host 127.0.0.1")
          .replace("127.0.0.1:7001", "db1.example:7001")
          .replaceAll(/db(\d)\.example:7001/g, (_, node) => `127.0.0.1:${ports[node - 1]}`)
          .replaceAll(/db\S+\.example/g, "127.0.0.1")
          .replace(/do (.*); done/, "do ($1) || exit; done")
          .replace("--port 7001", `--port ${ports[3]}`),
      );

    let exports = "";
    const start = (line: string): Running => cleanup.use(onTerminal(exports + line, directory, "y"));
    const complete = async (running: Running): Promise<string> => {
      const { code, shown } = await running.ended;
      expect(code, shown).toBe(0);
      return shown;
    };
    const says = (running: Running, text: string): Promise<unknown> =>
      eventually(text, () => running.shown().includes(text));
    const startNode = (line: string, number: number): Running =>
      cleanup.use(
        onTerminal(line.replace("--http-port 8001", `--http-port ${ports[3 + number]}`), directory, ""),
      );
    let application: Redis | undefined;
    let visits = 1;
    const visit = async (): Promise<void> => expect(await application!.incr("visits")).toBe(++visits);
    const nodes: Running[] = [];

    for (const line of lines) {
      if (line.startsWith("export ")) exports += `${line}\n`;
      else if (line.includes("--peers")) {
        for (const n of [1, 2, 3]) nodes.push(startNode(line.replaceAll(/(--id |certs\/)n1/g, `$1n${n}`), n));
        for (const node of nodes) await says(node, "ready");
      } else if (line.includes("--replaces")) await says(startNode(line, 4), "ready");
      else if (line.includes("import") && line.includes("--follow")) {
        const follow = start(line);
        await says(follow, "caught up");
        await run(source.client, [
          ["SELECT", "0"],
          ["INCR", "visits"],
        ]);
        visits++;
        application = connectAsDocumented(directory, ports);
        cleanup.defer(() => application!.disconnect());
        await expect(application.incr("visits")).rejects.toThrow("READONLY");
        follow.type("\x03");
        expect(await complete(follow)).toContain("the copy is complete");
        await visit();
      } else if (line.includes("backup")) {
        start(line);
        await untilCurrent(store.child("archive"));
      } else {
        await complete(start(line));
        if (application !== undefined) await visit();
      }
    }

    await nodes[2]![Symbol.asyncDispose]();
    await complete(start("flotilla --json status > status.json"));
    const status = JSON.parse(readFileSync(join(directory, "status.json"), "utf8"));
    expect(status.nodes.map(({ id }: { id: string }) => id)).toEqual(["n1", "n2", "n4"]);
    expect(onePerGroup(status.shards)).toHaveLength(1);
    expect(status.splitting.autoSplit).toBe(false);
    for (const node of status.nodes) expect(node.status.settings["redis-outage"]).toBe("wait");
    await visit();
  },
);

function connectAsDocumented(directory: string, ports: readonly number[]): Redis {
  const code = blocks("js")[0]!.replace(/host: .*, port: 7001/, 'host: "127.0.0.1", port: ports[i - 1]');
  const program = new Function("Redis", "readFileSync", "password", "ports", `${code}; return redis;`);
  const redis = program(Redis, (path: string) => readFileSync(join(directory, path)), PASSWORD, ports);
  return redis.on("error", () => {});
}
