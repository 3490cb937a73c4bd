import { either, key, maybe, one, type Part, type Shape, several, value } from "./parts.ts";

/** No other family reads these keys, because Redis' PFCOUNT changes their bytes. */
const sketch = one("{t}hll:1", "{t}hll:2", "{t}hll:3");
const anyKey = either(sketch, sketch, sketch, key);
const elements: Part = (random) =>
  Array.from({ length: random.below(10) === 0 ? 500 : 3 }, () => `e${random.below(100_000)}`);

export const HYPERLOGLOG_SHAPES: readonly Shape[] = [
  ["PFADD", sketch, elements],
  ["PFADD", anyKey, maybe(several(value))],
  ["PFCOUNT", sketch],
  ["PFCOUNT", anyKey, anyKey, anyKey],
  ["PFMERGE", sketch, maybe(several(anyKey))],
  ["STRLEN", sketch],
];
