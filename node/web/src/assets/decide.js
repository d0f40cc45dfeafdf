// Tells a person at once when somebody else decides, or the data change, and counts her ticks. The page works without this file.
"use strict";
{
const form = document.querySelector("form[data-watch]");
const show = name => form.querySelector(`[data-${name}]`).hidden = false;
const wait = seconds => new Promise(done => setTimeout(done, seconds * 1000));
let question;

// Browsers allow few connections to a server, so only the page that is in view asks.
const ask = async () => {
  while (form && document.visibilityState === "visible") {
    question = new AbortController();
    const asked = question;
    setTimeout(() => asked.abort(new DOMException("No answer", "TimeoutError")), 90000);
    try {
      const response = await fetch(form.dataset.watch, { signal: question.signal, redirect: "error" });
      if (response.status >= 500) { await wait(15); continue; }
      if (!response.ok) return;
      const { state } = await response.json();
      if (state === "closed") {
        form.querySelectorAll(".ballot .btn").forEach(button => button.disabled = true);
        return show("closed");
      }
      if (state === "changed") return show("changed");
      await wait(1);
    } catch (error) {
      if (error.name === "AbortError") return;
      await wait(15);
    }
  }
};
document.addEventListener("visibilitychange", () => document.visibilityState === "visible" ? ask() : question?.abort());
addEventListener("pagehide", () => question?.abort());
ask();

// The style counts, too, but not each screen reader reads its number.
const count = () => form.querySelector("[data-ticked]")?.replaceChildren(String(form.querySelectorAll("[name=action]:checked").length));
form.addEventListener("change", count);
addEventListener("pageshow", count);

for (const summary of form.querySelectorAll(":is(.correct, .reject, .add-note) > summary")) {
  summary.addEventListener("click", event => {
    const details = summary.parentElement;
    event.preventDefault();
    if (details.toggleAttribute("open")) details.querySelector("input, textarea, select").focus();
  });
}
}
