/** Keeps the figures of the status page current. */
(() => {
  const POLL_MS = 5000;
  const REQUEST_MS = 30_000;

  async function readCopies() {
    const response = await fetch(location.pathname, { signal: AbortSignal.timeout(REQUEST_MS) });
    return new DOMParser().parseFromString(await response.text(), 'text/html').getElementById('copies');
  }

  async function refresh() {
    const fresh = await readCopies().catch(() => null);
    const shown = document.getElementById('copies');
    // A screen reader would announce the same text again.
    if (fresh && fresh.textContent !== shown.textContent) shown.replaceChildren(...fresh.childNodes);
    document.getElementById('outdated').textContent = fresh
      ? ''
      : 'This may be out of date: the node is not responding.';
  }

  async function poll() {
    if (!document.hidden) await refresh();
    setTimeout(poll, POLL_MS);
  }

  setTimeout(poll, POLL_MS);
})();
