import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { ElementInputs, type InputsProps } from "./element-inputs.tsx";

/**
 * The form that changes one element. It stands outside of the table, so a search or another page does not
 * close it.
 */
export function ElementEditor(
  props: InputsProps & {
    readonly title: string;
    /** Further buttons. */
    readonly children?: ComponentChildren;
    readonly onSave: () => void;
    readonly onCancel: () => void;
  },
): JSX.Element {
  const form = useRef<HTMLFormElement>(null);
  // An ordinary effect runs only after the next paint, when the user may be typing in another box.
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    const element = form.current!;
    const last = [...element.querySelectorAll("textarea")].at(-1)!;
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
      onKeyDown={({ key, isComposing }) => key === "Escape" && !isComposing && props.onCancel()}
    >
      <p>{props.title}</p>
      <ElementInputs {...props} />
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
