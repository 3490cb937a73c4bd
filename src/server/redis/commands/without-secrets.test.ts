import { expect, test } from "bun:test";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { commandIn } from "../../../redis/command.ts";
import { withoutSecrets } from "../../../redis/without-secrets.ts";
import { findCommand, unknownCommand } from "./command-table.ts";

test.each([
  ["AUTH pw", "AUTH ***"],
  ["auth app pw", "auth *** ***"],
  ["HELLO 3 AUTH app pw SETNAME x", "HELLO 3 AUTH *** *** *** ***"],
  ["HELLO auth app pw", "HELLO auth *** ***"],
  ["HELLO 3 SETNAME x", "HELLO 3 SETNAME x"],
  ["ACL SETUSER app on >pw", "ACL SETUSER *** *** ***"],
  ["CONFIG SET requirepass pw port 1", "CONFIG SET requirepass *** *** ***"],
  ["CONFIG SET hz 1 requirepass=pw x", "CONFIG SET hz 1 *** ***"],
  ["CONFIG SET requirepass=pw", "CONFIG SET ***"],
  ["ACL SETUSER,app,>pw", "ACL ***"],
  ["ACL DRYRUN app AUTH pw", "ACL DRYRUN app AUTH ***"],
  ["SENTINEL SET mymaster auth-pass pw", "SENTINEL SET mymaster auth-pass ***"],
  ["SET auth pw", "SET auth pw"],
  ["MEMORY USAGE token:1", "MEMORY USAGE token:1"],
  ["CLIENT SETNAME login-service", "CLIENT SETNAME login-service"],
])("%s is shown as %s", (command, shown) => {
  const args = command.split(" ").map(utf8);
  const words = withoutSecrets(commandIn(findCommand(args[0]!)!, args), args).map(fromUtf8);
  expect(words.join(" ").replaceAll("(redacted)", "***")).toBe(shown);
});

test("the error for an unknown command quotes the arguments before a password", () => {
  expect(unknownCommand("MIGRATE h 1 AUTH pw".split(" ").map(utf8))).toBe(
    "ERR unknown command 'MIGRATE', with args beginning with: 'h' '1' 'AUTH' '(redacted)' ",
  );
});
