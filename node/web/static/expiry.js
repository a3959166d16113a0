/** Shows a banner about histories that will expire. Galaxy's client would show only a number beside its bell. */
(() => {
  const HELP_PAGE = '/galaxy-node/help/users/expiry.html';
  const POLL_MS = 60_000;
  const REQUEST_MS = 30_000;
  const NAMES_MAX = 3;
  const NAME_CHARS_MAX = 60;
  const UNIT_SECONDS = { days: 86_400, hours: 3600, minutes: 60, seconds: 1 };
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const banner = create('div', { id: 'galaxy-expiry', className: 'alert alert-warning shadow', role: 'alert' });
  banner.style.cssText =
    'position:fixed;z-index:1030;left:50%;top:3.5rem;transform:translateX(-50%);width:max-content;max-width:min(44rem,90vw);display:flex;gap:.75rem;align-items:center;overflow-wrap:anywhere';
  /** The notices and the time that the banner has been shown for. */
  let shown = '';

  async function send(path, options) {
    const response = await fetch(path, { cache: 'no-store', signal: AbortSignal.timeout(REQUEST_MS), ...options });
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response;
  }

  const createButton = (textContent, style, onclick) =>
    create('button', { type: 'button', className: `btn btn-sm btn-${style} flex-shrink-0`, textContent, onclick });

  function show(textContent, ...controls) {
    banner.replaceChildren(create('span', { textContent }), ...controls);
    document.body.append(banner);
  }

  /** Takes the notice that ends first, and rounds down, so that it never promises more time than there is. */
  function describeTimeLeft(notices) {
    const left = Math.min(...notices.map((notice) => notice.seconds_left ?? 0));
    const [unit, seconds] = Object.entries(UNIT_SECONDS).find(([, size]) => left >= 2 * size) ?? [];
    return unit ? `in ${Math.floor(left / seconds)} ${unit}` : 'soon';
  }

  function showNotices(notices) {
    const names = notices.flatMap(({ histories }) => histories.map(({ name }) => `“${name.slice(0, NAME_CHARS_MAX)}”`));
    const isOne = names.length === 1;
    const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
    const what = `${isOne ? 'history' : 'histories'} ${names.slice(0, NAMES_MAX).join(', ')}${more}`;
    const close = createButton('Close', 'secondary', () => banner.remove());
    const keep = createButton(isOne ? 'Keep it' : 'Keep them', 'primary', () =>
      Promise.all(notices.map((notice) => send(notice.keep_url))).then(
        () => show(`Your ${what} ${isOne ? 'is' : 'are'} kept.`, close),
        () => show(`Your ${what} could not be kept. Reload the page and try again.`, close),
      ),
    );
    // An open page proves nothing, so only an answer marks the notices as seen.
    const markSeen = () => {
      const body = JSON.stringify({ notification_ids: notices.map(({ id }) => id), changes: { seen: true } });
      const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body };
      banner.remove();
      return send('/api/notifications', request).catch(() => {});
    };
    const details = createButton('Details', 'secondary', () =>
      markSeen().then(() => location.assign('/user/notifications')),
    );
    const text = `Your unused ${what} will be deleted ${describeTimeLeft(notices)} unless you keep ${isOne ? 'it' : 'them'}.`;
    const help = create('a', { href: HELP_PAGE, target: '_blank', className: 'flex-shrink-0', textContent: 'Help' });
    show(text, keep, details, createButton('Dismiss', 'secondary', markSeen), help);
  }

  async function poll() {
    if (document.hidden) return;
    const notices = (await (await send('/api/cleanup/notices')).json()).filter(({ seen }) => !seen);
    const ids = notices.map(({ id, histories }) => `${id}/${histories.length}`).join();
    const state = ids && `${ids} ${describeTimeLeft(notices)}`;
    if (state === shown) return;
    shown = state;
    if (notices.length > 0) showNotices(notices);
    else banner.remove();
  }

  // The client's frames can load this page too.
  if (window !== top) return;
  const refresh = () => poll().catch(() => {});
  addEventListener('load', refresh);
  document.addEventListener('visibilitychange', refresh);
  setInterval(refresh, POLL_MS);
})();
