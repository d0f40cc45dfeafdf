// Numbers the lines of the bindings, and marks those with issues.
import { LineNumbers, marksOfBindings } from "./line-numbers.js";

const text = document.querySelector("#text");
if (text instanceof HTMLTextAreaElement) new LineNumbers(text).mark(marksOfBindings());
