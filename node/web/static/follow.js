/**
 * Moves an open page to the user's new home node. After a failed request or a 410 (account moved), it looks up the home
 * and opens the same route there. A page with unsaved work stays, and sends its requests there until that work is done.
 * A page at the network's own address stays in place, as does one whose home is only slow.
 */
(() => {
  const { galaxyNetwork: network, galaxyRequests: requests, galaxyWork: work } = window;
  if (!network) return;
  const { show, hide, watchData } = window.galaxyBanner;
  const { rawFetch } = requests;
  const SLOW_MS = 10000;
  const TRIES_MAX = 90;
  const REFUSALS_MAX = 3;
  const wait = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  /** The changes that got no answer. They are never resent, as they may have been applied. */
  const unsaved = new Set();
  const staysHere = new URL(network.url).origin === location.origin;
  let moved = false;
  let following = false;
  let isRerouted = false;
  let servedBy;
  let sendsCookies = true;

  const path = () => location.pathname + location.search;
  const goUrl = (to = path()) => `${network.url}/network/go?to=${encodeURIComponent(to)}`;

  const reach = (url, ms, options) =>
    rawFetch(url, { cache: 'no-store', signal: AbortSignal.timeout(ms), ...options }).catch(() => {});

  async function askNetwork() {
    const account = network.account ? `&account=${network.account}` : '';
    const node = network.node ? `&node=${network.node}` : '';
    const url = `${network.url}/api/network/home?to=${encodeURIComponent(path())}${account}${node}`;
    const response = await reach(url, 8000, { credentials: sendsCookies ? 'include' : 'same-origin' });
    // An origin that is no longer verified may ask only without cookies.
    if (!response) sendsCookies = !sendsCookies;
    return response?.ok ? response.json().catch(() => {}) : undefined;
  }

  /** Probes a URL with no-cors, as a live server may deny this origin. */
  const probe = (url) => reach(url, 5000, { mode: 'no-cors' });

  function leave(url) {
    const note = `#galaxy-moved=${Math.min(unsaved.size, 999)}`;
    const to = String(url).startsWith(`${network.url}/`) ? url : goUrl();
    (window.top ?? window).location.replace(to + note);
  }

  /** Shows the move's status. If the network is down, links to another node. */
  async function describe(home, tries) {
    if (home?.hold) return show(`Your Galaxy node is unavailable: ${home.hold}.`);
    if (home || tries <= 2) return show('Your Galaxy is moving to another node…');
    const gone = 'Neither this Galaxy nor its network can be reached.';
    for (const url of network.entrances ?? []) {
      if (await probe(`${url}/api/version`)) return show(`${gone} Sign in at another node to continue.`, url + path());
    }
    show(`${gone} Retrying…`);
  }

  /** Resolves to `well`, `slow` or `failed`. Later tries wait longer, or a slow link would never seem well again. */
  const checkNode = (tries) =>
    requests.ask('/api/version', { signal: AbortSignal.timeout(tries < 5 ? 3000 : SLOW_MS) }).then(
      ({ ok }) => (ok ? 'well' : 'failed'),
      (error) => (error?.name === 'TimeoutError' ? 'slow' : 'failed'),
    );

  /** Whether reloading would discard the user's input without a reason. An address that fails is one. */
  function shouldStay(state, home) {
    if (moved || isRerouted) return false;
    if (!home) return state === 'slow';
    return home.isHere === true && (state === 'slow' || home.origin === location.origin);
  }

  /** Shows what the banner says while nothing is wrong. */
  function showUsual() {
    if (!isRerouted) return hide();
    show('Your Galaxy has moved. Finish your upload or edit here, and this page will then follow.', goUrl(), hide);
  }

  /** Resolves to the id of the signed-in user, to null for a visitor, or to undefined without an answer. */
  const readUser = (asking) =>
    asking.then(async (response) => (response.ok ? ((await response.json())?.id ?? null) : undefined)).catch(() => {});

  /** Sends the page's requests to the new home, if that accepts its pass. Returns whether it does. */
  async function reroute(home) {
    const base = staysHere ? location.origin : home?.origin;
    if (!base || !requests.hasPass()) return false;
    const user = await readUser(requests.ask('/api/whoami', { signal: AbortSignal.timeout(2 * SLOW_MS) }, base));
    if (user !== network.account) return false;
    requests.reroute(base, !moved);
    if (!isRerouted) work.whenIdle(() => leave());
    isRerouted = true;
    moved = false;
    showUsual();
    void warn(unsaved.size);
    unsaved.clear();
    return true;
  }

  /** Whether a node that has reported a move serves the user after all, as it may once it has restarted. */
  async function isHomeAgain(home) {
    if (!moved || isRerouted || !home?.isHere || !network.account) return false;
    const user = await readUser(requests.ask('/api/whoami', { signal: AbortSignal.timeout(SLOW_MS) }));
    moved = user !== network.account;
    return !moved;
  }

  function showStranded() {
    const names = window.galaxyUploads?.listUnsent() ?? [];
    const files = names.length > 0 ? `, and upload ${names.join(', ')} again` : '';
    show(`Your Galaxy has moved, and this page cannot reach it. Copy what you have typed${files}.`, goUrl());
  }

  async function follow() {
    let refusals = 0;
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const state = moved ? 'moved' : await checkNode(tries);
      const home = state === 'well' ? undefined : await askNetwork();
      if (state === 'well' || (await isHomeAgain(home))) {
        unsaved.clear();
        return showUsual();
      }
      const ready = home?.ready || (!home && tries > 1 && (await probe(network.url)));
      const stays = shouldStay(state, home);
      if (stays && state === 'slow') requests.release();
      if (refusals >= REFUSALS_MAX) showStranded();
      else if (stays && (ready || tries <= 2))
        show('Your Galaxy is slow to respond. This page stays open.', tries > 2 && goUrl());
      else await describe(home, tries);
      if (ready && !stays && (moved || !staysHere)) {
        if (!work.isAtStake()) {
          leave(home?.url);
          await wait(SLOW_MS);
        } else if (await reroute(home)) return;
        else refusals += 1;
      }
      await wait(Math.min(5000, Math.max(home?.retryAfterMs ?? 0, 400 * 1.3 ** tries)));
    }
    if (refusals < REFUSALS_MAX) show('Your Galaxy could not be found.', goUrl());
  }

  const counted = (count) => (count === 1 ? '1 change' : `${count} changes`);

  /** Warns the user about changes that got no answer, and about data that has not reached the new home node. */
  function warn(lost) {
    const text = `Your Galaxy has moved. ${counted(lost)} may not have been saved: please check.`;
    if (lost > 0) show(text, undefined, showUsual);
    return watchData();
  }

  /** `kind` is `slow`, `failed` or `moved`. */
  function onTrouble(kind) {
    // The admin pages belong to this node, wherever the administrator's home is.
    if (network.adminOnly && location.pathname.startsWith('/admin')) return false;
    moved ||= kind === 'moved';
    if (kind !== 'slow') requests.hold();
    if (following) return true;
    following = true;
    follow().finally(() => {
      following = false;
      requests.release();
    });
    return true;
  }

  async function onNode(node) {
    const hasChanged = node !== (servedBy ?? node);
    servedBy = node;
    if (!hasChanged) return;
    void warn(0);
    if (!network.account || isRerouted) return;
    // The session that a revoked node has issued is not valid at the next home.
    const asking = rawFetch('/api/whoami', { cache: 'no-store', signal: AbortSignal.timeout(SLOW_MS) });
    if ((await readUser(asking)) === null) onTrouble('moved');
  }

  Object.assign(requests.watcher, { onTrouble, onNode, onDoubt: (change) => unsaved.add(change) });

  /** Returns a link's address at the network, if it leads to a node that the page has had to give up. */
  function findDetour(address) {
    const url = new URL(address, location.href);
    const isGone = isRerouted && url.origin === location.origin && url.protocol === location.protocol;
    return isGone && !/^\/(network|galaxy-node)\//.test(url.pathname) ? goUrl(url.pathname + url.search) : undefined;
  }

  // The links that the client's router does not handle, such as downloads, must not end the page's work.
  addEventListener('click', (event) => {
    const link = event.target.closest?.('a[href]:not([href^="#"])');
    if (!link || event.defaultPrevented || !(following || isRerouted)) return;
    const url = link.href.startsWith(`${network.url}/network/go`) ? link.href : findDetour(link.href);
    if (!url || !work.isAtStake()) return;
    event.preventDefault();
    window.open(url, '_blank', 'noopener');
  });
  window.navigation?.addEventListener('navigate', (event) => {
    const url = event.cancelable && !event.destination.sameDocument && !staysHere && findDetour(event.destination.url);
    if (!url) return;
    event.preventDefault();
    location.assign(url);
  });

  if (network.notice) addEventListener('load', () => show(network.notice, undefined, hide));
  const lost = /^#galaxy-moved=(\d{1,3})$/.exec(location.hash)?.[1];
  if (lost) {
    history.replaceState(history.state, '', path());
    void warn(Number(lost));
  }
})();
