import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseClusterOptions } from "../../demo/cluster-options.ts";
import { NODE_SETTINGS } from "../../settings/node-settings.ts";
import { withDefaults } from "../../settings/plain-settings.ts";
import { flagOf } from "../../settings/setting.ts";
import { parseNodeConfig } from "./node-arguments.ts";
import { allSettings, Settings } from "./setting-flags.ts";
import { type Variables, variableOf } from "./settings-variables.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-variables-"));
afterAll(() => rmSync(directory, { recursive: true }));

function parse(variables: Variables, ...args: string[]) {
  return parseNodeConfig(args, undefined, undefined, { FLOTILLA_NODE_ID: "n1", ...variables });
}

test("every setting has a variable", () => {
  const variables = Object.fromEntries(
    Object.keys(NODE_SETTINGS).map((key) => [variableOf(flagOf(key)), "1"]),
  );
  const settings = new Settings({}, undefined, variables);
  expect(allSettings().map((key) => settings.nameOf(key))).toEqual(Object.keys(variables));
});

test("a flag overrides a variable, and a variable overrides the file unless it is empty", () => {
  const path = join(directory, "node.toml");
  writeFileSync(path, "port = 1\nshards = 1\nreplicas = 1\nrequire-auth = true");
  const variables = {
    FLOTILLA_NODE_CONFIG: path,
    FLOTILLA_NODE_PORT: "2",
    FLOTILLA_NODE_SHARDS: "2",
    FLOTILLA_NODE_REPLICAS: "",
    FLOTILLA_NODE_REQUIRE_AUTH: "false",
  };
  expect(parse(variables, "--port", "3")).toMatchObject({
    config: { port: 3, shards: 2, replicas: 1, requireAuth: false },
  });
});

test.each<[string, string, Variables, string[], boolean]>([
  ["nothing", "", {}, [], true],
  ["the preset redis", 'preset = "redis"', {}, [], true],
  ["the preset cluster", "", { FLOTILLA_NODE_PRESET: "cluster" }, [], false],
  ["the preset cluster and an exception", 'preset = "cluster"', {}, ["--report-standalone"], true],
  ["a flag", "", {}, ["--no-report-standalone"], false],
  ["a variable", "", { FLOTILLA_NODE_REPORT_STANDALONE: "false" }, [], false],
  ["a switch in the file", "report-standalone = false", {}, [], false],
  ["--redirect moved", 'preset = "redis"', {}, ["--redirect", "moved"], false],
])("whether a node reports a single Redis with %s", (_, line, variables, flags, reportStandalone) => {
  const path = join(directory, "node.toml");
  writeFileSync(path, line);
  const parsed = parse(variables, "--config", path, ...flags);
  expect(parsed.kind === "run" && withDefaults(parsed.config)).toMatchObject({
    reportStandalone,
    pipelineOrder: "connection",
  });
});

test("a local cluster passes the preset and its exceptions on to its nodes", () => {
  const flags = ["--preset", "redis", "--no-report-standalone"];
  expect(parseClusterOptions(flags).nodeFlags.slice(-flags.length)).toEqual(flags);
});

test.each(["true", "TRUE", "1", "yes", "on"])("%s turns a switch on", (value) => {
  expect(parse({ FLOTILLA_NODE_REQUIRE_AUTH: value })).toMatchObject({ config: { requireAuth: true } });
});

test("white space around a value is ignored, such as the line ending of a file", () => {
  expect(
    parse({
      FLOTILLA_NODE_DATA: " my data\r",
      FLOTILLA_NODE_REQUIRE_AUTH: "true\n",
      FLOTILLA_NODE_JOIN: "\r",
    }),
  ).toMatchObject({ config: { dataDirectory: "my data", requireAuth: true } });
});

test.each<[Variables, string]>([
  [{ FLOTILLA_NODE_PORT: "x" }, 'FLOTILLA_NODE_PORT must be a number from 1 to 65535, found "x"'],
  [{ FLOTILLA_NODE_PORT: "--help" }, "FLOTILLA_NODE_PORT must be a number"],
  [{ FLOTILLA_NODE_JOIN: "tcp://a" }, "FLOTILLA_NODE_JOIN must look like host:port"],
  [{ FLOTILLA_NODE_REQUIRE_AUTH: "ture" }, "FLOTILLA_NODE_REQUIRE_AUTH must be true or false"],
  [{ FLOTILLA_NODE_DATA: '"/data"' }, "FLOTILLA_NODE_DATA has quotes around its value"],
  [{ FLOTILLA_NODE_DATA: "'/data'\r" }, "FLOTILLA_NODE_DATA has quotes around its value"],
  [{ FLOTILLA_NODE_REQUIRES_AUTH: "1" }, "did you mean FLOTILLA_NODE_REQUIRE_AUTH?"],
  [{ FLOTILLA_NODE_HEARTBEAT_MS: "75" }, "FLOTILLA_NODE_HEARTBEAT_MS (75) must be a multiple of --tick-ms"],
  [
    { FLOTILLA_NODE_JOIN: "a:1", FLOTILLA_NODE_PEERS: "n1=a:2" },
    "FLOTILLA_NODE_JOIN and FLOTILLA_NODE_PEERS exclude",
  ],
])("%j is refused with the variable's name", (variables, text) => {
  expect(parse(variables)).toEqual({ kind: "stop", exitCode: 2, text: expect.stringContaining(text) });
});

test.each([
  ["FLOTILLA_NODE_IP", "unknown variable FLOTILLA_NODE_IP; unset it, or rename it"],
  [
    "FLOTILLA_REQUIRE_AUTH",
    "a node does not read FLOTILLA_REQUIRE_AUTH; rename it to FLOTILLA_NODE_REQUIRE_AUTH, or unset it",
  ],
])("%s is refused without its value", (name, text) => {
  expect(parse({ [name]: "hidden" })).toEqual({ kind: "stop", exitCode: 2, text });
});

test.each(["FLOTILLA", "FLOTILLA_NODE", "FLOTILLA_NODE_HTTP"])(
  "the variables of clients and of a Kubernetes service %s are ignored",
  (service) => {
    const variables = {
      FLOTILLA_TLS_CA: "ca.crt",
      [`${service}_PORT`]: "tcp://192.0.2.1:7001",
      [`${service}_PORT_7001_TCP`]: "tcp://192.0.2.1:7001",
      [`${service}_PORT_7001_TCP_PROTO`]: "tcp",
      [`${service}_PORT_7001_TCP_PORT`]: "7001",
      [`${service}_PORT_7001_TCP_ADDR`]: "192.0.2.1",
      [`${service}_SERVICE_HOST`]: "192.0.2.1",
      [`${service}_SERVICE_PORT`]: "7001",
      [`${service}_SERVICE_PORT_HTTPS`]: "8001",
    };
    expect(parse(variables)).toEqual(parse({}));
  },
);
