import { expect, test } from "bun:test";
import { type ClusterMetadata, NO_METADATA } from "../system/cluster-metadata.ts";
import { dumpMetadata, restoreMetadata, storedMetadataSchema } from "../system/system-encoding.ts";
import { applied } from "../system/system-machine.ts";
import { Requirements } from "./requirements.ts";

const MEMBER = { address: "a:1", labels: {}, state: "member", successor: "" } as const;
const BOTH = ["auth", "tls"];

/** n1 enforces both requirements, and n3 was removed. */
function setUp({ n2 = BOTH as string[] | null, hasAdministrator = true } = {}) {
  const nodes = { n1: MEMBER, n2: MEMBER, n3: { ...MEMBER, state: "removed" } } as const;
  let metadata: ClusterMetadata = {
    ...NO_METADATA,
    clusterId: "c",
    nodes,
  };
  const enforced: Record<string, string[] | null> = { n1: BOTH, n2, n3: [] };
  const requirements = new Requirements({
    metadata: () => metadata,
    enforcedBy: (node) => enforced[node] ?? undefined,
    hasAdministrator: () => hasAdministrator,
  });
  /** Applies the commands, and passes the result through a snapshot. */
  const apply = (commands = requirements.commands()) => {
    metadata = restoreMetadata(
      storedMetadataSchema(dumpMetadata(commands.reduce(applied, metadata)), "metadata"),
    );
    return metadata.requirements;
  };
  return { apply, enforced, requirements };
}

test.each([
  [{}, "required", "required"],
  [{ n2: ["auth"] }, "required", "off"],
  [{ n2: null }, "off", "off"],
  [{ hasAdministrator: false }, "off", "required"],
])("with %j, authentication becomes %s and TLS %s", (options, auth, tls) => {
  expect<unknown>(setUp(options).apply()).toEqual({ auth, tls });
});

test.each([
  [{}, BOTH],
  [{ n2: null }, BOTH],
  [{ hasAdministrator: false }, BOTH],
  [{ n2: ["auth"] }, ["auth"]],
])("with %j and nothing recorded, a joining node inherits %j", (options, inherited) => {
  expect<unknown>(setUp(options).requirements.inherited).toEqual(inherited);
});

test("nothing is recorded before the bootstrap, when no member can enforce anything", () => {
  const deps = { metadata: () => NO_METADATA, enforcedBy: () => [], hasAdministrator: () => true };
  expect(new Requirements(deps).commands()).toEqual([]);
});

test("a joining node inherits a lifted requirement until a member has dropped it", () => {
  const { apply, enforced, requirements } = setUp();
  apply([{ kind: "changeRequirement", name: "auth", from: "off", to: "lifted" }]);
  expect(requirements.inherited).toContain("auth");
  enforced.n2 = [];
  expect(requirements.inherited).toEqual([]);
});

test("a lifted requirement is not recorded again until a member has dropped it", () => {
  const { apply, enforced, requirements } = setUp();
  const recording = requirements.commands();
  apply([
    ...recording,
    { kind: "changeRequirement", name: "auth", from: "required", to: "lifted" },
    ...recording,
  ]);
  const states = [BOTH, null, BOTH, ["tls"], BOTH, []].map((n2) => {
    enforced.n2 = n2;
    return apply().auth;
  });
  expect(states).toEqual(["lifted", "lifted", "lifted", "off", "required", "required"]);
});
