import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { labelsAmong } from "./other-members.ts";
import type { Services } from "./services.ts";

/**
 * `members` has entries such as `n1=name` or `n1=name/label`. Names that begin with `here` are this
 * machine's.
 */
async function hostLabelOf(self: string, members: string, labels = {}): Promise<string | undefined> {
  const known = members.split(" ").map((entry) => {
    const [id, name, host] = entry.split(/[=/]/);
    return { id: nodeId(id!), address: `${name}:7001`, labels: host === undefined ? {} : { host } };
  });
  const [id, name] = self.split("=");
  const services = {
    config: { id, address: `${name}:7001`, host: "0.0.0.0", port: 7001, members: [], labels },
    env: { clock: new VirtualClock(), transport: { resolve: async (host: string) => [host] } },
    enforcement: { isOwnAddress: (ip: string) => ip.startsWith("here") },
  };
  return (await labelsAmong(services as unknown as Services, known)).host;
}

test.each([
  ["is alone on its machine", "n1=here", "n1=here n2=far", undefined],
  ["shares its name", "n2=here", "n1=here n2=here n3=far", undefined],
  ["starts first of two", "n1=here1", "n1=here1 n2=here2", undefined],
  ["starts second of two", "n2=here2", "n1=here1 n2=here2", "here1"],
  ["joins with a lower id", "n0=here0", "n1=here1 n2=far", "here1"],
  ["restarts after that join", "n0=here0", "n0=here0/here1 n1=here1", "here1"],
  ["restarts beside the node that joined", "n1=here1", "n0=here0/here1 n1=here1", undefined],
  ["has a neighbor with a label", "n1=here", "n1=here n2=here/rack", "rack"],
  ["has moved away from its neighbor", "n0=here0", "n0=here0/far n1=far", undefined],
])("the label host of a node that %s", async (_what, self, members, label) => {
  expect(await hostLabelOf(self, members)).toBe(label);
});

test("a configured label stays", async () => {
  expect(await hostLabelOf("n2=here2", "n1=here1 n2=here2", { host: "own" })).toBe("own");
});
