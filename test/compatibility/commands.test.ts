/**
 * The command lines of released versions are still accepted: every command, flag and option of their help
 * texts.
 */
import { expect, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import packageJson from "../../package.json";
import { parseLine } from "../../src/cli/command-parser.ts";
import { splitLine } from "../../src/cli/quoting.ts";
import { bunFileSystem } from "../../src/env/bun-fs.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { parseOptions } from "../../src/load/options.ts";
import { runEngineCommand } from "../../src/node/command-line/engine-command.ts";
import { parseNodeConfig } from "../../src/node/command-line/node-arguments.ts";
import { open } from "../../src/storage/open.ts";
import { ROOT } from "../house/source-files.ts";

const TIMINGS =
  "--tick-ms 50 --heartbeat-ms 100 --election-timeout-ms 500 --idle-ms 2000 --lost-after-ms 300000 " +
  "--request-timeout-ms 5000 --lease-drift-percent 1";

const NODE = [
  `--id n1 --port 7001 --host 127.0.0.1 --data d --peers n1=127.0.0.1:7001,n2=127.0.0.1:7002 --advertise a:7001 --label host=a,zone=x --label weight=2 --shards 16 --redirect moved --replicas 2 --virtual-nodes 100 --move-mib-per-second 32 --log-level debug --stop-with-stdin ${TIMINGS}`,
  "--id n4 --port 7004 --join 127.0.0.1:7001,127.0.0.1:7002 --redirect forward",
];

const CLI = `
get user:1
get user:1 --stale
get user:1 --lease
put user:1 Ada
set "a key" "line\\nbreak" --if-present
put lock me --if-absent --ttl 10s
put photo -
delete user:1
del user:1
exists user:1 --stale
exists user:1 --lease
scan
scan user: --keys-only --snapshot
scan --from a --to b --limit 10 --stale
scan --lease
incr visits
incr visits -1
cas state idle busy
cas state --if-absent idle
cas state busy --delete
mput a 1 b 2
mset {cart}:1 apple {cart}:2 pear --atomic
ping
ping 127.0.0.1:7002
info
info 127.0.0.1:7002
status
status --watch
status --watch 5
topology
ttl session:1
expire session:1 30m
persist session:1
keyspace create orders --mode raft
keyspace list
keyspace show orders --count
keyspace drop orders
ring
ring key user:1
explain user:1
members
drain n2
drain n2 --undo
remove n2
replace n2 n4
rebalance
rebalance --dry-run
transfer-leader n2 3
transfer-leader n2 --from 127.0.0.1:7001
log
log 3 127.0.0.1:7002 --limit 100
member add n4 3
member promote n4 3
member demote n2 3
member remove n4
--addr 127.0.0.1:7001,127.0.0.1:7002 --timeout 1000 --keyspace orders --json get k
--raw get k`;

test("package.json has the scripts and the program of projects that use the package", () => {
  const scripts = ["start", "test", "check", "node", "cluster", "repl", "cli", "engine", "load"];
  expect(scripts.filter((name) => !(name in packageJson.scripts))).toEqual([]);
  expect(existsSync(join(ROOT, packageJson.bin["flotilla-engine"]))).toBe(true);
});

test.each(NODE)("node %s", (line) => {
  const parsed = parseNodeConfig(line.split(" "));
  expect(parsed.kind === "stop" ? parsed.text : "").toBe("");
});

test("node --config, with every setting in the file", () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-config-"));
  try {
    const words = NODE[0]!.replace(" --label weight=2", "").replace(" --stop-with-stdin", "").split(" ");
    const settings = words.flatMap((word, i) =>
      word.startsWith("--") ? [`${word.slice(2)} = ${JSON.stringify(words[i + 1])}`] : [],
    );
    const path = join(directory, "node.toml");
    writeFileSync(path, settings.join("\n"));
    const parsed = parseNodeConfig(["--config", path]);
    expect(parsed).toEqual({ ...parseNodeConfig(words), stopWithStdin: false } as typeof parsed);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("cluster", async () => {
  // All flags are parsed before the number of nodes is refused.
  const line = `--port 7001 --host 127.0.0.1 --data d --shards 8 --redirect moved --log-level info ${TIMINGS} --nodes 0`;
  const command = [process.execPath, join(ROOT, "src/bin/cluster.ts"), ...line.split(" ")];
  const child = Bun.spawn(command, { stdin: "ignore", stdout: "ignore", stderr: "pipe" });
  expect(await child.stderr.text()).toContain("--nodes must be");
  expect(await child.exited).toBe(2);
});

test.each(CLI.trim().split("\n"))("cli %s", (line) => {
  const split = splitLine(line);
  if (split.kind === "malformed") throw new Error(`malformed: ${line}`);
  const parsed = parseLine(split.words, "cli");
  expect(parsed.kind === "usage" ? parsed.message : parsed.kind).toBe("action");
});

test("repl", async () => {
  const line = "--addr 127.0.0.1:7001 --timeout 1000";
  const command = [process.execPath, join(ROOT, "src/bin/repl.ts"), ...line.split(" ")];
  const child = Bun.spawn(command, { stdin: Buffer.from("exit\n"), stdout: "pipe", stderr: "pipe" });
  expect([await child.stdout.text(), await child.stderr.text()]).toEqual(["", ""]);
  expect(await child.exited).toBe(0);
});

test("engine", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-engine-"));
  try {
    const store = await open(directory);
    await store.put(Buffer.from("key"), Buffer.from("value"));
    await store.close();
    const log = [...new Bun.Glob("*.wal").scanSync(directory)][0];
    for (const line of [
      `verify ${directory} --json --progress`,
      `repair ${directory} --yes --after-damage --progress`,
      `repair ${directory} --dry-run`,
      `dump ${directory}/${log} --keys-only --json --limit 1 --number ${Number.parseInt(log!, 10)}`,
    ]) {
      let errors = "";
      const code = await runEngineCommand(line.split(" "), {
        name: "engine",
        fs: bunFileSystem(),
        clock: systemClock(),
        isTerminal: false,
        writeOut: () => {},
        writeError: (text) => {
          errors += text;
        },
      });
      expect({ line, code, errors }).toMatchObject({ code: 0 });
    }
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test.each([
  "--addr 127.0.0.1:7001 --protocol binary --workload put --clients 8 --seconds 1 --warmup 0 --keys 10 --value-bytes 9 --distribution zipfian --rate 5 --connections 2 --seed 3 --load-keys --json",
  "--addr 127.0.0.1:7001 --protocol resp --workload f --distribution latest --no-preload",
  ...["get", "stale-get", "a", "b", "c", "d", "e"].map((name) => `--addr 127.0.0.1:7001 --workload ${name}`),
])("load %s", (line) => {
  expect(() => parseOptions(line.split(" "))).not.toThrow();
});
