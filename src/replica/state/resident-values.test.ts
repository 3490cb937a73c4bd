import { expect, test } from "bun:test";
import fc from "fast-check";
import { plainEntry } from "../../data/edited-entry.ts";
import { ResidentValue } from "./resident-values.ts";

const splice = fc.record({ offset: fc.nat(40), length: fc.nat(12), value: fc.uint8Array({ maxLength: 8 }) });
const edits = fc.array(fc.tuple(fc.constantFrom("applied", "draft"), splice), { maxLength: 20, size: "max" });

test("a new draft equals the applied value, whatever has edited that value or the last draft", () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 30 }), fc.array(edits), (bytes, rounds) => {
      const resident = new ResidentValue("k", plainEntry(bytes, 1));
      let draft = resident.draft();
      for (const round of rounds) {
        for (const [side, edit] of round) (side === "draft" ? draft : resident.applied).splice(edit);
        draft = resident.draft();
        expect(draft.value).toEqual(resident.read().value);
      }
    }),
  );
});
