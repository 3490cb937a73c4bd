/** What `steps` and `backup-steps` hold. `released/README.md` describes them. */
import { expect } from "bun:test";
import type { Client } from "../../src/client/client.ts";

export const STEPS_PORT = 17501;

/** Checks the two values of the large step, the edited bitmap, and the counter of the scripts. */
export async function checkStepData(client: Client): Promise<void> {
  const bitmap = Buffer.alloc((99 * 100_000) / 8 + 1);
  for (let n = 0; n < 100; n++) bitmap[(n * 100_000) / 8] = 0x80;
  const values = {
    "large:a": Buffer.alloc(7 * 1024 * 1024, "a"),
    "large:b": Buffer.alloc(7 * 1024 * 1024, "b"),
    bitmap,
    announced: Buffer.from("50"),
  };
  for (const [key, value] of Object.entries(values))
    expect(value.equals((await client.get(key))!), key).toBe(true);
}
