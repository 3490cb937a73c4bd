import { expect, test } from "bun:test";
import { parseNodeConfig } from "./command-line/node-arguments.ts";
import { httpOriginOf } from "./http-origin.ts";

test.each([
  ["--port 7001", undefined],
  ["--http-port 80 --host ::1", "http://[::1]:80"],
  ["--http-port 80 --host 0.0.0.0 --advertise n1.test:7001", "http://n1.test:80"],
  ["--http-port 80 --host 10.0.0.1 --http-bind 10.1.0.1", "http://10.1.0.1:80"],
  ["--http-port 80 --host 10.0.0.1 --http-bind 127.0.0.1", undefined],
  ["--http-port 80 --http-advertise kv.test:443 --tls-cert c --tls-key k --tls-ca a", "https://kv.test:443"],
  ["--http-hosts kv.test", expect.stringContaining("needs --http-port")],
  ["--http-port 7001", expect.stringContaining("must differ")],
  ["--http-port 80 --http-hosts kv.test:80", expect.stringContaining("without scheme or port")],
])("the HTTP origin or the usage error of %s", (flags, expected) => {
  const parsed = parseNodeConfig(["--id", "n1", ...flags.split(" ")]);
  expect(parsed.kind === "run" ? httpOriginOf(parsed.config) : parsed.text).toEqual(expected);
});
