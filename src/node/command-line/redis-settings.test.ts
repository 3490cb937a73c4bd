import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseClusterOptions } from "../../demo/cluster-options.ts";
import { parseNodeConfig } from "./node-arguments.ts";
import type { Variables } from "./settings-variables.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-redis-settings-"));
afterAll(() => rmSync(directory, { recursive: true }));

/** The error, or the warnings of a node that would start. */
function messageOf(argv: readonly string[], variables: Variables = {}): string | readonly string[] {
  const parsed = parseNodeConfig([...argv, "--id", "n1"], undefined, undefined, variables);
  return parsed.kind === "stop" ? parsed.text : parsed.warnings;
}

function file(content: string): string {
  const path = join(directory, "redis.conf");
  writeFileSync(path, content);
  return path;
}

test.each([
  ["requirepass", "hunter2", "flotilla user set default --new-password"],
  ["maxmemory", "1gb", "--max-size"],
  ["maxmemory-policy", "allkeys-lru", "--when-full"],
  ["appendonly", "yes", "every write is on disk"],
  ["save", "60 1", "flotilla backup"],
  ["bind", "0.0.0.0", "use --host"],
  ["dir", "/var/lib/redis", "use --data"],
  ["replicaof", "10.0.0.1 6379", "--join"],
  ["tls-cert-file", "a.crt", "--tls-cert,"],
  ["hz", "10", "no counterpart"],
])("the counterpart of %s is named, wherever it is set", (name, value, counterpart) => {
  const conf = `\ufeff# a = b\r\nport 6379\r\n\r\n${name.toUpperCase()} ${value}\r\n`;
  const messages = [
    messageOf([`--${name}`, ...value.split(" ")]),
    messageOf([`--${name}=${value}`]),
    messageOf(["--config", file(`${name} = "${value}"`)]),
    messageOf(["--config", file(conf)]),
    messageOf([file(conf)]),
    String(messageOf([], { [`FLOTILLA_NODE_${name.toUpperCase().replaceAll("-", "_")}`]: value })),
  ];
  for (const message of messages) {
    expect(message).toContain(counterpart);
    expect(message).not.toContain(value);
  }
  expect(() => parseClusterOptions([`--${name}`, value])).toThrow(counterpart);
});

test("the settings of a redis.conf are grouped by their counterparts", () => {
  const path = file("port 6379\nhz 10\nbind ::1\nbind 127.0.0.1\nset-proc-title yes\n");
  expect(messageOf([path])).toBe(
    [
      `${path} is a configuration file of Redis; replace it with flags, or with a TOML file for --config:`,
      "  port: use --port",
      "  hz, set-proc-title: Flotilla has no counterpart",
      "  bind: use --host",
    ].join("\n"),
  );
});

test("a TOML file that lacks one equals sign is not taken for a redis.conf", () => {
  expect(messageOf(["--config", file('host = "a"\nport 7001')])).toContain("Invalid TOML");
});
