import { describe, expect, spyOn, test } from "bun:test";
import { systemClock } from "./system-clock.ts";

describe("endOfTurn", () => {
  test("runs callbacks once, after the current code, in order", async () => {
    const clock = systemClock();
    const order: string[] = [];
    await new Promise<void>((resolve) => {
      clock.endOfTurn(() => order.push("first"));
      clock.endOfTurn(() => {
        order.push("second");
        resolve();
      });
      order.push("now");
    });
    expect(order).toEqual(["now", "first", "second"]);
  });

  test("runs callbacks that are added meanwhile in the same turn, after the others", async () => {
    // As long as no time passes: another process may take the processor between two callbacks.
    using _now = spyOn(performance, "now").mockReturnValue(0);
    const clock = systemClock();
    const order: string[] = [];
    await new Promise<void>((resolve) => {
      clock.endOfTurn(() => {
        order.push("first");
        setImmediate(() => {
          order.push("next turn");
          resolve();
        });
        clock.endOfTurn(() => {
          order.push("added");
          clock.endOfTurn(() => order.push("added by the added"));
        });
      });
      clock.endOfTurn(() => order.push("second"));
    });
    expect(order).toEqual(["first", "second", "added", "added by the added", "next turn"]);
  });

  test("lets the sockets in while callbacks go on adding others", async () => {
    const clock = systemClock();
    const served = Promise.withResolvers<void>();
    const server = Bun.listen({
      hostname: "127.0.0.1",
      port: 0,
      socket: { data: () => served.resolve() },
    });
    const client = await Bun.connect({ hostname: "127.0.0.1", port: server.port, socket: { data() {} } });
    let isServed = false;
    const goOn = (): void => {
      if (!isServed) clock.endOfTurn(goOn);
    };
    goOn();
    client.write("x");
    await served.promise;
    isServed = true;
    client.end();
    server.stop(true);
  });

  test("works again in later turns", async () => {
    const clock = systemClock();
    for (let turn = 0; turn < 3; turn++) await new Promise<void>((resolve) => clock.endOfTurn(resolve));
    expect(clock.nowMs()).toBeGreaterThan(0);
  });

  test("runs the remaining callbacks after one that throws", async () => {
    const script = `
      import { systemClock } from ${JSON.stringify(`${import.meta.dir}/system-clock.ts`)};
      process.on("uncaughtException", (error) => console.log("uncaught:", error.message));
      const clock = systemClock();
      clock.endOfTurn(() => { throw new Error("broken"); });
      clock.endOfTurn(() => console.log("still here"));
    `;
    const child = Bun.spawn([process.execPath, "-e", script], { stdout: "pipe", stderr: "inherit" });
    expect(await new Response(child.stdout).text()).toBe("uncaught: broken\nstill here\n");
  });
});

test("a timer fires once and not early, a cancelled one never", async () => {
  const clock = systemClock();
  const start = clock.nowMs();
  let cancelledFired = false;
  const cancelled = clock.timer(1, () => {
    cancelledFired = true;
  });
  cancelled.cancel();
  await new Promise<void>((resolve) => void clock.timer(20, resolve));
  // The event loop counts whole milliseconds.
  expect(clock.nowMs() - start).toBeGreaterThanOrEqual(19);
  expect(cancelledFired).toBe(false);
});

test("both clocks advance", () => {
  const clock = systemClock();
  const before = clock.nowMs();
  expect(clock.nowMs()).toBeGreaterThanOrEqual(before);
  const [earlierMs, wallMs, laterMs] = [Date.now(), clock.wallMs(), Date.now()];
  expect(wallMs).toBeWithin(earlierMs, laterMs + 1);
});
