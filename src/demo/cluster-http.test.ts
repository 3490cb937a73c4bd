import { expect, test } from "bun:test";
import { parseAddress } from "../lib/address.ts";
import { DEFAULT_PORT } from "../settings/config.ts";
import { withHttpPorts } from "./cluster-http.ts";

test("the default cluster leaves four-digit ports such as 8001 to further clusters", () => {
  const [node] = withHttpPorts(
    [{ id: "n1", address: `127.0.0.1:${DEFAULT_PORT}`, directory: "n1", args: [] }],
    undefined,
  );
  expect(parseAddress(node!.httpAddress)!.port).toBeGreaterThan(9999);
});
