import { expect, test } from "bun:test";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { type SlowCommand, SlowLog } from "./slow-log.ts";

const texts = (entries: SlowCommand[]) => entries.map(({ args }) => args.map((it) => fromUtf8(it)).join(" "));

test("entries keep their arguments while buffers are reused and the limit changes", () => {
  const settings = { slowCommandsMax: 0 };
  const log = new SlowLog(settings);
  let expected: string[] = [];
  for (let i = 0; i < 60; i++) {
    settings.slowCommandsMax = [3, 7, 2, 0, 4, 1][Math.floor(i / 10)]!;
    const earlier = log.newest(100);
    const command = `SET ${i} ${"v".repeat((i * 37) % 129)}`;
    const args = command.split(" ").map(utf8);
    log.add(args, { remote: "", name: "" }, 1, 1);
    for (const argument of args) argument.fill(0);
    expect(texts(earlier)).toEqual(expected);
    expected = [command, ...expected].slice(0, settings.slowCommandsMax);
    for (const count of [0, 2, 100]) expect(texts(log.newest(count))).toEqual(expected.slice(0, count));
  }
});
