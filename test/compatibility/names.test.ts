/** Every name that 0.9.0 offered to programs still exists. */
import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import packageJson from "../../package.json";
import { parseLine } from "../../src/cli/command-parser.ts";
import { programOf } from "../../src/cli/programs.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { ROOT } from "../house/source-files.ts";
import { Project } from "../package/runtimes.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { metricNames, routeNames } from "./http-names.ts";

// Some names exist only with a peer, a group of several shards, or a missing replica.
const cluster = sharedCluster({ nodes: 2, http: true, shards: "default" });
const project = new Project();
afterAll(() => project[Symbol.dispose]());

/** By the first word of a line in the list: today's names. `scope` is the second of three words. */
const CURRENT: Readonly<Record<string, (scope: string) => Promise<readonly string[]>>> = {
  client: async () => {
    const client = await cluster().connect();
    return [...Object.keys(client), ...Object.getOwnPropertyNames(Object.getPrototypeOf(client))];
  },
  command: async () => helpOf([]).match(/(?<=^ {2})[\w-]+/gm)!,
  flag: async (command) =>
    helpOf(["(global)", "help"].includes(command) ? [] : [command]).match(/--[\w-]+/g)!,
  export: async (entry) =>
    Object.keys(await import(Bun.resolveSync(join("flotilla", entry), project.directory))),
  script: async () => Object.keys(packageJson.scripts),
  redis: async () => (await redis("COMMAND", "LIST")).split("\r\n"),
  info: async () => (await redis("INFO", "everything")).match(/^\w+(?=:)/gm)!,
  route: () => routeNames(cluster().nodes[0]!.httpPort),
  metric: async () => {
    // A command has series only once it has run, or failed.
    await redis("SET", "k", "v");
    await redis("INCR", "k");
    // The series of size limits need a limit.
    await (await cluster().connect()).limitKeyspace("1", { bytes: 1_000_000, whenFull: "evict" });
    const names = () => metricNames(cluster().nodes[0]!.httpPort);
    await eventually("the node reports the limit", async () =>
      (await names()).some((name) => name.startsWith("flotilla_keyspace_limit_bytes{")),
    );
    return names();
  },
  json: async (command) => {
    const client = await cluster().connect();
    await eventually("the status has the load of a node", async () => {
      await client.put("k", "v");
      return (await cluster().status()).nodes.some(({ load }) => load);
    });
    const key = ["get", "explain"].includes(command) ? ["k"] : [];
    return pathsOf(JSON.parse((await cli(cluster().addresses(), "--json", command, ...key)).output));
  },
};

function helpOf(command: readonly string[]): string {
  const args = [...command, "--help"];
  if (programOf(args) !== undefined) {
    return String(Bun.spawnSync([process.execPath, join(ROOT, "src/bin/flotilla.ts"), ...args]).stdout);
  }
  const parsed = parseLine(
    args.map((text) => ({ bytes: utf8(text), quoted: false })),
    "flotilla",
  );
  return parsed.kind === "text" ? parsed.text : "";
}

async function redis(...words: string[]): Promise<string> {
  using client = await RespClient.connect(cluster().nodes[0]!.port);
  return await client.call(...words);
}

/** The paths of all parts of a JSON value, such as `.nodes[].id`. */
function pathsOf(value: unknown, path = ""): string[] {
  if (typeof value !== "object" || value === null) return [path];
  const step = (name: string) => (Array.isArray(value) ? "[]" : `.${name}`);
  return [path, ...Object.entries(value).flatMap(([name, part]) => pathsOf(part, path + step(name)))];
}

const lines = readFileSync(join(import.meta.dir, "released/names-c6df5bf.txt"), "utf8")
  .trim()
  .split("\n");
const groups = Map.groupBy(lines, (line) => line.slice(0, line.lastIndexOf(" ")));

test.each([...groups])("%s", async (group, released) => {
  const [kind = "", scope = ""] = group.split(" ");
  const current = (await CURRENT[kind]!(scope)).map((name) => `${group} ${name}`);
  expect(released.filter((line) => !current.includes(line))).toEqual([]);
});
