import { describe, expect, test } from "bun:test";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { errorResponse, FakeCluster } from "../../test/support/client/fake-cluster.ts";
import { FakeWorld } from "../../test/support/client/fake-world.ts";
import { EMPTY_STATUS } from "../../test/support/empty-status.ts";
import { Client } from "../client/cluster-client.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import { runOnce } from "./cli.ts";
import type { Look } from "./look.ts";

/** How often `--watch` prints before the test ends the process. */
const WATCHED = 4;

function commandLine(input = new Uint8Array(), look: Look = { tables: false, colors: false }) {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, 3, 4);
  const asked: string[][] = [];
  const waits: number[] = [];
  /** By all commands, also those that do not end. */
  const written: string[] = [];
  const run = async (...args: string[]) => {
    const out: Uint8Array[] = [];
    let errors = "";
    const code = await world.until(
      runOnce(args, {
        variables: {},
        look,
        connect: (options) => {
          asked.push([...options.addresses]);
          return Client.open({ ...options, addresses: cluster.addresses }, world);
        },
        readInput: () => Promise.resolve(input),
        writeOut: (bytes) => {
          out.push(bytes);
          written.push(fromUtf8(bytes));
        },
        flush: () => Promise.resolve(),
        wait: (ms) => {
          waits.push(ms);
          return waits.length < WATCHED ? world.pass(ms) : Promise.reject(new Error("the process ended"));
        },
        writeError: (text) => {
          errors += text;
        },
      }),
    );
    const bytes = new Uint8Array(Buffer.concat(out));
    return { code, out: fromUtf8(bytes), bytes, errors };
  };
  return { world, cluster, run, asked, written };
}

test.each([
  "URL",
  "backup target --follow=URL",
  "backup target --keep URL",
  "import file --format URL",
  "expire key URL",
  "help URL",
])("the error about %s hides the password", async (line) => {
  const { run } = commandLine();
  const { code, errors } = await run(...line.replace("URL", "redis://app:hunter2@host").split(" "));
  expect(code).toBe(2);
  expect(errors).not.toContain("hunter2");
});

test.each([
  ["delete --prefix a --prefix b --yes", "--prefix is given twice"],
  ["--keyspace orders status", "status takes no --keyspace"],
])("%s is refused", async (line, message) => {
  const errors = expect.stringContaining(message);
  expect(await commandLine().run(...line.split(" "))).toMatchObject({ code: 2, errors });
});

test.each([
  [true, 1000, expect.stringContaining("more keys follow")],
  [false, 1500, ""],
])("with a terminal: %p, a scan prints %i of 1500 keys", async (tables, count, errors) => {
  const { run } = commandLine(undefined, { tables, colors: false });
  await run("mput", ...Array.from({ length: 1500 }, (_, i) => [`k${i}`, "v"]).flat());
  const scan = await run("scan", "--raw");
  expect([scan.out.split("\n").length - 1, scan.errors]).toEqual([count, errors]);
});

test("JSON escapes the characters that control a terminal, and keeps their value", async () => {
  const { run } = commandLine();
  const value = "a\u009b\u202e\u007f";
  await run("put", "key", value);
  const { out } = await run("--json", "get", "key");
  expect(out).toContain(String.raw`a\u009b\u202e\u007f`);
  expect(JSON.parse(out)).toMatchObject({ value });
});

describe("replies and exit codes", () => {
  test("0 for yes, 1 for no, 2 for a wrong command line", async () => {
    const { run } = commandLine();
    expect(await run("get", "a")).toMatchObject({ code: 1, out: "(nil)\n", errors: "" });
    expect(await run("put", "a", "1")).toMatchObject({ code: 0, out: "OK\n" });
    expect(await run("get", "a")).toMatchObject({ code: 0, out: '"1"\n' });
    expect(await run("incr", "a", "-3")).toMatchObject({ code: 0, out: "(integer) -2\n" });
    expect(await run("exists", "b")).toMatchObject({ code: 1, out: "false\n" });
    expect(await run("del", "a")).toMatchObject({ code: 0, out: "deleted\n" });
    expect(await run("del", "a")).toMatchObject({ code: 1, out: "(no such key)\n" });
    expect(await run("gett", "a")).toMatchObject({
      code: 2,
      out: "",
      errors: expect.stringContaining("Did you mean get?"),
    });
    expect(await run()).toMatchObject({ code: 2, errors: expect.stringContaining("Usage: bun run cli") });
    expect(await run("--help")).toMatchObject({ code: 0, errors: "" });
  });

  test("--keyspace creates the databases 1 to 15 as SELECT does, and 0 is the default keyspace", async () => {
    const { run } = commandLine();
    expect(await run("--keyspace", "15", "put", "a", "15")).toMatchObject({ code: 0 });
    expect(await run("--keyspace", "0", "put", "a", "0")).toMatchObject({ code: 0 });
    expect(await run("--keyspace", "16", "put", "a", "16")).toMatchObject({ code: 1 });
    expect((await run("--keyspace", "15", "get", "a")).out).toBe('"15"\n');
    expect((await run("get", "a")).out).toBe('"0"\n');
  });

  test("--keyspace selects a keyspace, and keyspace creates, lists and drops them", async () => {
    const { run } = commandLine();
    expect(await run("keyspace", "create", "orders")).toMatchObject({ code: 0 });
    expect(await run("put", "a", "1", "--keyspace", "orders")).toMatchObject({ code: 0 });
    expect(await run("get", "a")).toMatchObject({ code: 1 });
    expect(await run("--keyspace", "orders", "get", "a")).toMatchObject({ code: 0, out: '"1"\n' });
    expect(await run("keyspace", "list")).toMatchObject({
      out: "default 0 raft - - - - - -\norders - raft - - - - - -\n",
    });
    const shown = await run("keyspace", "show", "orders", "--json");
    expect(JSON.parse(shown.out)).toEqual({ id: 1, name: "orders", mode: "raft", redeliver: true });
    expect(await run("keyspace", "show", "orders", "--count")).toMatchObject({
      out: "orders (raft)\n1 key\n",
    });
    const counted = await run("keyspace", "show", "default", "--count", "--json");
    expect(JSON.parse(counted.out)).toMatchObject({ id: 0, keys: 0 });
    expect(await run("keyspace", "drop", "orders")).toMatchObject({
      code: 1,
      errors: "to drop the keyspace orders and delete all its keys without a terminal, add --yes\n",
    });
    expect(await run("keyspace", "drop", "orders", "--yes")).toMatchObject({ code: 0, errors: "" });
    expect(await run("keyspace", "show", "orders")).toMatchObject({ code: 1 });
    expect(await run("get", "a", "--keyspace", "orders")).toMatchObject({
      code: 1,
      errors: expect.stringContaining('there is no keyspace "orders"'),
    });
    for (const wrong of [
      ["create"],
      ["list", "x"],
      ["list", "--count"],
      ["make", "x"],
      ["create", "x", "--mode", "y"],
      ["drop", "x", "--mode", "raft"],
    ]) {
      expect(await run("keyspace", ...wrong)).toMatchObject({ code: 2, out: "" });
    }
  });

  test("a read takes --stale or --lease, not both", async () => {
    const { run, cluster } = commandLine();
    await run("put", "a", "1");
    for (const flag of ["--lease", "--stale"]) {
      expect(await run("get", "a", flag)).toMatchObject({ code: 0, out: '"1"\n' });
      expect(await run("exists", "a", flag)).toMatchObject({ code: 0 });
      expect(await run("scan", "a", flag)).toMatchObject({ code: 0 });
    }
    const received = cluster.nodes.flatMap((node) => node.received);
    const asked = received.map((request) => ("consistency" in request ? request.consistency : ""));
    // One for get, one for exists, and one for each shard of the scan.
    expect(asked.filter((how) => how === "lease")).toHaveLength(2 + cluster.leaders.length);
    for (const command of ["get", "exists", "scan"]) {
      expect(await run(command, "a", "--lease", "--stale")).toMatchObject({
        code: 2,
        errors: expect.stringContaining("--stale and --lease exclude each other."),
      });
    }
  });

  test("mput and scan", async () => {
    const { run } = commandLine();
    expect(await run("mput", "k1", "a", "k2", "b c", "l", "d")).toMatchObject({ code: 0 });
    expect((await run("scan", "k")).out).toBe('"k1" "a"\n"k2" "b c"\n');
    expect((await run("scan", "--from", "k2", "--keys-only")).out).toBe('"k2"\n"l"\n');
    expect((await run("scan", "k", "--from", "a", "--to", "k2")).out).toBe('"k1" "a"\n');
    const errors = "(more keys follow: raise --limit, or continue with --from k2)\n";
    expect(await run("scan", "--limit", "1")).toMatchObject({ out: '"k1" "a"\n', errors });
    expect(await run("--raw", "scan", "--limit", "1")).toMatchObject({ out: "k1\ta\n", errors });
    expect(await run("--raw", "scan", "--limit", "3")).toMatchObject({ errors: "" });
    expect((await run("scan", "zzz")).out).toBe("(no keys)\n");
  });

  test("a failure prints one line to standard error, with what to do next", async () => {
    const { run, cluster } = commandLine();
    cluster.leaderOf("a").behaveOnce("increment", errorResponse("NOT_AN_INTEGER"));
    const { code, out, errors } = await run("incr", "a");
    expect({ code, out }).toEqual({ code: 1, out: "" });
    expect(errors).toMatch(
      /^error: increment of "a" failed .* incr needs a value that is a whole number of 64 bits\.\n$/,
    );
  });

  test("an unreachable cluster is reported as such", async () => {
    const { run, cluster } = commandLine();
    for (const node of cluster.nodes) node.stop();
    const { code, errors } = await run("status", "--timeout", "300");
    expect(code).toBe(1);
    expect(errors).toContain("cannot connect to a cluster at");
    expect(errors).toContain("Is a node running there?");
  });
});

describe("forms of output", () => {
  test("--json distinguishes text from bytes, and keeps large numbers exact", async () => {
    const { run } = commandLine(Uint8Array.of(0xff, 0));
    await run("put", "bytes", "-");
    expect(JSON.parse((await run("get", "bytes", "--json")).out)).toEqual({
      found: true,
      value: { base64: "/wA=" },
    });
    expect(JSON.parse((await run("get", "none", "--json")).out)).toEqual({ found: false, value: null });
    expect(JSON.parse((await run("incr", "n", "9223372036854775807", "--json")).out)).toEqual({
      value: "9223372036854775807",
    });
    expect(JSON.parse((await run("scan", "b", "--json")).out)).toEqual({
      entries: [{ key: "bytes", value: { base64: "/wA=" } }],
      more: false,
    });
  });

  test("--json also prints errors as JSON", async () => {
    const { run } = commandLine();
    const { code, out, errors } = await run("put", "k".repeat(70_000), "v", "--json");
    expect({ code, errors }).toEqual({ code: 1, errors: "" });
    expect(JSON.parse(out)).toMatchObject({
      error: { code: "TOO_LARGE", outcome: "notDone", retryable: false },
    });
  });

  test("--raw prints exactly the bytes that were written", async () => {
    const photo = Uint8Array.from({ length: 256 }, (_, i) => i);
    const { run } = commandLine(photo);
    await run("put", "photo", "-");
    expect((await run("get", "photo", "--raw")).bytes).toEqual(photo);
    expect((await run("get", "none", "--raw")).bytes).toEqual(new Uint8Array());
  });

  test("--json and --raw exclude each other", async () => {
    expect((await commandLine().run("get", "a", "--json", "--raw")).code).toBe(2);
  });
});

describe("addresses", () => {
  test("come from --addr, with commas between", async () => {
    const { run, asked } = commandLine();
    await run("ping");
    await run("--addr", "a:1, b:2", "ping");
    expect(asked).toEqual([
      ["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"],
      ["a:1", "b:2"],
    ]);
  });

  test("and the timeout are checked before any node is asked", async () => {
    const { run, asked } = commandLine();
    expect(await run("--addr", "a", "ping")).toMatchObject({
      code: 2,
      errors: expect.stringContaining('contains "a"'),
    });
    expect(await run("--timeout", "soon", "ping")).toMatchObject({ code: 2 });
    expect(asked).toEqual([]);
  });
});

const statusWith = (available: number): ClusterStatus => ({
  ...EMPTY_STATUS,
  available,
});

test("--watch prints the status again and again, and failures too", async () => {
  const { run, cluster } = commandLine();
  let asked = 0;
  for (const node of cluster.nodes) {
    node.behave((request) => {
      if (request.kind !== "status") return "serve";
      asked++;
      return asked === 2
        ? errorResponse("INTERNAL")
        : { kind: "clusterStatus", status: statusWith(asked / 10) };
    });
  }
  const failure = await run("status", "--watch", "0.5", "--json").catch((error: Error) => error);
  expect((failure as Error).message).toBe("the process ended");
  expect(asked).toBe(WATCHED);
  for (const wrong of ["x", "0", "-1", "1e9"]) {
    expect(await run("status", "--watch", wrong)).toMatchObject({ code: 2 });
  }
});

test("on a terminal, --watch keeps the first lines visible, also after a failure", async () => {
  const look = { tables: true, colors: false, columns: 60, rows: 8 };
  const { run, cluster, written } = commandLine(undefined, look);
  let asked = 0;
  for (const node of cluster.nodes) {
    node.behave((request) => {
      if (request.kind !== "status") return "serve";
      asked++;
      return asked === 3
        ? errorResponse("INTERNAL")
        : { kind: "clusterStatus", status: statusWith(asked / 10) };
    });
  }
  await run("status", "--watch").catch(() => undefined);
  const screens = written.join("").split("\x1b[H").slice(1);
  const lines = screens.map((screen) => Bun.stripANSI(screen).trimEnd().split("\n"));
  expect(lines.every(({ length }) => length < look.rows)).toBe(true);
  expect(lines.map((screen) => screen[1])).toEqual([
    "0 of 0 nodes alive, 0 of 0 shards led, 10% available",
    "0 of 0 nodes alive, 0 of 0 shards led, 20% available",
    "  10.0.0.2:7001 says INTERNAL: as the test wants it.",
    "0 of 0 nodes alive, 0 of 0 shards led, 40% available",
  ]);
  expect(lines[2]!.slice(3, 6)).toEqual([
    "The last response was:",
    "",
    expect.stringContaining("cluster c1"),
  ]);
  expect(lines[0]!.at(-1)).toMatch(/^\.\.\. and \d+ more lines$/);
});
