/** `flotilla bench` against a node that requires TLS and a login. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { type Client, connect } from "../../src/client/client.ts";
import { ROOT } from "../house/source-files.ts";
import { TestCertificates } from "../support/certificates.ts";
import { CommandProcess } from "../support/command-process.ts";
import { freePorts } from "../support/free-port.ts";
import { initialLogin } from "../support/initial-password.ts";
import { NodeProcess } from "../support/node-process.ts";

const certificates = new TestCertificates("n1");
const { ca, cert, key } = certificates.files("n1");
const node = new NodeProcess("n1", freePorts(1)[0]!, [
  ...["--data", join(certificates.directory, "data"), "--shards", "2", "--require-auth", "--require-tls"],
  ...["--tls-ca", ca, "--tls-cert", cert, "--tls-key", key],
]);
let admin: Client;

beforeAll(async () => {
  await node.start();
  const tls = { ca: certificates.texts().ca! };
  const local = await connect({ tls, ...initialLogin(node) });
  await local.setUser("admin", ["on", ">secret", "allkeys", "+@all"]).finally(() => local.close());
  admin = await connect(node.address, { tls, user: "admin", password: "secret" });
  await admin.setUser("app", ["on", ">secret", "~app:*", "+@read", "+@write"]);
});

afterAll(async () => {
  admin.close();
  await node.kill();
  certificates.remove();
});

function bench(flags: string, password = "secret"): CommandProcess {
  const variables = [
    `FLOTILLA_ADDR=${node.address}`,
    `FLOTILLA_TLS_CA=${ca}`,
    `FLOTILLA_PASSWORD=${password}`,
  ];
  const args = `bench --seconds 0.1 --warmup 0 --keys 20 ${flags}`.split(" ");
  return new CommandProcess(
    ["env", ...variables, process.execPath, join(ROOT, "src/bin/flotilla.ts"), ...args],
    certificates.directory,
  );
}

test("the load stays under its prefix, shows progress, and reports percentiles after Ctrl-C", async () => {
  await admin.put("key0000000000001", "mine");
  const run = bench("--user admin --load-keys --rate 200 --seconds 30");
  await run.says(/\d s +\d+ ops\/s/);
  run.process.kill("SIGINT");
  expect(await run.exitCode()).toBe(0);
  expect(run.out).toMatch(/p50 .* p99 .* p99\.9 .* max /);
  expect(run.out).not.toContain("in 30 s");
  expect(run.err).toContain("delete --prefix flotilla-bench:key0");
  expect(await admin.getText("key0000000000001")).toBe("mine");
  expect(await Array.fromAsync(admin.scan({ prefix: "flotilla-bench:key0" }))).toHaveLength(20);
});

test.each([
  ["binary", "e"],
  ["resp", "a"],
])("a limited user measures within its own keys over %s", async (protocol, workload) => {
  const run = bench(
    `--user app --key-prefix app:${protocol}: --protocol ${protocol} --workload ${workload} --json`,
  );
  expect(await run.exitCode()).toBe(0);
  expect(JSON.parse(run.out)).toMatchObject({ protocol, errors: 0 });
  expect(await admin.get(`app:${protocol}:key0000000000019`)).toHaveLength(100);
});

test.each([
  ["--user admin", "wrong", 1, "the password is wrong"],
  ["--user admin --protocol resp", "wrong", 1, "WRONGPASS"],
  ["--user app", "secret", 1, "DENIED"],
  ["--addr nowhere", "", 2, "must be host:port"],
])("%s with the password %j fails with an explanation", async (flags, password, exitCode, text) => {
  const run = bench(flags, password);
  expect(await run.exitCode()).toBe(exitCode);
  expect(run.out + run.err).toContain(text);
});
