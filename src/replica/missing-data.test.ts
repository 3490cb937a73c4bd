import { expect, mock, test } from "bun:test";
import { foundedBy, n1, n2, Solo } from "../../test/support/raft/solo.ts";
import { MissingData } from "./missing-data.ts";

test.each([
  ["one of two voters", true, [n1, n2]],
  ["a new replica that knows no voters yet", true, []],
  ["the only voter", false, [n1]],
])("%s gives up its damaged data: %p", (_, givesUp, voters) => {
  const { core } = new Solo({ membership: foundedBy(...voters) });
  const state = { hasData: true, index: 0, loseData: mock() };
  const missing = new MissingData(
    { self: n1, damage: {}, log: { warn() {} } } as never,
    { core, state, close() {}, wake() {} } as never,
  );
  expect(missing.tryLose()).toBe(givesUp);
  expect(state.loseData).toHaveBeenCalledTimes(Number(givesUp));
});
