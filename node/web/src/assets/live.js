// Replaces the content of a run's page when the run changes. The page works without this file.
"use strict";
{
const PAUSE_MS = 500, RETRY_MS = 5000, REQUEST_MS = 90000;
const INBOX_LINK = ".top [data-key='g i']";
const FOCUSABLE = "a, button, summary, [tabindex]";
/** @param {string} selector */
const inMain = selector => /** @type {HTMLElement[]} */ ([...document.querySelectorAll(`main :is(${selector})`)]);
/** @param {number} ms */
const wait = ms => new Promise(done => setTimeout(done, ms));
const notice = () => inMain("[data-live]").at(0);
const isTypingOrSelecting = () => document.activeElement?.matches("main :is(textarea, input, select)") || getSelection()?.type === "Range";
const announcement = document.body.appendChild(Object.assign(document.createElement("p"), { className: "off-screen", ariaLive: "polite" }));

/**
 * Keeps typed text, open details, the focus and the position of the map.
 * @param {Element} next
 */
const replaceMain = next => {
  const focused = inMain(FOCUSABLE).find(it => it === document.activeElement);
  const opened = new Set(inMain("details[open]").map(it => it.textContent));
  const fields = inMain("textarea[id]");
  const mapLeft = inMain(".map-box").at(0)?.scrollLeft ?? 0;
  document.querySelector("main")?.replaceChildren(...next.childNodes);
  for (const field of fields) document.getElementById(field.id)?.replaceWith(field);
  for (const details of inMain("details")) if (opened.has(details.textContent)) details.setAttribute("open", "");
  inMain(".map-box").at(0)?.scrollTo(mapLeft, 0);
  if (focused) {
    const same = inMain(FOCUSABLE).find(it => it.tagName === focused.tagName && it.textContent === focused.textContent);
    (same ?? document.querySelector("main"))?.focus({ preventScroll: true });
  }
  announcement.textContent = inMain("[data-announce], .state .tag, .moves h3").map(it => it.textContent).join(" ");
};

/**
 * @param {string} url
 * @param {AbortSignal} stop
 */
const get = async (url, stop) => {
  const response = await fetch(url, { signal: AbortSignal.any([stop, AbortSignal.timeout(REQUEST_MS)]), redirect: "manual" });
  if (!response.ok) throw new Error("The request failed.", { cause: response.status });
  return response;
};

/** @param {AbortSignal} stop */
const follow = async stop => {
  let hasFailed = false;
  for (let shown = notice(); shown && !stop.aborted; shown = notice()) {
    try {
      if (hasFailed || (await (await get(shown.dataset.watch ?? "", stop)).json()).changed) {
        const page = new DOMParser().parseFromString(await (await get(location.href, stop)).text(), "text/html");
        page.querySelectorAll("noscript, script").forEach(it => it.remove());
        // A replaced button would lose the click that has begun on it.
        while (isTypingOrSelecting() || document.querySelector("main:active, dialog[open]")) await wait(PAUSE_MS);
        const next = page.querySelector("main");
        if (next && !stop.aborted) replaceMain(next);
        const inbox = page.querySelector(INBOX_LINK);
        if (inbox) document.querySelector(INBOX_LINK)?.replaceChildren(...inbox.childNodes);
      }
      hasFailed = false;
      await wait(PAUSE_MS);
    } catch (error) {
      if (stop.aborted) return;
      // The session has ended, or the run is gone.
      const isFinal = error instanceof Error && [0, 401, 403, 404].some(status => status === error.cause);
      shown.hidden = !hasFailed && !isFinal;
      if (isFinal) return;
      hasFailed = true;
      await wait(RETRY_MS);
    }
  }
};

// Browsers allow few connections to a server, so only a visible page asks.
let following = new AbortController();
const restart = () => {
  following.abort();
  following = new AbortController();
  if (!document.hidden) follow(following.signal);
};
document.addEventListener("visibilitychange", restart);
restart();
}
