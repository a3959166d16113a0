/**
 * The banner in which follow.js reports on the user's home node. It also says which of the user's data is unavailable
 * or lost, in the node's words.
 */
(() => {
  const HELP_PAGE = '/galaxy-node/help/users/guide.html#when-your-node-leaves-or-fails';
  const RECHECK_MS = 10000;
  /** While the node is still looking for the data, it is asked this often and this many times. */
  const QUICK_CHECKS = { everyMs: 2000, count: 30 };
  const CLOSED_LOSS_KEY = 'galaxy-closed-loss';
  let banner;
  /** What follow.js has asked to show. */
  let notice;
  let missing = { text: '', isLost: false };
  let closedText = readClosedLoss();
  let watch = 0;

  function readClosedLoss() {
    try {
      return localStorage.getItem(CLOSED_LOSS_KEY);
    } catch {
      return null;
    }
  }

  /** A loss does not end, so it stays closed on later pages. The home page still names it. */
  function closeMissing() {
    closedText = missing.text;
    try {
      if (missing.isLost) localStorage.setItem(CLOSED_LOSS_KEY, missing.text);
    } catch {
      // Without storage, the next page shows the loss again.
    }
  }

  function render() {
    // A notice that cannot be closed says that this server does not answer, which outdates what it said about the data.
    const data = missing.text === closedText || (notice && !notice.close) ? '' : missing.text;
    if (!notice && !data) {
      banner?.remove();
      banner = undefined;
      return;
    }
    const close = () => {
      if (data) closeMissing();
      notice?.close();
      render();
    };
    draw([notice?.text, data].filter(Boolean).join(' '), notice?.link, (data || notice.close) && close);
  }

  /** Screen readers announce a live region only if it exists before its text. */
  function draw(text, link, close) {
    if (!banner) {
      banner = document.createElement('div');
      banner.id = 'galaxy-follow';
      banner.setAttribute('role', 'status');
      banner.style.cssText =
        'position:fixed;z-index:2147483000;left:50%;bottom:1rem;transform:translateX(-50%);width:max-content;max-width:min(44rem,90vw);display:flex;gap:1rem;align-items:center;' +
        'padding:.6rem 1rem;border-radius:.4rem;background:#1d3f5e;color:#fff;box-shadow:0 2px 12px #0006;font:15px/1.4 system-ui,sans-serif';
      document.body.append(banner);
    }
    if (banner.dataset.text === text) return;
    banner.dataset.text = text;
    banner.textContent = text;
    const add = (tag, label, fields) => {
      const part = Object.assign(document.createElement(tag), { textContent: label }, fields);
      part.style.cssText =
        'flex:none;padding:0;border:0;background:none;color:#ffe14d;font:inherit;text-decoration:underline;cursor:pointer';
      banner.append(part);
    };
    if (link) add('a', 'Open your Galaxy', { href: link });
    // The other banners report that this server does not answer, so its manual would not load either.
    if (!close) return;
    add('a', 'Help', { href: HELP_PAGE, target: '_blank' });
    add('button', 'Close', { type: 'button', onclick: close });
  }

  function show(text, link, close) {
    notice = { text, link, close };
    render();
  }

  function hide() {
    notice = undefined;
    render();
  }

  /** Shows the user's missing data until it is back or known to be lost. */
  async function watchData() {
    const own = ++watch;
    for (let checks = 1; own === watch; checks++) {
      const options = { signal: AbortSignal.timeout(5000) };
      const response = await window.galaxyRequests.ask('/api/node/status', options).catch(() => {});
      if (response?.status === 403) return;
      const status = response?.ok ? await response.json().catch(() => {}) : undefined;
      const { findings = [], isChecking = false } = status?.accountRisk ?? {};
      const isQuick = isChecking && checks < QUICK_CHECKS.count;
      if (status && own === watch) {
        const isLost = findings.every(({ state }) => state === 'lost');
        const sentences = findings.flatMap(({ text, remedy }) => [text, remedy]);
        missing = { text: sentences.join(' '), isLost };
        render();
        if (isLost && !isQuick) return;
      }
      await new Promise((resolve) => setTimeout(resolve, isQuick ? QUICK_CHECKS.everyMs : RECHECK_MS));
    }
  }

  window.galaxyBanner = { show, hide, watchData };
  if (window.galaxyNetwork?.mayMissData) addEventListener('load', () => void watchData());
})();
