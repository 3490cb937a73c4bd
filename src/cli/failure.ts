import type { ErrorName } from "../../protocol/errors.ts";
import { FlotillaError } from "../client/client.ts";
import { FileError } from "../env/env.ts";
import { ownCommand } from "../lib/own-command.ts";
import { escapeControls } from "../lib/printable-text.ts";
import { withoutUrlPassword } from "../lib/url-password.ts";
import { JobError } from "../migration/job.ts";

/** Such an error begins with its code, and may end in an argument, so it gets no period. */
const REDIS_ERROR = /^[A-Z]{3,} /;
const CHECK_FIRST = "Check whether the change was applied before you repeat it.";
const LOG_IN = "Give --user, and its password.";
const BOOTSTRAPPING =
  "A new cluster starts once all nodes of --peers reach each other; their logs name the missing ones. If all of them run, " +
  "check the firewall, and whether /etc/hosts maps a server's own name to 127.0.1.1: such a node needs --host 0.0.0.0.";
/** What to do about an error, where the user can do something. */
const ADVICE: Partial<Record<ErrorName, string>> = {
  UNAVAILABLE: "Run status to see which nodes are up and which shards have a leader.",
  OVERLOADED: "Try again in a moment.",
  NOT_AN_INTEGER: "incr needs a value that is a whole number of 64 bits.",
  TIMEOUT: "Try again; status shows whether nodes are down.",
  WRONG_TYPE: "get shows a key of any type.",
  READ_ONLY: "Free space on the node's disk; reads still work.",
};

/** What failed, and what to do about it. Throws unexpected errors. */
export function failureText(error: unknown): string {
  if (!(error instanceof FlotillaError || isJobFailure(error))) throw error;
  const advice = error instanceof FlotillaError ? adviceOn(error) : "";
  const message = escapeControls(withoutUrlPassword(error.message));
  if (advice === "" && REDIS_ERROR.test(message)) return message;
  return `${message.replace(/\.$/, "")}. ${advice}`.trimEnd();
}

/** A node that requires TLS refuses a client with the same code. */
export function needsLogin(error: unknown): boolean {
  return (
    error instanceof FlotillaError && error.code === "UNAUTHENTICATED" && !error.message.includes("use TLS")
  );
}

const isJobFailure = (error: unknown): error is JobError | FileError =>
  error instanceof JobError || error instanceof FileError;

function adviceOn(error: FlotillaError): string {
  // These errors have their own advice.
  if (error.message.startsWith("CROSSSLOT") || error.code === "UNSUPPORTED_VERSION") return "";
  if (error.outcome === "unknown") {
    if (error.code === "UNAVAILABLE") return `${ADVICE.UNAVAILABLE} ${CHECK_FIRST}`;
    if (error.code === "UNAUTHENTICATED") return `${LOG_IN} ${CHECK_FIRST}`;
    if (error.retryable || error.code === "SESSION_EXPIRED") return CHECK_FIRST;
  }
  if (error.code === "UNAUTHENTICATED") {
    return needsLogin(error) ? LOG_IN : "Name its certificate authority with --tls-ca.";
  }
  if (error.message.includes("with TLS: ")) {
    return "Check that the node uses TLS, and that --tls-ca names the authority that signed its certificate.";
  }
  if (error.message.includes("the cluster is bootstrapping")) return BOOTSTRAPPING;
  if (error.message.startsWith("cannot connect")) {
    const start = ownCommand("start", [], process.env);
    return `Is a node running there? ${start} runs a local cluster; --addr selects another one.`;
  }
  return ADVICE[error.code] ?? "";
}

/** The same as JSON. `line` is the position of the command in a script. */
export function failureJson(error: unknown, line?: number): unknown {
  if (isJobFailure(error)) {
    const outcome = error instanceof JobError ? error.outcome : "unknown";
    return {
      error: { code: error.code, message: withoutUrlPassword(error.message), outcome, retryable: false },
    };
  }
  if (!(error instanceof FlotillaError)) throw error;
  const { code, outcome, retryable } = error;
  return { error: { code, message: withoutUrlPassword(error.message), outcome, retryable, line } };
}
