/** Vector sets. The vectors are synthetic, and have few dimensions; the workload `vectors` has large ones. */
import type { Family } from "./redis-groups.ts";

const VECTOR = "VALUES 4 <longitude> <latitude> 0.5 -1";

export const VECTOR_SET_FAMILIES: readonly Family[] = [
  {
    name: "vector set",
    sizes: [[100], [10_000]],
    fill: `VADD <a> ${VECTOR} <m> SETATTR {"n":<i>}`,
    pipelined: `
      VCARD|VDIM|VINFO|VRANDMEMBER <a>
      VEMB|VGETATTR|VISMEMBER <a> <m>
      VRANGE <a> [<m> + 10
      VSETATTR <a> <m> {"n":<i>}
      VADD <a> ${VECTOR} <n>; (VREM <a> <n>)
      (VADD <a> ${VECTOR} <n>); VREM <a> <n>`,
    single: `
      VSIM <a> ${VECTOR}
      VSIM <a> ELE <m> FILTER .n%10==0
      VLINKS <a> <m>`,
  },
];
