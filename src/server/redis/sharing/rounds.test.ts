import { expect, test } from "bun:test";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../../protocol/errors.ts";
import type { ClientResponse, RedisClients } from "../../../../protocol/messages.ts";
import { MemoryLog } from "../../../../test/support/server/memory-log.ts";
import { VirtualClock } from "../../../../test/support/virtual-clock.ts";
import { Pauses } from "../../../time/pauses.ts";
import { type RoundDependencies, Rounds } from "./rounds.ts";

const WAIT_MS = 1000;
const LATE_MS = 4 * WAIT_MS;
const REQUEST = { subject: "killClients", name: new Uint8Array(0), content: new Uint8Array(0) } as const;
const ONE: ClientResponse = { kind: "integer", value: 1n };

/** Node n2 responds at once, and n3 after `LATE_MS` with `late.response`, if that is set. */
function setUp() {
  const clock = new VirtualClock();
  const log = new MemoryLog();
  const late: { response?: ClientResponse } = {};
  const execute = ({ node }: RedisClients, sink: ReplySink): void => {
    const { response } = late;
    if (node === "n2") sink.reply(0, ONE);
    else if (response !== undefined) clock.timer(LATE_MS, () => sink.reply(0, response));
  };
  const nodes = ["n1", "n2", "n3"].map((id) => ({ id, isUp: true }));
  const rounds = new Rounds({
    clock,
    log,
    handler: { execute },
    cluster: { self: "n1", topology: () => ({ nodes }) },
    pauses: new Pauses(clock),
    unheardMs: () => LATE_MS,
    waitMs: WAIT_MS,
  } as unknown as RoundDependencies);
  /** Returns the kinds of the responses that have arrived by the end of the round. */
  const ask = async (method: "run" | "gather"): Promise<string[]> => {
    const kinds: string[] = [];
    let result: string[] | undefined;
    const collect = ({ kind }: ClientResponse): boolean => kinds.push(kind) < 0;
    const done = (): void => {
      result = [...kinds];
    };
    if (method === "run") rounds.run(rounds.otherNodes(), REQUEST, collect, done);
    else rounds.gather(REQUEST, collect, done);
    await clock.until(() => result !== undefined);
    return result!;
  };
  return { log, late, ask };
}

test("a round with a deadline logs a late node once", async () => {
  const { log, ask } = setUp();
  expect([await ask("run"), await ask("run")]).toEqual([["integer"], ["integer"]]);
  expect(log.lines).toEqual([expect.stringContaining('"node":"n3"')]);
});

test("gather waits for a late node, even if it has missed a deadline before", async () => {
  const { late, ask } = setUp();
  await ask("run");
  late.response = ONE;
  expect(await ask("gather")).toEqual(["integer", "integer"]);
});

test("gather logs a lost node once, and again after it has responded", async () => {
  const { log, late, ask } = setUp();
  const lost = errorResponse("UNAVAILABLE", "no response within 5000 ms");
  const lines: number[] = [];
  for (const response of [lost, lost, ONE, lost]) {
    late.response = response;
    expect(await ask("gather")).toEqual(["integer", response.kind]);
    lines.push(log.lines.length);
  }
  expect(lines).toEqual([1, 1, 1, 2]);
});
