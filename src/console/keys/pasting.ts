/** An input field turns pasted line breaks into spaces. These handlers keep that from changing data unnoticed. */
import { lineWithPasted } from "../bytes.ts";

/** For a field with one key or element: writes line breaks as escapes. */
export function escapeLineBreaks(event: ClipboardEvent): void {
  const pasted = event.clipboardData?.getData("text") ?? "";
  if (!/[\r\n]/.test(pasted)) return;
  event.preventDefault();
  const input = event.currentTarget as HTMLInputElement;
  const { value, selectionStart, selectionEnd } = input;
  input.value = lineWithPasted(value.slice(0, selectionStart!), pasted, value.slice(selectionEnd!));
  input.dispatchEvent(new Event("input"));
}

/** For a field with words: two commands must not become one. */
export function refuseLineBreaks(event: ClipboardEvent): void {
  if (!/[\r\n]/.test(event.clipboardData?.getData("text").trim() ?? "")) return;
  event.preventDefault();
  alert('Paste one line at a time. In double quotes, "\\n" stands for a line break.');
}
