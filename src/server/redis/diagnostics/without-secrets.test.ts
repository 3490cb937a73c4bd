import { expect, test } from "bun:test";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { withoutSecrets } from "./without-secrets.ts";

test.each([
  ["auth", "AUTH pw", "AUTH ***"],
  ["auth", "auth app pw", "auth *** ***"],
  ["hello", "HELLO 3 AUTH app pw SETNAME x", "HELLO 3 AUTH *** *** *** ***"],
  ["hello", "HELLO auth app pw", "HELLO auth *** ***"],
  ["hello", "HELLO 3 SETNAME x", "HELLO 3 SETNAME x"],
  ["acl|setuser", "ACL SETUSER app on >pw", "ACL SETUSER *** *** ***"],
  ["config|set", "CONFIG SET requirepass pw port 1", "CONFIG SET requirepass *** *** ***"],
  ["config|set", "CONFIG SET hz 1 requirepass=pw x", "CONFIG SET hz 1 *** ***"],
  ["config", "CONFIG SET requirepass=pw", "CONFIG SET ***"],
  ["acl", "ACL SETUSER,app,>pw", "ACL ***"],
  ["acl|dryrun", "ACL DRYRUN app AUTH pw", "ACL DRYRUN app AUTH ***"],
  ["set", "SET auth pw", "SET auth pw"],
])("%s: %s is shown as %s", (name, command, shown) => {
  const words = withoutSecrets(name, command.split(" ").map(utf8)).map(fromUtf8);
  expect(words.join(" ").replaceAll("(redacted)", "***")).toBe(shown);
});
