/**
 * The compiler compares the answers of a cluster with the shapes in `docs/reference/json-output.md`.
 */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { COMMANDS } from "../../src/cli/commands.ts";
import { ROOT } from "../house/source-files.ts";
import { CLI, cli } from "../support/cli.ts";
import { withCluster } from "../support/cluster.ts";
import { CommandProcess } from "../support/command-process.ts";
import { eventually } from "../support/eventually.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const page = readFileSync(join(ROOT, "docs/reference/json-output.md"), "utf8");
const types = /^```ts\n(.*?)^```$/ms.exec(page)![1]!;
const cluster = sharedCluster({ nodes: 1, shards: 2 });

/** Each shape, with commands that have such an answer. */
const COMMANDS_OF: Readonly<Record<string, readonly string[]>> = {
  put: ["put k v"],
  redis: ["sadd kind m", "hgetall none", "info keyspace", "multi", "strlen k", "exec"],
  get: ["get k", "get none", "get kind"],
  delete: ["delete none", "delete none none --yes", "delete --prefix none", "delete --prefix k"],
  exists: ["exists k"],
  scan: ["scan k", "scan k --keys-only"],
  incr: ["incr n"],
  cas: ["cas k v w"],
  mput: ["mput a 1 b 2"],
  ttl: ["ttl k", "ttl none"],
  expire: ["expire k 1h"],
  persist: ["persist k"],
  "keyspace create": ["keyspace create one", "keyspace create two --mode quorum --conflicts siblings"],
  "keyspace change": ["keyspace change two --read one", "keyspace change one --max-size 1gb --redeliver"],
  "keyspace list": ["keyspace list"],
  "keyspace show": ["keyspace show one --count", "keyspace show two", "keyspace show none"],
  "keyspace drop": ["keyspace drop one --yes"],
  status: ["status"],
  info: ["info"],
  doctor: ["doctor"],
  version: ["version"],
  ping: ["ping"],
  topology: ["topology"],
  members: ["members"],
  log: ["log 0"],
  ring: ["ring"],
  "ring key": ["ring key k"],
  explain: ["explain k"],
  rebalance: ["rebalance --dry-run"],
  "split --dry-run": ["split --dry-run"],
  split: ["split --yes", "split --at 999"],
  replicas: ["replicas", "replicas 3"],
  "auto-split": ["auto-split", "auto-split off"],
  "transfer-leader": ["transfer-leader n1"],
  "user set": ["user set app off"],
  "user list": ["user list"],
  "user delete": ["user delete app"],
  token: ["token create"],
  require: ["require auth off"],
  verify: ["verify"],
  "clear-failure": ["clear-failure n1"],
  repair: ["repair"],
  recover: ["recover --dry-run"],
};
/** These run only in a shell. The second word is a path. */
const LONG_COMMANDS = [
  "backup saved",
  "restore saved --prefix k --dry-run",
  "export all.jsonl",
  "import all.jsonl --replace --dry-run",
];
/** These need more nodes or an empty cluster, and have one short answer each. */
const WITH_MORE_NODES = ["drain", "remove", "replace", "member", "rebuild", "restore"];

let directory: string;
beforeAll(() => {
  // Inside of the repository, the compiler finds `flotilla/protocol`.
  directory = mkdtempSync(join(tmpdir(), "flotilla-json-"));
});
afterAll(() => rmSync(directory, { recursive: true }));

test("every command is on the page", () => {
  const documented = [
    ...Object.keys(COMMANDS_OF),
    ...LONG_COMMANDS,
    "compare",
    "watch",
    ...WITH_MORE_NODES,
  ].map((name) => name.split(" ")[0]!);
  expect(COMMANDS.map(({ name }) => name).filter((name) => !documented.includes(name))).toEqual([]);
  const missing = WITH_MORE_NODES.filter((name) => !types.includes(`\n  ${name}:`));
  expect(missing).toEqual([]);
});

test("the answers have the documented shapes", async () => {
  const lines = Object.values(COMMANDS_OF).flat();
  const repl = Bun.spawn(
    [process.execPath, join(ROOT, "src/bin/repl.ts"), "--json", "--addr", cluster().addresses().join()],
    { stdin: Buffer.from(lines.join("\n")), stdout: "pipe", stderr: "inherit" },
  );
  const answers = (await repl.stdout.text()).trim().split("\n");
  expect(answers).toHaveLength(lines.length);
  const checks = Object.entries(COMMANDS_OF).flatMap(([shape, commands]) =>
    commands.map((command) => {
      const answer = answers[lines.indexOf(command)]!;
      return `check<Answers[${JSON.stringify(shape)}]>(${answer}); // ${command}`;
    }),
  );
  for (const command of LONG_COMMANDS) {
    const [name, path, ...flags] = command.split(" ");
    const { output } = await cli(cluster().addresses(), "--json", name!, join(directory, path!), ...flags);
    checks.push(`check<Answers["${name}"]>(${output});`);
  }
  const siblings = await cli(cluster().addresses(), "--json", "--keyspace", "two", "get", "k", "--siblings");
  checks.push(`check<Answers["get --siblings"]>(${siblings.output});`);
  const detached = await cli(cluster().addresses(), "--json", "import", "redis://127.0.0.1:1", "--detach");
  checks.push(`check<Answers["import --follow"]>(${detached.output});`);
  // A node stands in for Redis, and differs from a new cluster in all its keys.
  await withCluster({ nodes: 1 }, async (other) => {
    const { output } = await cli(
      other.addresses(),
      "--json",
      "compare",
      `redis://${cluster().addresses()[0]}`,
    );
    expect(output).toContain("onlyInRedis");
    for (const line of output.trim().split("\n")) checks.push(`check<Answers["compare"]>(${line});`);
  });
  const watch = new CommandProcess(
    [process.execPath, CLI, "--addr", cluster().addresses().join(), "--json", "watch", "--initial"],
    directory,
  );
  await eventually("watch has listed the keys", () => /"ready".*\n/.test(watch.out)).finally(() =>
    watch.kill(),
  );
  for (const event of watch.out.trim().split("\n")) checks.push(`check<Answers["watch"]>(${event});`);
  // Ids are branded strings and numbers, which no literal is.
  const program = `${types}
type Plain<T> = T extends string ? string : T extends number ? number : T extends object ? { [K in keyof T]: Plain<T[K]> } : T;
declare function check<T>(answer: Plain<T>): void;
${checks.join("\n")}`;
  writeFileSync(join(directory, "answers.ts"), program);
  const settings = {
    extends: join(ROOT, "tsconfig.json"),
    compilerOptions: { typeRoots: [join(ROOT, "node_modules")], noUnusedLocals: false },
    include: [],
    files: ["answers.ts"],
  };
  writeFileSync(join(directory, "tsconfig.json"), JSON.stringify(settings));
  const { stdout } = Bun.spawnSync([join(ROOT, "node_modules/.bin/tsc"), "-p", directory]);
  expect(stdout.toString()).toBe("");
});
