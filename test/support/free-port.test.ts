import { expect, test } from "bun:test";
import { freePorts } from "./free-port.ts";

test("no port is one that the released nodes remember", () => {
  expect(freePorts(12_000).filter((port) => port > 17_400 && port < 17_500)).toEqual([]);
});

test("another process gets none of the ports that this one has just got", () => {
  const own = new Set(freePorts(100));
  const code = `console.log(JSON.stringify(require("./free-port.ts").freePorts(12_000)))`;
  const { stdout } = Bun.spawnSync([process.execPath, "-e", code], { cwd: import.meta.dir });
  const others = JSON.parse(stdout.toString());
  expect(others).toHaveLength(12_000);
  expect(others.filter((port: number) => own.has(port))).toEqual([]);
});
