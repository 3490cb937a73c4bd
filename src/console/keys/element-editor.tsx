import type { ComponentChildren, JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { escapeLineBreaks } from "./pasting.ts";

export interface Input {
  readonly label: string;
  readonly line: string;
  readonly placeholder?: string;
}

/** The form that changes one element. It stands outside of the table, so a search or another page does not close it. */
export function ElementEditor(props: {
  readonly inputs: readonly Input[];
  readonly title: string;
  /** A write is running, and its end may close the form. */
  readonly isBusy: boolean;
  /** Further buttons. */
  readonly children?: ComponentChildren;
  readonly onInput: (lines: readonly string[]) => void;
  readonly onSave: () => void;
  readonly onCancel: () => void;
}): JSX.Element {
  const { inputs } = props;
  const form = useRef<HTMLFormElement>(null);
  useEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    const element = form.current!;
    const last = [...element.querySelectorAll("input")].at(-1)!;
    last.focus();
    last.select();
    return () => {
      if (document.activeElement === document.body || element.contains(document.activeElement))
        opener?.focus();
    };
  }, []);
  const submit = (event: Event): void => {
    event.preventDefault();
    props.onSave();
  };
  return (
    <form
      ref={form}
      class="row notice accent element-editor"
      onSubmit={submit}
      onKeyDown={({ key }) => key === "Escape" && props.onCancel()}
    >
      <p>{props.title}</p>
      {inputs.map(({ label, line, placeholder }, at) => (
        <input
          key={label}
          class="data"
          aria-label={label}
          placeholder={placeholder}
          autocomplete="off"
          spellcheck={false}
          readOnly={props.isBusy}
          value={line}
          onInput={({ currentTarget }) =>
            props.onInput(inputs.map((it) => it.line).with(at, currentTarget.value))
          }
          onPaste={escapeLineBreaks}
        />
      ))}
      <div class="row">
        <button type="submit" class="primary">
          Save
        </button>
        {props.children}
        <button type="button" onClick={props.onCancel}>
          Cancel
        </button>
      </div>
    </form>
  );
}
