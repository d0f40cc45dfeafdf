// Numbers the lines of the bindings, and marks those with issues.
import { LineNumbers } from "./line-numbers.js";

const text = document.querySelector("#text");
if (text instanceof HTMLTextAreaElement) {
  /** @type {import("./line-numbers.js").Mark[]} */
  const marks = [];
  for (const finding of document.querySelectorAll("[data-finding]")) {
    const [, line, message] = /^line (\d+): (.*)/.exec(finding.textContent ?? "") ?? [];
    if (message) marks.push({ line: Number(line), message, isWarning: false });
  }
  new LineNumbers(text).mark(marks);
}
