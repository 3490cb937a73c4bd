import { expect, test } from "bun:test";
import { freePorts } from "./free-port.ts";

test("ports are consecutive, and none is one that the released nodes remember", () => {
  for (let i = 0; i < 200; i++) {
    const ports = freePorts(60);
    expect(ports).toEqual(ports.map((_, at) => ports[0]! + at));
    expect(ports.filter((port) => port > 17_400 && port < 17_500)).toEqual([]);
  }
});

test("another process gets none of the ports that this one has just got", () => {
  const own = new Set(freePorts(100));
  const code = `console.log(JSON.stringify(Array.from({ length: 12_000 }, () => require("./free-port.ts").freePorts(1)[0])))`;
  const { stdout } = Bun.spawnSync([process.execPath, "-e", code], { cwd: import.meta.dir });
  const others = JSON.parse(stdout.toString());
  expect(others).toHaveLength(12_000);
  expect(others.filter((port: number) => own.has(port))).toEqual([]);
});
