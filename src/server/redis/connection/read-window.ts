export { ReadWindow } from "../../../net/read-window.ts";
