import { isMultiBlock, type Step } from "../../../../protocol/client/call-codec.ts";

/** The encoded size of a command, or of the commands and watched keys of a MULTI block. */
export function sizeOfStep(step: Step): number {
  if (isMultiBlock(step)) {
    const watched = sizeOfStep(step.watched.flatMap(({ key, token }) => [key, token]));
    return step.commands.reduce((sum, args) => sum + sizeOfStep(args), watched);
  }
  let bytes = headerBytes(step.length);
  for (const { length } of step) bytes += headerBytes(length) + length;
  return bytes;
}

function headerBytes(length: number): number {
  return length < 24 ? 1 : length < 0x100 ? 2 : length < 0x1_0000 ? 3 : 5;
}
