import { expect, test } from "bun:test";
import { THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import { Bootstrap, type BootstrapState, NOTHING_RECORDED } from "./bootstrap.ts";

const [n1, n2, n3] = ["n1", "n2", "n3"].map(nodeId) as [NodeId, NodeId, NodeId];

/** An initial member whose disk is `disk`. */
function initialMember(
  self: NodeId,
  disk: { state: BootstrapState; isFull?: boolean },
  initialMembers = [n1, n2, n3],
) {
  return new Bootstrap({
    self,
    initialMembers,
    state: disk.state,
    log: { info: () => {} },
    write: (state) => {
      if (disk.isFull) return false;
      disk.state = state;
      return true;
    },
  });
}

test("an initial member may vote once every other one has admitted it, also after a restart", () => {
  const disk = { state: NOTHING_RECORDED };
  const bootstrap = initialMember(n1, disk);
  expect(bootstrap.mayTakePart).toBe(false);
  expect(bootstrap.missing).toEqual([n2, n3]);
  bootstrap.wasAdmittedBy(n2);
  bootstrap.wasAdmittedBy(n2);
  expect(bootstrap.missing).toEqual([n3]);
  // After a restart it asks all of them again: only the complete result is saved.
  expect(initialMember(n1, disk).missing).toEqual([n2, n3]);
  bootstrap.wasAdmittedBy(n3);
  expect(bootstrap.mayTakePart).toBe(true);
  expect(bootstrap.missing).toEqual([]);
  expect(initialMember(n1, disk).mayTakePart).toBe(true);
});

test("a node that is alone or joins a cluster may vote at once", () => {
  expect(initialMember(n1, { state: NOTHING_RECORDED }, [n1]).mayTakePart).toBe(true);
  expect(initialMember(n1, { state: NOTHING_RECORDED }, []).mayTakePart).toBe(true);
});

test("an incarnation is recorded once and durably, and never changes", () => {
  const disk = { state: NOTHING_RECORDED };
  const bootstrap = initialMember(n1, disk);
  expect(bootstrap.record(n2, "two", { program: THIS_PROGRAM })).toBe(true);
  expect(bootstrap.record(n2, "another", { program: THIS_PROGRAM })).toBe(true);
  expect(bootstrap.record(nodeId("n9"), "no initialMember", { program: THIS_PROGRAM })).toBe(true);
  expect(bootstrap.incarnations).toEqual({ n2: "two" });
  expect(initialMember(n1, disk).incarnations).toEqual({ n2: "two" });
});

test("an incarnation that could not be saved is not recorded", () => {
  const disk = { state: NOTHING_RECORDED, isFull: true };
  const bootstrap = initialMember(n1, disk);
  expect(bootstrap.record(n2, "two", { program: THIS_PROGRAM })).toBe(false);
  expect(bootstrap.incarnations).toEqual({});
  bootstrap.wasAdmittedBy(n2);
  bootstrap.wasAdmittedBy(n3);
  expect(bootstrap.mayTakePart).toBe(false);
  disk.isFull = false;
  bootstrap.maintain();
  expect(bootstrap.mayTakePart).toBe(true);
});

test("the latest offer of a member survives a restart", () => {
  const disk = { state: NOTHING_RECORDED };
  const offer = { program: THIS_PROGRAM, splitsOnRequest: true } as const;
  initialMember(n1, disk).record(n2, "two", { program: { version: "0.9.0", featureLevel: 9 } });
  initialMember(n1, disk).record(n2, "two", offer);
  expect(initialMember(n1, disk).offerOf(n2)).toEqual(offer);
});
