/** The command line for imports, exports and comparisons, without a process of its own. */
import { expect } from "bun:test";
import { jobHost } from "../../src/bin/job-host.ts";
import { runOnce } from "../../src/cli/cli.ts";
import { connect } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import type { TestNode } from "./module-keys.ts";

interface Ended {
  readonly code: number;
  /** Standard output and standard error. */
  readonly text: string;
}

/**
 * Runs a command in this process. With --follow, it runs `meanwhile` once it has caught up, and then presses
 * Ctrl-C.
 */
export async function flotilla(
  node: TestNode,
  args: string[],
  meanwhile?: () => Promise<unknown>,
): Promise<Ended> {
  let text = "";
  let stop = (_signal: string): void => {};
  let acting: Promise<unknown> | undefined;
  const code = await runOnce(["--addr", node.address, ...args], {
    variables: {},
    look: { tables: false, colors: false },
    connect,
    readInput: async () => new Uint8Array(),
    writeOut: (bytes) => {
      text += fromUtf8(bytes);
    },
    writeError: (line) => {
      text += line;
    },
    flush: async () => {
      if (!text.includes("caught up")) return;
      acting ??= Promise.resolve(meanwhile?.()).then(
        () => stop("SIGINT"),
        (error) => {
          stop("SIGTERM");
          return error;
        },
      );
    },
    wait: async () => {},
    jobHost: async () => ({
      env: jobHost().env,
      errorColumns: () => undefined,
      onStop: (listener) => {
        stop = listener;
      },
    }),
  });
  expect(await acting).toBeUndefined();
  return { code, text };
}

export function expectEnd({ code, text }: Ended, wanted: number, pattern?: RegExp): void {
  expect(code, text).toBe(wanted);
  if (pattern !== undefined) expect(text).toMatch(pattern);
}
