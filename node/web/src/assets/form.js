// Forms with fields: date pickers, files that are sent one by one, and answers that outlast a reload. Forms work without this file.
"use strict";
{
/** @typedef {HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement} Control */
/** @typedef {{ answers: [string, string][], rows: [string, number][], files: [string, string][] }} Draft */

const form = /** @type {HTMLFormElement | null} */ (document.querySelector("form[data-keep], form[data-editor]"));
/** @param {string} selector */
const find = selector => /** @type {HTMLInputElement[]} */ ([...form?.querySelectorAll(selector) ?? []]);

/** A picker drops a text that it cannot read, so such a text stays in a text box. */
const addPickers = () => find("input[data-picker][type=text]").forEach(input => {
  const text = input.value;
  input.type = input.dataset.picker ?? "text";
  if (input.value || !text) return;
  input.type = "text";
  input.value = text;
  delete input.dataset.picker;
});

/** Browsers send nothing for a picker that is half filled. */
const isComplete = () => {
  const input = find("input[data-picker]").find(it => it.offsetParent && it.validity.badInput);
  if (!input) return true;
  input.setCustomValidity(`Enter ${input.type === "date" ? "the whole date" : "the date and the time"}, or clear the field.`);
  input.reportValidity();
  for (const name of ["input", "blur"]) input.addEventListener(name, () => input.setCustomValidity(""), { once: true });
  return false;
};

/** @param {string} id @param {string} name */
const addFile = (id, name) => {
  if (find("[name=uploaded]").some(it => it.value === id)) return;
  const label = document.createElement("label"), row = document.createElement("li");
  label.append(Object.assign(document.createElement("input"), { type: "checkbox", name: "uploaded", value: id, checked: true }), ` ${name}`);
  row.append(label);
  find("[data-uploaded]")[0]?.append(row);
};

// Answers stay in this tab until they are accepted, or the person signs out.
const search = new URLSearchParams(location.search);
search.delete("decided");
const key = `draft ${form?.dataset.keep} ${location.pathname} ${search}`;
/** @returns {Control[]} */
const controls = () => find("input[name]:not([type=hidden], [type=file]), textarea[name], select[name]");
/** @param {Control} control @returns {control is HTMLInputElement & { type: "radio" | "checkbox" }} */
const isChoice = control => ["radio", "checkbox"].includes(control.type);

const save = () => {
  // The editor keeps its own text, and a restricted process has no drafts.
  if (!form?.dataset.keep) return;
  /** @type {Draft} */
  const draft = {
    answers: controls().filter(it => !isChoice(it) || it.checked).map(it => [it.name, it.value]),
    rows: find("ul.lines").map(list => [list.id, list.children.length]),
    files: find("[name=uploaded]:checked").map(it => [it.value, it.parentElement?.textContent?.trim() ?? ""]),
  };
  try {
    sessionStorage.setItem(key, JSON.stringify(draft));
  } catch {
    // The storage is full. An older draft would replace newer answers.
    sessionStorage.removeItem(key);
  }
};

/** @param {Draft} draft */
const restore = ({ answers, rows, files }) => {
  const focused = document.activeElement;
  for (const [id, length] of rows) {
    const list = document.getElementById(id), add = find(`[data-add="${id}"]`)[0];
    if (!list || !add) continue;
    for (let missing = length - list.children.length; missing > 0; missing--) add.click();
    while (list.children.length > length) list.lastElementChild?.remove();
  }
  if (document.activeElement !== focused) /** @type {HTMLElement} */ (document.activeElement).blur();
  files.forEach(([id, name]) => addFile(id, name));
  for (const control of controls()) {
    const at = answers.findIndex(([name, value]) => name === control.name && (!isChoice(control) || value === control.value));
    if (isChoice(control)) control.checked = at >= 0;
    else if (at >= 0) control.value = answers.splice(at, 1)[0][1];
  }
};

/** Returns why the file was not stored, or nothing. @param {HTMLInputElement} input @param {File} file */
const upload = async (input, file) => {
  if (file.size > Number(input.dataset.bytesMax)) return `${file.name} is not attached: it is larger than ${input.dataset.limit}.`;
  const body = new FormData();
  body.append("request", find("[name=request]")[0].value);
  body.append("file", file);
  try {
    const response = await fetch(`${document.documentElement.dataset.base}uploads?run=${input.dataset.run}`, { method: "POST", body, redirect: "error", signal: AbortSignal.timeout(600_000) });
    if (response.status === 403) return `${file.name} is not attached: you are signed out. Reload the page, and choose it again.`;
    /** @type {{ files: string[], issues: string[] }} */
    const { files, issues } = await response.json();
    files.forEach(id => addFile(id, file.name));
    save();
    return issues.join(" ");
  } catch {
    return `${file.name} is not attached: the server did not take it. Choose it again.`;
  }
};

/** Resolves to whether all chosen files are stored. @type {Promise<boolean> | undefined} */
let uploading;
/** @param {HTMLInputElement} input */
const uploadAll = input => {
  const [files, status, earlier] = [[...input.files ?? []], find("[data-upload-status]")[0], uploading];
  input.value = "";
  const own = (async () => {
    const issues = earlier && !await earlier ? [status.textContent] : [];
    for (const file of files) {
      status.textContent = `Uploading ${file.name}…`;
      issues.push(await upload(input, file));
    }
    status.textContent = issues.filter(Boolean).join(" ");
    return !status.textContent;
  })();
  uploading = own;
  own.finally(() => uploading === own && (uploading = undefined));
};

if (form) {
  const draft = sessionStorage.getItem(key), isSent = "sent" in form.dataset;
  if (draft && !isSent) restore(JSON.parse(draft));
  if (isSent) {
    save();
    // Back and reload then open the form with its draft, and do not send it again.
    history.replaceState(null, "", location.href);
  }
  addPickers();
  form.addEventListener("new-fields", addPickers);
  form.addEventListener("input", save);
  // After the listener of app.js, which adds and removes rows.
  document.addEventListener("click", ({ target }) => {
    if (!(target instanceof Element) || !target.closest("[data-add], [data-remove]")) return;
    addPickers();
    save();
  });
  // Browsers join pasted lines with spaces. The lines 120 and 300 would then be the number 120 300.
  form.addEventListener("paste", event => {
    const lines = event.clipboardData?.getData("text").trim().split(/[\r\n]+/) ?? [], input = event.target;
    if (lines.length < 2 || !(input instanceof HTMLInputElement) || input.type !== "text") return;
    event.preventDefault();
    input.setCustomValidity(`Nothing was pasted. The text has ${lines.length} lines, and this field takes one.`);
    input.reportValidity();
    for (const name of ["input", "blur"]) input.addEventListener(name, () => input.setCustomValidity(""), { once: true });
  });
  find("input[data-bytes-max]").forEach(input => input.addEventListener("change", () => uploadAll(input)));
  form.addEventListener("submit", event => {
    if (!isComplete()) return event.preventDefault();
    if (!uploading) return sessionStorage.setItem("sent", key);
    event.preventDefault();
    uploading.then(isStored => isStored && setTimeout(() => form.requestSubmit(event.submitter)));
  });
}
}
