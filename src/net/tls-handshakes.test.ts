import { expect, test } from "bun:test";
import { timeBudget } from "../../test/support/work-meters.ts";
import { TlsHandshakes } from "./tls-handshakes.ts";

test("a turn begins three handshakes, the newest first, and skips the clients that have left", () => {
  const ends: (() => void)[] = [];
  const handshakes = new TlsHandshakes(
    timeBudget({ nowMs: () => 0, endOfTurn: (end) => void ends.push(end) }),
  );
  const begun: number[] = [];
  for (let client = 0; client < 8; client++) handshakes.add(() => client !== 1 && begun.push(client) > 0);
  const turns: number[][] = [];
  while (ends.length > 0) {
    for (const end of ends.splice(0)) end();
    if (begun.length > 0) turns.push(begun.splice(0));
  }
  expect(turns).toEqual([[7, 0, 2], [6, 3, 4], [5]]);
});
