/**
 * An input field turns pasted line breaks into spaces, and a text area drops carriage returns. These handlers
 * prevent both.
 */
import { lineWithPasted } from "../bytes.ts";

/** For a field with one element: writes line breaks as escapes. `original` is as in `parseLine`. */
export function escapeLineBreaks(event: ClipboardEvent, original?: string): void {
  const pasted = event.clipboardData?.getData("text") ?? "";
  if (!/[\r\n]/.test(pasted)) return;
  event.preventDefault();
  const input = event.currentTarget as HTMLTextAreaElement;
  const { value, selectionStart, selectionEnd } = input;
  const [head, tail] = lineWithPasted(
    value.slice(0, selectionStart),
    pasted,
    value.slice(selectionEnd),
    original,
  );
  input.value = head + tail;
  input.setSelectionRange(head.length, head.length);
  input.dispatchEvent(new Event("input"));
}

/** For a field with words: two commands must not become one. */
export function refuseLineBreaks(event: ClipboardEvent): void {
  if (!/[\r\n]/.test(event.clipboardData?.getData("text").trim() ?? "")) return;
  event.preventDefault();
  alert('Paste one line at a time. In double quotes, "\\n" stands for a line break.');
}
