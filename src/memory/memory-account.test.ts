import { expect, test } from "bun:test";
import { memoryAccount } from "../../test/support/memory-account.ts";
import { nextRandom } from "../../test/support/seed.ts";
import type { Need } from "./memory-account.ts";
import { STALL_MS_MAX } from "./memory-account.ts";
import { USE, type Use } from "./uses.ts";

const MIB = 1024 * 1024;

function setUp(maxMib: number) {
  const ends: (() => void)[] = [];
  const account = memoryAccount(maxMib * MIB, { endOfTurn: (callback) => void ends.push(callback) });
  const closed: string[] = [];
  const granted: string[] = [];
  let nowMs = 0;
  const connect = (name: string, use: Use = USE.requests, mib = 0) => {
    const holder = {
      movedBytes: 0,
      queuedBytes: 0,
      awaitsClient: false,
      awaitsData: false,
      disconnect() {
        closed.push(name);
        holder.queuedBytes = 0;
        holding.close();
      },
    };
    const holding = account.open(holder);
    holding.add(use, mib * MIB);
    const ask = (bytes: number, need?: Need) => {
      const attempt = () => {
        if (!holding.request(bytes, attempt, need)) return;
        holding.add(USE.requests, bytes);
        granted.push(name);
      };
      attempt();
    };
    const finish = () => {
      holding.set(USE.requests, 0);
      holding.settle();
    };
    return { holder, holding, ask, finish };
  };
  const endTurn = () => {
    for (const end of ends.splice(0)) end();
  };
  const pass = (ms: number, stepMs = 100) => {
    for (const untilMs = nowMs + ms; nowMs <= untilMs; nowMs += stepMs) account.sweep(nowMs);
  };
  return { account, connect, closed, granted, endTurn, pass };
}

test("large requests wait in the order of their arrival, one may borrow, and small ones pass", () => {
  const { account, connect, granted, endTurn } = setUp(10);
  const [a, b, c, d, small] = ["a", "b", "c", "d", "small"].map((name) => connect(name));
  for (const client of [a, b, c]) client!.ask(8 * MIB);
  d!.ask(MIB);
  small!.ask(1000);
  expect(granted).toEqual(["a", "small"]);
  endTurn();
  endTurn();
  expect(granted.slice(2)).toEqual(["b"]);
  a!.finish();
  endTurn();
  expect([granted.length, account.waiting]).toEqual([3, 2]);
  b!.finish();
  endTurn();
  expect(granted.slice(3)).toEqual(["c", "d"]);
});

test("the borrower keeps its right while it resumes, and passes those that wait for it", () => {
  const { connect, granted, endTurn } = setUp(1);
  const [borrower, other] = [connect("borrower", USE.replies, 2), connect("other")];
  borrower.holding.request(MIB, () => {});
  other.ask(MIB);
  borrower.ask(MIB);
  endTurn();
  expect(granted).toEqual(["borrower"]);
  borrower.holding.close();
  const settles = connect("settles");
  connect("full", USE.input, 1);
  endTurn();
  const resume = () => {
    settles.holding.settle();
    settles.ask(MIB);
  };
  settles.holding.request(MIB, resume);
  other.finish();
  endTurn();
  expect(granted).toEqual(["borrower", "other", "settles"]);
});

test("requests that grow in steps all finish, within the account and one largest request", () => {
  const random = nextRandom();
  const STEPS_MAX = 16;
  const { account, connect, endTurn } = setUp(8);
  const clients = Array.from({ length: 100 }, (_, i) => ({
    ...connect(String(i)),
    steps: 1 + random.below(STEPS_MAX),
    isWaiting: false,
  }));
  for (let turn = 0; clients.length > 0; turn++) {
    expect(turn).toBeLessThan(1e6);
    const at = random.below(clients.length);
    const client = clients[at]!;
    const grow = () => {
      client.isWaiting = !client.holding.request(MIB, grow);
      if (client.isWaiting) return;
      client.holding.add(USE.requests, MIB);
      client.steps--;
    };
    if (client.steps === 0) clients.splice(at, 1)[0]!.finish();
    else if (!client.isWaiting && random.below(50) === 0) clients.splice(at, 1)[0]!.holding.close();
    else if (!client.isWaiting) grow();
    if (random.below(4) === 0) endTurn();
    if (account.usedBytes > (8 + STEPS_MAX) * MIB) throw new Error(`${account.usedBytes} bytes are in use`);
  }
  expect([account.usedBytes, account.waiting]).toEqual([0, 0]);
});

test.each([0.3, 1, 3, 8])(
  "any number of slow uploads of %d MiB leave room for smaller ones, and for a reply",
  (mib) => {
    const { account, connect, granted, endTurn } = setUp(109);
    for (let i = 0; i < 500; i++) connect("slow").ask(Math.floor(mib * MIB), "upload");
    endTurn();
    granted.length = 0;
    connect("smaller").ask(Math.floor((mib * MIB) / 3), "upload");
    const [first, second] = [connect("first"), connect("second")];
    for (const reader of [first, second]) reader.ask(8 * MIB);
    endTurn();
    expect(granted).toEqual(["smaller", "first"]);
    first.finish();
    endTurn();
    expect(granted).toEqual(["smaller", "first", "second"]);
    expect(account.usedBytes).toBeLessThan((109 * (1 + 3 / 16) + mib) * MIB);
  },
);

test("clients that wait for data are closed only while they hold more than half of the account", () => {
  const { connect, closed, pass } = setUp(20);
  for (const [name, mib] of Object.entries({ small: 1, large: 9, medium: 8 }))
    connect(name, USE.requests, mib).holder.awaitsData = true;
  connect("waiter").ask(30 * MIB);
  pass(3 * STALL_MS_MAX);
  expect(closed).toEqual(["large"]);
});

test("of the clients that have left, the largest lose their pipelines, and a single one keeps it", () => {
  const { account, connect, closed } = setUp(40);
  for (const [name, mib] of Object.entries({ huge: 30, small: 1, large: 8, medium: 2 })) {
    account.abandon(connect(name, USE.input, mib).holding);
    expect(closed).toEqual(name === "medium" ? ["huge"] : []);
  }
  for (const name of ["a", "b"]) account.abandon(connect(name, USE.input, 6).holding);
  expect(closed).toEqual(["huge", "large"]);
});

test("a client that is alone may subscribe in steps until it fills the account", () => {
  const { holding } = setUp(8).connect("subscriber");
  const sizes = [1, 2, 4, 6, 8, 9];
  expect(sizes.filter((mib) => !holding.keep(USE.subscriptions, mib * MIB))).toEqual([9]);
});

test("stalled clients are closed after ten seconds, largest first, and only as many as needed", () => {
  const { connect, closed, pass } = setUp(20);
  const sizes = { small: 2, large: 6, medium: 4, slow: 7, waitsForNode: 1 };
  const clients = Object.fromEntries(
    Object.entries(sizes).map(([name, mib]) => [name, connect(name, USE.output, mib)]),
  );
  for (const name of ["small", "large", "medium", "slow"]) clients[name]!.holder.awaitsClient = true;
  const wait = (ms: number) => {
    for (let passed = 0; passed < ms; passed += 1000) {
      clients.slow!.holder.movedBytes += 10_000;
      pass(900);
    }
  };
  connect("waiter").ask(8 * MIB);
  wait(STALL_MS_MAX - 1000);
  expect(closed).toEqual([]);
  wait(5 * STALL_MS_MAX);
  expect(closed).toEqual(["large", "medium"]);
});

test("a stalled client stays while there is room, and is not blamed for a pause of the node", () => {
  const { connect, closed, pass } = setUp(20);
  const idle = connect("idle", USE.transactions, 10);
  idle.holder.awaitsClient = true;
  pass(3 * STALL_MS_MAX);
  idle.holder.movedBytes += MIB;
  connect("waiter").ask(11 * MIB);
  pass(4 * STALL_MS_MAX, STALL_MS_MAX);
  expect(closed).toEqual([]);
  pass(STALL_MS_MAX);
  expect(closed).toEqual(["idle"]);
});

test("the subscribers that are furthest behind are closed, but not for the memory of others", () => {
  const { account, connect, closed } = setUp(16);
  for (const [name, mib] of Object.entries({ a: 3, b: 9, c: 5 })) {
    const { holder, holding } = connect(name, USE.messages, mib);
    holder.queuedBytes = mib * MIB;
    holding.messageBytes = mib * MIB;
  }
  const reader = connect("a long reply and one short message");
  reader.holder.queuedBytes = 20 * MIB;
  reader.holding.messageBytes = 100;
  account.shed();
  expect(closed).toEqual(["b"]);
  connect("writer", USE.requests, 30);
  account.shed();
  expect(closed).toEqual(["b", "c"]);
  connect("messages that were not sent yet", USE.messages, 8);
  account.shed();
  expect(closed).toEqual(["b", "c", "a"]);
});

test("beyond the overdraft, clients that read nothing are closed at once", () => {
  const { connect, closed, pass } = setUp(4);
  for (const [name, mib] of Object.entries({ a: 2, b: 4, reads: 5 })) {
    const { holder } = connect(name, USE.output, mib);
    holder.queuedBytes = mib * MIB;
    if (name === "reads") holder.movedBytes = 1;
  }
  pass(0);
  expect(closed).toEqual(["b"]);
});

test("a shared message is charged once, until its last holder has sent it", () => {
  const { account } = setUp(1);
  const message = new Uint8Array(1000);
  const charged = ([1, 1, -1, -1] as const).map((change) => {
    account.share(message, change);
    return account.usedBytes;
  });
  expect(charged).toEqual([1000, 1000, 1000, 0]);
});

test("lasting state is refused if it does not fit, unless it is small or the only one", () => {
  const { connect } = setUp(8);
  const [a, b, c] = ["a", "b", "c"].map((name) => connect(name).holding);
  expect([a!.keep(USE.subscriptions, 9 * MIB), b!.keep(USE.watchedKeys, 2 * MIB)]).toEqual([true, false]);
  a!.close();
  expect([10, 20].map((mib) => b!.keep(USE.transactions, mib * MIB))).toEqual([true, true]);
  expect([MIB, 1000].map((bytes) => c!.keep(USE.transactions, bytes))).toEqual([false, true]);
});

test("a refusal closes the stalled transactions that have caused it", () => {
  const { connect, closed, pass } = setUp(10);
  const abandoned = connect("abandoned", USE.transactions, 9);
  abandoned.holder.awaitsClient = true;
  pass(STALL_MS_MAX);
  expect(closed).toEqual([]);
  const { holding } = connect("healthy");
  expect(holding.keep(USE.transactions, 2 * MIB)).toBe(true);
  expect(holding.keep(USE.transactions, 3 * MIB)).toBe(false);
  holding.set(USE.transactions, 0);
  pass(0);
  expect(closed).toEqual(["abandoned"]);
});

test.each(["transactions", "subscriptions", "watchedKeys"] as const)(
  "one refusal of %s closes enough abandoned transactions for the next attempt, and no other client",
  (use) => {
    const { connect, closed, pass } = setUp(100);
    for (let i = 0; i < 97; i++) connect("abandoned", USE.transactions, 1).holder.awaitsClient = true;
    connect("paused reader", USE.output, 2).holder.awaitsClient = true;
    pass(STALL_MS_MAX);
    const { holding } = connect("healthy");
    const sizes = Array.from({ length: use === "transactions" ? 20 : 10 }, (_, i) => i + 1);
    const attempt = () => sizes.every((mib) => holding.keep(USE[use], mib * MIB));
    expect(attempt()).toBe(false);
    holding.set(USE[use], 0);
    pass(0);
    expect(attempt()).toBe(true);
    expect(closed).toEqual(Array(60).fill("abandoned"));
  },
);

test("a client that subscribes in many steps needs few attempts to displace abandoned transactions", () => {
  const { connect, pass } = setUp(100);
  for (let i = 0; i < 388; i++) connect("abandoned", USE.transactions, 1 / 4).holder.awaitsClient = true;
  pass(STALL_MS_MAX);
  const sizes = Array.from({ length: 320 }, (_, i) => ((i + 1) * MIB) / 8);
  const attempt = () => {
    const { holding } = connect("healthy");
    const hasSucceeded = sizes.every((bytes) => holding.keep(USE.subscriptions, bytes));
    holding.close();
    pass(0);
    return hasSucceeded;
  };
  expect(Array.from({ length: 4 }, attempt)).toEqual([false, false, false, true]);
});

test("a refusal that subscriptions have caused closes no connection", () => {
  const { connect, closed, pass } = setUp(10);
  connect("subscriber", USE.subscriptions, 5);
  connect("paused", USE.transactions, 1).holder.awaitsClient = true;
  pass(STALL_MS_MAX);
  expect(connect("late").holding.keep(USE.subscriptions, MIB)).toBe(false);
  pass(0);
  expect(closed).toEqual([]);
});
