// Says how many items are new. Rows never move by themselves: the person opens the new list.
"use strict";
const news = document.querySelector("[data-news]");
const look = async () => {
  if (document.hidden) return;
  const answer = await fetch(news.dataset.news, { signal: AbortSignal.timeout(10000) }).catch(() => null);
  if (!answer?.ok || answer.redirected) return;
  const count = (await answer.json()).new;
  if (!count || news.textContent.startsWith(`${count} `)) return;
  const link = document.createElement("a");
  link.className = "btn main mini", link.href = "", link.append(`${count} new`);
  news.replaceChildren(link);
};
setInterval(look, 10000);
document.addEventListener("visibilitychange", look);
