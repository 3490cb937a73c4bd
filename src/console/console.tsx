/**
 * The web console. It is a client of the HTTP API like any other, and has no privileges of its own.
 *
 * Keys and values reach the page only as text nodes. The page's content security policy is the second line of
 * defense.
 */
import "./theme.css";
import "./controls.css";
import { render } from "preact";
import { App } from "./app.tsx";

render(<App isDemo={"demo" in document.body.dataset} />, document.body);
