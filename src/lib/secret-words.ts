/**
 * The words that mark a secret in a command. The node's diagnostics, its audit log and the history of the
 * prompt share them.
 */
import { withoutUrlPassword } from "./url-password.ts";

/** The source of a regular expression. */
export const SECRET_WORD = "AUTH2?|PASS(WORD|WD)?|SECRET|TOKEN|LOGIN|SETUSER";
const SUSPECT = new RegExp(SECRET_WORD, "i");
/** The name of a command, option or setting that is followed by a secret. */
const ANNOUNCEMENT = new RegExp(`^[A-Z-]{0,32}(${SECRET_WORD})$`, "i");
/** AUTH with one wrong, missing, added or swapped letter. */
const MISTYPED_AUTH = /^(.?UTH|A.?TH|AU.?H|AUT.?|A.UTH|AU.TH|AUT.H|UATH|ATUH|AUHT)$/i;

/** Whether a secret may follow this word. */
export function announcesSecret(word: string): boolean {
  return ANNOUNCEMENT.test(word) || MISTYPED_AUTH.test(word);
}

/** Whether a word has a keyword anywhere, or is a URL with credentials. */
export function mayHoldSecret(word: string): boolean {
  return SUSPECT.test(word) || withoutUrlPassword(word) !== word;
}
