/** Commands warn of likely slips, ask on a terminal, and keep what the operator has not changed. */

import { afterEach, expect, test } from "bun:test";
import { runOnce } from "../../src/cli/cli.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { eventually } from "../support/eventually.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";

const MIB = 1024 * 1024;
const MANAGER = { FLOTILLA_USER: "manager", FLOTILLA_PASSWORD: "secret" };

let nodes: MemoryNode[] = [];
let admin: Client;
afterEach(async () => {
  admin.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

const addresses = (): string[] => nodes.map(({ port }) => `127.0.0.1:${port}`);

async function start(options: MemoryNodeOptions = {}, count = 1): Promise<void> {
  nodes = await startMemoryNodes(count, { groups: 1, ...options });
  admin = await connect({ addresses: addresses() });
}

/** Runs a command as a script, or with `answer` on a terminal. `_` stands for a space inside of a word. */
async function flotilla(line: string, answer?: string, variables = {}) {
  const said = { text: "", questions: 0 };
  const ask = async (): Promise<string> => {
    said.questions++;
    return answer!;
  };
  const code = await runOnce(
    line.split(" ").map((word) => word.replaceAll("_", " ")),
    {
      variables: { ...variables, FLOTILLA_ADDR: addresses().join() },
      look: { tables: false, colors: false },
      connect,
      readInput: async () => new Uint8Array(),
      writeOut: (bytes) => {
        said.text += fromUtf8(bytes);
      },
      writeError: (text) => {
        said.text += text;
      },
      flush: async () => {},
      wait: async () => {},
      ask: answer === undefined ? undefined : ask,
    },
  );
  return { code, ...said };
}

const limits = async () => (await admin.keyspaceUsage()).flatMap(({ limit }) => limit ?? []);

test.each([
  ["change 0 --max-size 4kb", "so it will refuse writes at once", 4096],
  ["change 0 --max-size 2048", "2048 has no unit, so it means 2.0 KiB", 2048],
  ["change 0 --max-size 1.000_MB", "1.000 MB means 1.0 MiB", MIB],
  ["change 3 --max-size 2048", "has no unit", 2048],
  ["create cache --max-size 1.000mb", "decimal point", MIB],
])("keyspace %s asks once on a terminal, and needs --yes in a script", async (line, warning, bytes) => {
  await start();
  await admin.put("k", "v".repeat(10_000));
  const text = expect.stringContaining(warning);
  expect(await flotilla(`keyspace ${line}`, "n")).toEqual({ code: 1, questions: 1, text });
  expect(await flotilla(`keyspace ${line}`)).toEqual({ code: 1, questions: 0, text });
  expect([await limits(), await admin.listKeyspaces()]).toEqual([[], []]);
  expect(await flotilla(`keyspace ${line} --yes`)).toEqual({ code: 0, questions: 0, text });
  expect(await limits()).toEqual([{ bytes, whenFull: "refuse" }]);
});

test("a plausible size and --yes cause no question", async () => {
  await start();
  for (const size of ["1.5gb", "0.125gb", "1073741824", "none", "2048 --yes"])
    expect(await flotilla(`keyspace change 0 --max-size ${size}`, "n")).toMatchObject({
      code: 0,
      questions: 0,
    });
});

test("a time whose point may separate thousands causes a warning", async () => {
  await start();
  expect((await flotilla("put k v --ttl 3.600m")).text).toContain("3.600m means 3.6m");
  expect((await flotilla("expire k 86.400s")).text).toContain("86.400s means 86.4s");
  expect((await flotilla("expire k 1.5h")).text).toBe("OK\n");
});

async function startWithManager(options: MemoryNodeOptions = {}): Promise<void> {
  await start(options);
  await admin.limitKeyspace("0", { bytes: 50 * MIB, whenFull: "evict" });
  await admin.setUser("admin", ["on", ">secret", "allkeys", "+@all"]);
  admin.close();
  admin = await connect({ addresses: addresses(), user: "admin", password: "secret" });
  await admin.setUser("manager", ["on", ">secret", "+manage|keyspaces"]);
}

test("a user without the permission info sees the limit of database 0, and changes one part of it", async () => {
  await startWithManager();
  const manage = (line: string) => flotilla(`keyspace ${line}`, "y", MANAGER);
  expect((await manage("list")).text).toContain(`${50 * MIB} evict`);
  await manage("change 0 --max-size 80mb");
  expect(await limits()).toEqual([{ bytes: 80 * MIB, whenFull: "evict" }]);
  await manage("change 0 --when-full evict-expiring");
  expect(await limits()).toEqual([{ bytes: 80 * MIB, whenFull: "evict-expiring" }]);
});

test("a command that must fail prints only its error", async () => {
  await start();
  expect(await flotilla("keyspace drop typo", "y")).toEqual({
    code: 1,
    questions: 0,
    text: expect.stringMatching(/^error: there is no keyspace/),
  });
});

test("replace asks before it removes a running node in favor of one that is down", async () => {
  await start({}, 5);
  await nodes.pop()!.node.stop();
  await eventually("n5 is silent", async () => (await admin.status()).nodes[4]!.status === null);
  expect(await flotilla("replace n4 n5", "n")).toEqual({
    code: 1,
    questions: 1,
    text: expect.stringContaining("To remove n5, run: flotilla replace n5 n4"),
  });
});
