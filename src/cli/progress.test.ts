import { expect, test } from "bun:test";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { ProgressReporter } from "./progress.ts";

function reporter(asJson: boolean, columns?: number) {
  const clock = new VirtualClock();
  const written: string[] = [];
  const write = (text: string): void => void written.push(text);
  return { clock, written, progress: new ProgressReporter(clock, { asJson, columns: () => columns, write }) };
}

test("a terminal has one line that fits, and is clean at the end", () => {
  const { clock, written, progress } = reporter(false, 40);
  progress.begin("importing", "bytes", 4096);
  progress.advance(1024);
  clock.advance(250);
  progress.end();
  clock.advance(10_000);
  expect(written).toEqual(["\r\x1b[Kimporting: 1.0 KiB of 4.0 KiB (25%), 4.", "\r\x1b[K"]);
});

test("a pipe gets a line every five seconds, without time left beyond the total", () => {
  const { clock, written, progress } = reporter(false);
  progress.begin("exporting", "keys", 15_000);
  progress.advance(5000);
  clock.advance(5000);
  progress.advance(15_000);
  clock.advance(5000);
  expect(written).toEqual([
    "exporting: 5,000 keys of 15,000 keys (33%), 1,000 keys/s, 10.0 s left\n",
    "exporting: 20,000 keys, 2,000 keys/s\n",
  ]);
});

test("with --json, the lines are JSON on a terminal too", () => {
  const { clock, written, progress } = reporter(true, 80);
  progress.begin("exporting", "keys");
  clock.advance(5000);
  expect(written.map((line) => JSON.parse(line))).toEqual([
    { event: "progress", phase: "exporting", unit: "keys", done: 0, total: null, perSecond: 0, leftMs: null },
  ]);
});
