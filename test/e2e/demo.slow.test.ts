/** `flotilla demo` under faults, with users, and in a terminal. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "../../src/client/client.ts";
import type { DemoState } from "../../src/demo/demo-state.ts";
import { DemoProcess, demoCommand, isAlive } from "../support/demo-process.ts";
import { eventually, within } from "../support/eventually.ts";

test("requests in flight to a paused node end, and reads move to another node", async () => {
  await using demo = await DemoProcess.serve();
  const watch = (await demo.fetch("/v1/watch?prefix=new:")).body!.getReader();
  await watch.read();
  const blocked = demo.redis("BLPOP", "empty", "0");
  await eventually("the command blocks", async () =>
    (await (await demo.redis("INFO", "clients")).text()).includes("blocked_clients:1"),
  );
  // The demo does not know of this pause, so it sends the read to n1.
  process.kill((await demo.state()).nodes[0]!.pid!, "SIGSTOP");
  const read = demo.fetch("/v1/keys/greeting");
  await demo.state();
  await demo.post("nodes/n1/pause");
  expect(await (await within("the read", read, { deadlineMs: 5000 })).text()).toBe("Welcome aboard!");
  expect(await (await blocked).json()).toMatchObject({ status: 504, outcome: "unknown" });
  await eventually("the watch ends", () =>
    within(
      "a chunk",
      watch.read().then(
        ({ done }) => done,
        () => true,
      ),
      { deadlineMs: 1000 },
    ),
  );
  expect(demo.command.err).toBe("");
});

test("a damaged node repairs itself under load, with and without a table from the start", async () => {
  await using demo = await DemoProcess.serve();
  await demo.post("load/start");
  await demo.until("writes are read back", ({ load }) => load.readBack > 10);
  const count = ({ events }: DemoState, part: string) =>
    events.filter(({ text }) => text.includes(part)).length;
  for (const round of [1, 2]) {
    expect(await demo.post("nodes/n2/damage")).toBe("204");
    expect(await demo.post("nodes/n2/damage")).toStartWith("409 ");
    expect(await demo.post("nodes/n3/damage")).toStartWith("409 n2 is already damaged");
    await demo.until("n2 is intact", (state) => count(state, "n2 has repaired itself") === round);
  }
  await demo.post("load/stop");
  const state = await demo.untilLastEvent(/none lost/);
  expect([count(state, "n2 has found the damage"), count(state, "no table to damage")]).toEqual([2, 1]);
});

test("the load survives the loss of the majority and of all nodes", async () => {
  await using demo = await DemoProcess.serve();
  await demo.post("load/start");
  await demo.until("writes are read back", ({ load }) => load.readBack > 10);
  await demo.post("nodes/n2/stop");
  await demo.untilLastEvent(/none lost/);
  process.kill((await demo.state()).nodes[2]!.pid!, "SIGKILL");
  await demo.untilLastEvent(/^n3 was killed by SIGKILL/);
  expect(await demo.post("nodes")).toStartWith("409 cannot add a node: no majority");
  await demo.untilLastEvent(/^Writes are failing/);
  await demo.post("nodes/n1/kill");
  await demo.untilNode("n1", "stopped");
  expect(await (await demo.fetch("/v1/status")).json()).toMatchObject({ status: 503 });
  expect(await demo.post("nodes")).toBe("409 cannot add a node: no node is running");
  for (const id of ["n2", "n3"]) await demo.post(`nodes/${id}/start`);
  await demo.untilLastEvent(/none lost/);
  await demo.post("load/stop");
  const { load } = await demo.untilLastEvent(/none lost/);
  expect(load.readBack).toBe(load.acknowledged);
  expect(demo.command.err).toBe("");
});

test("nodes join a cluster without and with users, up to seven, and a removed node makes room", async () => {
  await using demo = await DemoProcess.serve();
  const client = await connect((await demo.state()).nodes[0]!.address);
  try {
    await demo.post("nodes");
    await demo.untilNode("n4", "running");
    await client.setUser("admin", ["on", ">secret", "~*", "+@all"]);
    await demo.post("load/start");
    const added = await Promise.all(Array.from({ length: 4 }, () => demo.post("nodes")));
    expect(added.sort()).toEqual(["204", "204", "204", "409 the demo runs at most 7 nodes"]);
    const full = await demo.until("all run", ({ nodes }) => nodes.every(({ state }) => state === "running"));
    expect(full.canAdd).toBe(false);
    expect(full.events.map(({ text }) => text).join("\n")).toMatch(
      /n4 has joined the cluster\. The cluster will /,
    );
    for (const id of ["n5", "n1"]) {
      await demo.post(`nodes/${id}/kill`);
      await demo.untilLastEvent(/none lost/);
      await demo.post(`nodes/${id}/start`);
      await demo.untilNode(id, "running");
    }
    await client.removeNode("n7");
    expect((await demo.untilLastEvent(/^n7 .* removed/)).canAdd).toBe(true);
    await client.setUser("default", ["off", "-@all"]);
  } finally {
    client.close();
  }
  expect((await demo.untilLastEvent(/^The load cannot continue/)).load.isRunning).toBe(false);
  expect(await demo.post("nodes")).toMatch(/^409 cannot add a node: .*user default/);
  const headers = { authorization: `Basic ${btoa("admin:secret")}` };
  expect((await demo.fetch("/v1/keys/greeting", { headers })).status).toBe(200);
  expect((await demo.fetch("/v1/keys/greeting")).status).toBe(401);
});

test("no node outlives a killed demo, not even a paused one", async () => {
  await using demo = await DemoProcess.serve("--no-sample-data");
  expect((await demo.fetch("/v1/keys/greeting")).status).toBe(404);
  await demo.post("nodes/n3/pause");
  const pids = (await demo.state()).nodes.map(({ pid }) => pid!);
  await demo.command.kill();
  await eventually("the nodes end", () => !pids.some(isAlive), { intervalMs: 100 });
});

test("the prompt completes and explains the demo's commands, and works while n1 is paused", async () => {
  const home = mkdtempSync(join(tmpdir(), "flotilla-demo-test-"));
  let said = "";
  const demo = Bun.spawn(demoCommand(), {
    env: { ...process.env, HOME: home, TMPDIR: home, TERM: "xterm" },
    terminal: {
      cols: 80,
      rows: 24,
      data: (_, data) => {
        said += Buffer.from(data).toString();
      },
    },
  });
  const type = async (keys: string, answer: RegExp): Promise<void> => {
    said = "";
    demo.terminal!.write(keys);
    await eventually(String(answer), () => answer.test(Bun.stripANSI(said))).catch((cause) => {
      throw new Error(`the prompt printed ${JSON.stringify(said)}`, { cause });
    });
  };
  try {
    await type("", /Console: http:.*kill leader.*> /s);
    await type("help\r", /Demo: nodes, kill, stop, pause, resume, start, damage, add, load/);
    await type("help pause\r", /Usage: pause <node>/);
    await type("load start\r", /Started the load.*> /s);
    await type("kil\t", /kill .*<node>/);
    await type("l\t", /eader/);
    await type("\r", /Killed n\d.*Writes .*none lost.*> /s);
    await type(`start ${/Killed (n\d)/.exec(said)![1]}\r`, /Started n\d.*> /s);
    await type("pause n1\r", /Paused n1.*none lost.*> /s);
    await type("get greeting\r", /Welcome aboard/);
    await type("nodes\r", /n1 .* paused/);
    await type("load\r", /read back, 0 lost/);
    await type("kill\r", /Usage: kill <node>/);
    demo.terminal!.write("exit\r");
    expect(await within("the demo's end", demo.exited)).toBe(0);
  } finally {
    demo.kill("SIGTERM");
    await demo.exited;
    rmSync(home, { recursive: true });
  }
});
