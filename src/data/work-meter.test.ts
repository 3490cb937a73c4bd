import { expect, test } from "bun:test";
import { onGarbage } from "../lib/garbage.ts";
import { cpuLimitsOf } from "../settings/timings.ts";
import { WorkMeter } from "./work-meter.ts";

function setUp() {
  const time = { nowMs: 0, cpuMs: 0 };
  const clock = { nowMs: () => time.nowMs, cpuMs: () => time.cpuMs };
  const meter = new WorkMeter(
    clock,
    { commandCpuMs: 100, scriptCpuMs: 200, transactionCpuMs: 100_000, heldBytesMax: 1000 },
    () => {},
  );
  const compute = (ms: number) => {
    meter.check();
    time.nowMs += ms;
    time.cpuMs += ms;
    meter.check();
  };
  return { time, meter, compute };
}

test("only CPU time counts, so a process that is paused for 40 s aborts nothing", () => {
  const { time, meter, compute } = setUp();
  meter.measure(() => {
    compute(50);
    time.nowMs += 40_000;
    compute(50);
    expect(() => compute(1)).toThrow(
      /^the command ran for more than 100 ms of CPU time; .* --command-cpu-ms$/,
    );
  });
});

test("a script has its own limit", () => {
  const { meter, compute } = setUp();
  meter.measure(() => {
    meter.enterScript();
    compute(200);
    expect(() => compute(1)).toThrow(/^the script ran for more than 200 ms of CPU time; .* --script-cpu-ms$/);
  });
});

test("allowances cover many cheap commands, but are not saved for an expensive one", () => {
  const { meter, compute } = setUp();
  meter.measure(() => {
    for (let i = 0; i < 1000; i++) {
      meter.allow(10);
      compute(1);
    }
    compute(99);
    expect(() => compute(2)).toThrow("more than 100 ms");
  });
});

test.each([
  [2000, 110],
  [1_000_000, 166],
])("%d new items raise the limit of a command to %d ms", (items, limitMs) => {
  const { meter, compute } = setUp();
  meter.measure(() => {
    for (let i = 0; i < items; i++) meter.addedItem();
    compute(limitMs);
    expect(() => compute(1)).toThrow(`more than ${limitMs} ms`);
  });
});

test("a nested measurement does not count toward the enclosing one, and no limit applies outside of both", () => {
  const { meter, compute } = setUp();
  meter.measure(() => {
    compute(90);
    meter.measure(() => compute(100));
    meter.exempt(() => compute(1000));
    compute(10);
    expect(() => compute(1)).toThrow("100 ms");
  });
  expect(() => compute(1000)).not.toThrow();
});

test("held memory is limited for each measurement", () => {
  const { meter } = setUp();
  for (let i = 0; i < 2; i++) {
    meter.measure(() => {
      for (const bytes of [1000, -400, 400]) meter.hold(bytes);
      expect(() => meter.hold(1)).toThrow("may hold at most 1000 bytes");
    });
  }
});

test("charged work starts collections of garbage, whose time counts only beyond half the limit", () => {
  const { time, meter } = setUp();
  let collections = 0;
  onGarbage(1024 * 1024, () => {
    collections++;
    time.nowMs += 10;
    time.cpuMs += 10;
    return true;
  });
  try {
    const endless = () => {
      for (let i = 0; i < 100_000; i++) meter.chargeBytes();
    };
    expect(() => meter.measure(endless)).toThrow("more than 100 ms");
  } finally {
    onGarbage(Number.POSITIVE_INFINITY, () => false);
  }
  expect(collections).toBe(16);
});

test("the real time of a long transaction follows its own limit, and not that of its scripts", () => {
  const { usual, long } = cpuLimitsOf({ scriptCpuMs: 2000 });
  const limits = { ...usual, heldBytesMax: 0, long: { ...long, mutationsMax: 0 } };
  let nowMs = 0;
  const meter = new WorkMeter({ nowMs: () => nowMs, cpuMs: () => nowMs / 2 }, limits, () => {});
  const endless = () => {
    meter.enterScript();
    for (; ; nowMs++) {
      meter.allow(1);
      meter.check();
    }
  };
  expect(() => meter.measure(endless, () => {})).toThrow("more than 45000 ms of real time");
});

/** Runs an endless script on a node that gets a fiftieth of a CPU. */
function starve(given: Parameters<typeof cpuLimitsOf>[0]): void {
  const { usual, long } = cpuLimitsOf(given);
  let nowMs = 0;
  const clock = { nowMs: () => nowMs, cpuMs: () => nowMs / 50 };
  const meter = new WorkMeter(clock, { ...usual, heldBytesMax: 0, long }, () => {});
  const endless = (): void => {
    meter.enterScript();
    for (; ; nowMs += 100) meter.check();
  };
  meter.measure(endless, () => expect.unreachable("the step has become long"));
}

test.each([{}, { scriptCpuMs: 3000 }, { scriptCpuMs: 45_000 }])(
  "with the limits %j, a script that lacks CPU time ends after 45 s",
  (given) => {
    expect(() => starve(given)).toThrow(
      "the script ran for more than 45000 ms of real time, but got only 902 ms of CPU time; nothing was changed. Divide the work, or give the node more CPU time or a faster disk",
    );
  },
);

test("a CPU limit above 45 s turns the limit on real time off", () => {
  expect(() => starve({ scriptCpuMs: 50_000 })).toThrow("more than 50000 ms of CPU time");
});
