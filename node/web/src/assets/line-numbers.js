// Line numbers and issues for a textarea. An invisible copy of the text lies over it and wraps in the same way. Only the numbers and marks of the copy show.

/** Longer texts have no numbers, so that typing stays fast. */
const LINES_MAX = 5000;

/** @typedef {{ line: number, message: string, isWarning: boolean }} Mark */

export class LineNumbers {
  /** @param {HTMLTextAreaElement} text */
  constructor(text) {
    this.text = text;
    this.copy = document.createElement("ol");
    this.copy.ariaHidden = "true";
    text.after(this.copy);
    text.addEventListener("input", () => this.update());
    text.addEventListener("scroll", () => { this.copy.scrollTop = text.scrollTop; });
    for (const name of ["selectionchange", "keyup", "click", "focus"]) text.addEventListener(name, () => this.followCaret());
    this.update();
  }

  /** Replaces only the changed rows, so that the other marks move with their lines. */
  update() {
    const lines = this.text.value.split("\n");
    if (lines.length > LINES_MAX) lines.length = 0;
    const rows = [...this.copy.children];
    while (lines.length && rows.at(-1)?.textContent === lines.at(-1)) {
      rows.pop();
      lines.pop();
    }
    const next = this.copy.children[rows.length] ?? null;
    for (const row of rows.slice(lines.length)) row.remove();
    lines.forEach((line, index) => {
      const row = rows[index] ?? this.copy.insertBefore(document.createElement("li"), next);
      if (row.textContent !== line) row.textContent = line;
    });
    this.copy.scrollTop = this.text.scrollTop;
  }

  /** @param {Mark[]} marks */
  mark(marks) {
    for (const row of this.copy.querySelectorAll("[data-issue]")) row.removeAttribute("data-issue");
    for (const { line, message, isWarning } of marks) {
      const row = this.copy.children[line - 1];
      row?.setAttribute("data-issue", `${row.getAttribute("data-issue") ?? ""}${message}\n`);
      row?.classList.toggle("warning", isWarning);
    }
    this.followCaret();
  }

  /** The line with the caret shows its issues. */
  followCaret() {
    const index = this.text.value.slice(0, this.text.selectionStart).split("\n").length - 1;
    this.copy.querySelector(".current")?.classList.remove("current");
    const row = this.copy.children[index];
    if (!(row instanceof HTMLElement)) return;
    row.classList.add("current");
    row.classList.toggle("low", row.offsetTop - this.text.scrollTop > this.text.clientHeight * 0.6);
  }
}

/** @returns {Mark[]} The issues and warnings about a bindings.yaml that the page lists. */
export function marksOfBindings() {
  return [...document.querySelectorAll("[data-finding]")].flatMap(finding => {
    const [, line, message] = /^line (\d+): (.*)/.exec(finding.textContent ?? "") ?? [];
    return message ? [{ line: Number(line), message, isWarning: finding.closest(".stale") !== null }] : [];
  });
}
