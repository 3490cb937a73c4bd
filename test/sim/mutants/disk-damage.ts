/** Bugs that leave damage on a disk undetected. */
import { type Mutant, mutant } from "./mutant.ts";

export const DISK_DAMAGE_MUTANTS: readonly Mutant[] = [
  mutant(
    "recorded-log-end-is-ignored",
    "src/replica/log/log-recovery.ts",
    "if (durableEnd.number === number && reader.tail < durableEnd.offset) {",
    "if (durableEnd.number === number && reader.tail < 0) {",
  ),
  mutant(
    "identity-checksum-is-ignored",
    "src/cluster/membership/checked-json.ts",
    "if (checksum !== expected)",
    "if (checksum === null)",
  ),
];
