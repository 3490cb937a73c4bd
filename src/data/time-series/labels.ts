/** The labels of a time series, and the filters that select series by them. All texts are byte strings. */
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";

export type Labels = readonly (readonly [name: string, value: string])[];

export const LABELS_MAX = 1000;
/** For all names and values of a series together. */
export const LABEL_BYTES_MAX = 64 * 1024;

export interface LabelFilter {
  readonly name: string;
  /** `undefined`: any value. */
  readonly values: readonly string[] | undefined;
  readonly isNegated: boolean;
}

export function areWithinLimits(labels: Labels): boolean {
  const bytes = labels.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
  return labels.length <= LABELS_MAX && bytes <= LABEL_BYTES_MAX;
}

export function encodeLabels(labels: Labels): Uint8Array {
  return bytesOfName(JSON.stringify(labels));
}

export function decodeLabels(bytes: Uint8Array): Labels {
  return JSON.parse(nameOfBytes(bytes));
}

export function passes(labels: Labels, { name, values, isNegated }: LabelFilter): boolean {
  return labels.some(([own, value]) => own === name && (values?.includes(value) ?? true)) !== isNegated;
}
