// The editor: checks the text while the author types, and keeps it in the browser. The page works without this file.

import { LineNumbers, marksOfBindings } from "./line-numbers.js";

const PAUSE_MS = 500;
const TIMEOUT_MS = 30_000;
/** A map that would have to shrink more is shown in one column. */
const MAP_SCALE_MIN = 0.7;

/** @param {string} selector */
const part = selector => /** @type {HTMLElement} */ (document.querySelector(selector));
const form = /** @type {HTMLFormElement} */ (part("[data-editor]"));
const text = /** @type {HTMLTextAreaElement} */ (part("#text"));
/** Absent if the author may not read the rules. */
const rules = /** @type {HTMLTextAreaElement | null} */ (document.querySelector("#bindings"));
const fields = rules ? [text, rules] : [text];
/** @param {HTMLTextAreaElement} field */
const keyOf = field => `${field === text ? "editor" : "editor-rules"}/${form.dataset.editor}`;
const content = () => JSON.stringify(fields.map(field => field.value));
const numbers = new LineNumbers(text);
const ruleNumbers = rules && new LineNumbers(rules);
let [isAtRisk, isChecking, timer] = [false, false, 0];

/** Storage can be full or turned off. Then the browser asks before it leaves the page. */
function keep() {
  try {
    for (const field of fields) localStorage.setItem(keyOf(field), field.value);
    isAtRisk = false;
  } catch {
    isAtRisk = true;
  }
}

function offerEarlierText() {
  /** @type {{ field: HTMLTextAreaElement, value: string }[]} */
  let earlier = [];
  try {
    earlier = fields.map(field => ({ field, value: localStorage.getItem(keyOf(field)) || field.value }));
  } catch {
    return;
  }
  if (earlier.every(({ field, value }) => field.value === value)) return;
  const notice = part("[data-earlier]");
  notice.hidden = false;
  part("[data-restore]").addEventListener("click", () => {
    for (const { field, value } of earlier) field.value = value;
    notice.hidden = true;
    text.focus();
    for (const field of fields) field.dispatchEvent(new Event("input"));
  });
  part("[data-discard]").addEventListener("click", () => {
    for (const { field, value } of earlier) {
      if (localStorage.getItem(keyOf(field)) === value) localStorage.removeItem(keyOf(field));
    }
    notice.hidden = true;
    text.focus();
  });
}

/** @param {Document} page The editor as the server shows it for the present text. */
function show(page) {
  /** @param {string} selector */
  const replace = selector => part(selector).replaceChildren(...(page.querySelector(selector)?.childNodes ?? []));
  const hasMap = page.querySelector("#map .map-box") !== null;
  replace("#issues");
  if (hasMap) ["#map", "#writes"].forEach(replace);
  document.querySelector("[value=download_bindings]")?.toggleAttribute("hidden", !rules?.value.trim());
  part("[data-outdated]").hidden = hasMap || !document.querySelector("#map .map-box");
  // Not while the author fills in a move.
  if (!part("#rehearsal").contains(document.activeElement)) replace("#rehearsal");
  // For the date pickers of form.js.
  form.dispatchEvent(new Event("new-fields"));
  markLines();
  fitMap();
  showOpenStep();
}

function markLines() {
  ruleNumbers?.mark(marksOfBindings());
  numbers.mark([...document.querySelectorAll("#issues [data-line]")].map(link => ({
    line: Number(link.getAttribute("data-line")),
    message: link.parentElement?.querySelector("[data-message]")?.textContent ?? "",
    isWarning: link.closest(".stale") !== null,
  })));
}

function fitMap() {
  const width = Number(document.querySelector("#map .map")?.getAttribute("width"));
  part("#map").classList.toggle("one-column", part("#map").clientWidth < width * MAP_SCALE_MIN);
}

/** Sends one request at a time, until the answer is about the present text. */
async function check() {
  if (isChecking) return;
  isChecking = true;
  const sent = content();
  try {
    const body = new URLSearchParams([...new FormData(form)].map(([name, value]) => [name, String(value)]));
    const response = await fetch(`${document.documentElement.dataset.base}editor`, { method: "POST", body, signal: AbortSignal.timeout(TIMEOUT_MS) });
    part("[data-unchecked]").hidden = response.ok;
    const answer = await response.text();
    if (response.ok && sent === content()) show(new DOMParser().parseFromString(answer, "text/html"));
  } catch {
    part("[data-unchecked]").hidden = false;
  }
  isChecking = false;
  if (sent !== content()) await check();
}

function showOpenStep() {
  const box = document.querySelector("#map .map-box");
  const cards = [...(box?.querySelectorAll(".is-active, .is-waiting, .is-overdue") ?? [])];
  const card = cards.map(it => it.getBoundingClientRect()).find(it => it.height);
  if (box && card) box.scrollTop += card.top - box.getBoundingClientRect().top - (box.clientHeight - card.height) / 2;
}

/** @param {number} index Of the line, from 0. */
function selectLine(index) {
  const lines = text.value.split("\n");
  const start = lines.slice(0, index).reduce((sum, line) => sum + line.length + 1, 0);
  // Browsers scroll to the caret when the field gets the focus.
  text.blur();
  text.setSelectionRange(start, start);
  text.focus();
  text.setSelectionRange(start, start + (lines[index]?.length ?? 0));
}

// An issue and a card of the map lead to their line.
form.addEventListener("click", event => {
  const link = event.target instanceof Element ? event.target.closest("a[data-line], #map a") : null;
  if (!link) return;
  event.preventDefault();
  const step = link.getAttribute("href")?.replace("#step-", "");
  const ids = text.value.split("\n").map(line => /\bid:\s*["']?([\w-]+)/.exec(line)?.[1]);
  const index = link.hasAttribute("data-line") ? Number(link.getAttribute("data-line")) - 1 : ids.indexOf(step);
  if (index >= 0) selectLine(index);
});

for (const field of fields) {
  field.addEventListener("input", () => {
    keep();
    window.clearTimeout(timer);
    timer = window.setTimeout(check, PAUSE_MS);
  });
}
form.addEventListener("submit", event => {
  // The answer has the text again. After a download, this page stays.
  if (!event.submitter?.getAttribute("value")?.startsWith("download")) window.clearTimeout(timer);
  isAtRisk = false;
});
window.addEventListener("beforeunload", event => {
  if (isAtRisk) event.preventDefault();
});
window.addEventListener("resize", fitMap);
// After Back, the browser puts the author's text into the field, without an input event.
window.addEventListener("pageshow", () => window.setTimeout(() => {
  if (fields.every(field => field.value === field.defaultValue)) return;
  part("[data-earlier]").hidden = true;
  numbers.update();
  ruleNumbers?.update();
  check();
}));
if (form.hasAttribute("data-fresh")) offerEarlierText();
markLines();
fitMap();
showOpenStep();
