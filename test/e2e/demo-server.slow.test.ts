/**
 * `flotilla demo` through its HTTP server, and with a script. The tests of the server share one demo, and run
 * in order.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { connect } from "../../src/client/client.ts";
import { LOAD_KEYSPACE } from "../../src/demo/load.ts";
import { keyOfWrite, WriteLedger } from "../../src/demo/write-ledger.ts";
import { DemoProcess, isAlive } from "../support/demo-process.ts";

describe("with --serve", () => {
  let demo: DemoProcess;
  beforeAll(async () => {
    demo = await DemoProcess.serve();
  });
  afterAll(() => demo[Symbol.asyncDispose]());

  const connectToDemo = async () => connect((await demo.state()).nodes.map(({ address }) => address));

  test("a link from another site opens the console with the demo's controls", async () => {
    const page = await demo.fetch("/", { headers: { "sec-fetch-site": "cross-site" } });
    expect(await page.text()).toContain("<body data-demo>");
  });

  test("it has sample data of every type", async () => {
    const client = await connectToDemo();
    const keys = await Array.fromAsync(client.scan({ withTypes: true }));
    const { values } = await (await client.keyspace("buoys")).getSiblings("buoy:fastnet");
    client.close();
    const types = new Set(keys.map(({ type }) => type ?? "string"));
    expect([...types].sort()).toEqual(["hash", "list", "set", "stream", "string", "zset"]);
    expect(values).toHaveLength(2);
  });

  test("it forwards the HTTP API with conditional headers and credentials", async () => {
    expect((await demo.fetch("/v1/keys/a%2Fb", { method: "PUT", body: "1" })).status).toBe(204);
    const read = await demo.fetch("/v1/keys/a%2Fb");
    expect(await read.text()).toBe("1");
    const statusWith = async (headers: Record<string, string>) =>
      (await demo.fetch("/v1/keys/a%2Fb", { headers })).status;
    expect(await statusWith({ "if-none-match": read.headers.get("etag")! })).toBe(304);
    expect(await statusWith({ authorization: `Basic ${btoa("ada:wrong")}` })).toBe(401);
    expect((await demo.fetch("/metrics")).status).toBe(200);
  });

  test("it refuses other origins, unknown nodes and impossible actions", async () => {
    for (const headers of [{ origin: "http://other.example" }, { host: "other.example" }]) {
      expect((await demo.fetch("/demo/nodes/n1/kill", { method: "POST", headers })).status).toBe(403);
      expect((await demo.fetch("/v1/keys/greeting", { headers })).status).toBe(403);
    }
    expect((await demo.fetch("/demo/nodes/n1/kill")).status).toBe(405);
    expect(await demo.post("nodes/n9/kill")).toBe("404 there is no node n9, only n1, n2, n3");
    expect(await demo.post("nodes/n1/start")).toBe("409 cannot start n1: it is running");
    expect(await demo.post("load/stop")).toBe("409 the load is not running");
    expect((await demo.state()).events).toEqual([]);
  });

  test("the ledger checks old writes a last time before it deletes them", async () => {
    const client = await connectToDemo();
    const ledger = new WriteLedger(3);
    for (let count = 0; count < 3; count++) await ledger.write(client);
    await ledger.checkNew(client);
    await client.put(keyOfWrite(1), "another value");
    for (let count = 0; count < 2; count++) await ledger.write(client);
    await ledger.checkNew(client);
    expect(await Array.fromAsync(client.scan({ prefix: "write:" }))).toHaveLength(3);
    expect(await ledger.checkAll(client)).toEqual({ count: 3, isAll: false });
    expect(ledger.counts).toEqual({ acknowledged: 5, readBack: 4, lost: 1, unknown: 0 });
    client.close();
  });

  test("killing the leader loses no write", async () => {
    expect(await demo.post("load/start")).toBe("204");
    await demo.until("writes are read back", ({ load }) => load.readBack > 10);
    expect(await demo.post("nodes/leader/kill")).toBe("204");
    const { events, nodes, load } = await demo.untilLastEvent(/^Read back/);
    const { id } = nodes.find(({ state, pid }) => state === "stopped" && pid === null)!;
    expect(events.map(({ text }) => text)).toEqual([
      "Started the load.",
      `Killed ${id} (SIGKILL).`,
      expect.stringMatching(/^Writes (resumed after|continued;.*) [\d,]+ ms\.$/),
      expect.stringMatching(/^Read back all [\d,]+ acknowledged writes: none lost\.$/),
    ]);
    expect(load).toMatchObject({ isRunning: true, lost: 0 });
    expect(await demo.post(`nodes/${id}/start`)).toBe("204");
    await demo.untilNode(id, "running");
  });

  test("a write that was read back before a fault and is missing after it counts as lost", async () => {
    const deletion = await demo.fetch(`/v1/keys/${keyOfWrite(5)}?keyspace=${LOAD_KEYSPACE}`, {
      method: "DELETE",
    });
    expect(deletion.status).toBe(204);
    expect(await demo.post("nodes/n2/pause")).toBe("204");
    expect((await demo.untilLastEvent(/^Read back all .*: 1 lost\.$/)).load.lost).toBe(1);
  });

  test("a signal ends all nodes, also a paused one, and deletes their data", async () => {
    const pids = (await demo.state()).nodes.map(({ pid }) => pid!);
    expect(pids.filter(isAlive)).toHaveLength(3);
    expect(demo.leftovers()).toHaveLength(1);
    demo.command.process.kill("SIGTERM");
    expect(await demo.command.exitCode()).toBe(0);
    expect([pids.filter(isAlive), demo.leftovers(), demo.command.err]).toEqual([[], [], ""]);
  });
});

test("a script starts with an empty store, gets only replies, and outlives n1", async () => {
  await using demo = new DemoProcess("--json");
  demo.command.process.stdin.write("scan\nput a 1\nkill n1\nget a\nkill n1\nnodes\n");
  demo.command.process.stdin.end();
  expect(await demo.command.exitCode()).toBe(1);
  const lines = demo.command.out.trimEnd().split("\n");
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([
    { entries: [] },
    {},
    { events: [{ text: "Killed n1 (SIGKILL)." }] },
    { value: "1" },
    { error: { message: "cannot kill n1: it is stopped", line: 5 } },
    { nodes: [{ state: "stopped" }, { state: "running" }, { state: "running" }] },
  ]);
  expect([demo.leftovers(), demo.command.err]).toEqual([[], ""]);
});
