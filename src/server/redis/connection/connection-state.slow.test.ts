import { expect, test } from "bun:test";
import { eventually } from "../../../../test/support/eventually.ts";
import { BinaryClient } from "../../../../test/support/server/binary-client.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { utf8 } from "../../../lib/bytes.ts";

const start = serverPerTest();

test("no request runs as the former user after a login that was put off", async () => {
  const { port, handler } = await start();
  using admin = await RespClient.connect(port);
  await admin.call("ACL", "SETUSER", "app", "on", ">secret", "~app:*", "+@all");
  await eventually("the node puts off logins", async () => {
    using guesser = await RespClient.connect(port);
    return (await guesser.call("AUTH", "app", "wrong")).startsWith("-TRYAGAIN");
  });
  for (const login of ["AUTH app secret", "HELLO 3 AUTH app secret"]) {
    using client = await RespClient.connect(port);
    client.raw.write(`${login}\r\nSET k 1\r\n`);
    expect(await client.next()).toStartWith("-TRYAGAIN");
    await expect(client.next()).rejects.toThrow("the connection ended");
  }
  const binary = await BinaryClient.connect(port);
  binary.send({ kind: "authenticate", user: "app", password: utf8("secret") }, 1);
  binary.send({ kind: "ping" }, 2);
  expect(await binary.next()).toMatchObject({ id: 1, response: { error: "OVERLOADED" } });
  expect(await binary.raw.end()).toBe("");
  expect(await handler.keys()).toEqual([]);
});
