import type { NodeStatus } from "../../protocol/messages.ts";
import { type Finding, finding } from "./finding.ts";

export function* checkFailingSteps({ id, failingSteps = [] }: NodeStatus): Iterable<Finding> {
  for (const { name, failures, error } of failingSteps)
    yield finding(
      "warning",
      id,
      `the ${name} has reached a limit ${failures} times: ${error}`,
      "A job queue that depends on this step is stuck, and its library may report nothing. Raise the setting that the error names, or let the program do less in one step.",
    );
}
