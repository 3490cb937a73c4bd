import { expect, test } from "bun:test";
import { parseNodeConfig } from "./command-line/node-arguments.ts";
import { loopbackWarning } from "./loopback-warning.ts";

const HOSTS: Readonly<Record<string, string>> = {
  own: "127.0.1.1",
  alias: "127.0.0.2",
  localhost: "127.0.0.1",
  other: "192.0.2.2",
};

function warningOf(flags: string): Promise<string | undefined> {
  const parsed = parseNodeConfig(`--id n1 ${flags}`.split(" "));
  if (parsed.kind !== "run") throw new Error(parsed.text);
  return loopbackWarning(parsed.config, async (host) => [HOSTS[host] ?? host]);
}

test.each([
  ["--peers n1=own:7001,n2=other:7001", "own resolves to the loopback address 127.0.1.1"],
  ["--peers n1=own:7001,n2=unknown:7001", "--host 0.0.0.0 --advertise own:7001"],
  ["--host own --join other:7001", "--host 0.0.0.0 --advertise own:7001"],
  ["--host own", "/etc/hosts"],
  ["--join other:7001", "listens only on 127.0.0.1"],
])("a node with %s is unreachable", async (flags, warning) => {
  expect(await warningOf(flags)).toContain(warning);
});

test.each([
  "--host localhost",
  "--host other",
  "--join localhost:7002",
  "--peers n1=own:7001,n2=alias:7001",
  "--host 0.0.0.0 --peers n1=own:7001,n2=other:7001",
  "--host 127.0.0.1 --advertise own:7001 --join other:7001",
])("a node with %s gets no warning", async (flags) => {
  expect(await warningOf(flags)).toBeUndefined();
});
