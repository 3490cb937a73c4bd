import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { upgradeText } from "../../health/upgrade.ts";
import { versionReply } from "./version.ts";

const PLAIN = { tables: true, colors: false };

function statusOf(
  versions: Readonly<Record<string, string | null>>,
  level: Pick<ClusterStatus, "featureLevel" | "upgrade">,
): ClusterStatus {
  const nodes = Object.entries(versions).map(([id, version]) => ({
    id,
    status: version === null ? null : { version },
    load: null,
  }));
  return { nodes, ...level } as unknown as ClusterStatus;
}

test("version shows the client, the nodes, and what an upgrade waits for", () => {
  const upgrade = { featureLevel: 2, waitsFor: [nodeId("n2"), nodeId("n3")] };
  const reply = versionReply(statusOf({ n1: "0.2.0", n2: "0.1.0", n3: null }, { featureLevel: 1, upgrade }));
  expect(`\n${reply.text(PLAIN)}\n`).toMatchInlineSnapshot(`
    "
    client: Flotilla 0.10.0 (feature level 10)
    cluster: feature level 1
    upgrade incomplete: waits for n2 (0.1.0), n3 (unknown version) to run 0.2.0; the cluster stays at feature level 1 until then

    node  version
    n1    0.2.0
    n2    0.1.0
    n3    -
    "
  `);
  expect(reply.json()).toMatchObject({
    featureLevel: 1,
    upgrade,
    nodes: [{ id: "n1", version: "0.2.0" }, {}, {}],
  });
});

test("an upgrade is incomplete while a node runs an older version", () => {
  expect(upgradeText(statusOf({ n1: "0.2.0", n2: "0.2.0" }, { featureLevel: 2, upgrade: null }))).toEqual([]);
  expect(upgradeText(statusOf({ n1: "0.2.0", n2: "0.10.0" }, { featureLevel: 2, upgrade: null }))).toEqual([
    "upgrade incomplete: waits for n1 (0.2.0) to run 0.10.0",
  ]);
});
