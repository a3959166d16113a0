/**
 * Moves an open page to the user's new home node. After a network error or a 410 (account moved), it looks up the home
 * and opens the same route there. A page at the network's own address stays in place, as does one whose home is only
 * slow. In-flight and unreplicated changes are reported to the user. They are never resent, as they may have been applied.
 */
(() => {
  const network = window.galaxyNetwork;
  if (!network) return;
  const { show, hide } = window.galaxyBanner;
  const SLOW_MS = 10000;
  const TRIES_MAX = 90;
  const RECHECK_MS = 10000;
  const rawFetch = window.fetch.bind(window);
  const wait = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  const unsaved = new Set();
  const staysHere = new URL(network.url).origin === location.origin;
  let moved = false;
  let following = false;
  let warning = false;
  let servedBy;
  let sendsCookies = true;

  const path = () => location.pathname + location.search;
  const goUrl = () => `${network.url}/network/go?to=${encodeURIComponent(path())}`;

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
    if (home?.hold) return show(`Your Galaxy node is not responding: ${home.hold}.`);
    if (home || tries <= 2) return show('Your Galaxy is moving to another node…');
    const gone = 'Neither this Galaxy nor its network can be reached.';
    for (const url of network.entrances ?? []) {
      if (await probe(`${url}/api/version`)) return show(`${gone} Sign in at another node to continue.`, url + path());
    }
    show(`${gone} Retrying…`);
  }

  /** Resolves to `well`, `slow` or `failed`. Later tries wait longer, or a slow link would never seem well again. */
  const checkNode = (tries) =>
    rawFetch('/api/version', { cache: 'no-store', signal: AbortSignal.timeout(tries < 5 ? 3000 : SLOW_MS) }).then(
      ({ ok }) => (ok ? 'well' : 'failed'),
      (error) => (error?.name === 'TimeoutError' ? 'slow' : 'failed'),
    );

  /** Whether reloading would discard the user's input without a reason. An address that fails is one. */
  function shouldStay(state, home) {
    if (moved) return false;
    if (!home) return state === 'slow';
    return home.isHere === true && (state === 'slow' || home.origin === location.origin);
  }

  async function follow() {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const state = moved ? 'moved' : await checkNode(tries);
      if (state === 'well') {
        unsaved.clear();
        return hide();
      }
      const home = await askNetwork();
      const ready = home?.ready || (!home && tries > 1 && (await probe(network.url)));
      const stays = shouldStay(state, home);
      if (stays && (ready || tries <= 2))
        show('Your Galaxy is slow to respond. This page stays open.', tries > 2 && goUrl());
      else await describe(home, tries);
      if (ready && !stays && (moved || !staysHere)) {
        leave(home?.url);
        await wait(SLOW_MS);
      }
      await wait(Math.min(5000, Math.max(home?.retryAfterMs ?? 0, 400 * 1.3 ** tries)));
    }
    show('Your Galaxy could not be found.', goUrl());
  }

  const counted = (count) => (count === 1 ? '1 change' : `${count} changes`);

  /**
   * Warns the user about changes that have not reached the new home node, until they arrive or the banner is closed.
   */
  async function warn(lost) {
    if (warning) return;
    warning = true;
    const close = () => {
      warning = false;
      hide();
    };
    while (warning) {
      const response = await reach('/api/node/status', 5000);
      const status = response?.ok ? await response.json().catch(() => {}) : undefined;
      const waiting = status?.waitingElsewhere ?? [];
      const lines = waiting.map(
        ({ name, changes, what, until = `${name} is back` }) =>
          `${what} ${changes === 1 ? 'is' : 'are'} unavailable until ${until}.`,
      );
      if (lost > 0) lines.unshift(`${counted(lost)} may not have been saved: please check.`);
      if (warning && !following) {
        if (lines.length > 0) show(`Your Galaxy has moved. ${lines.join(' ')}`, undefined, close);
        else if (status) close();
        if (status && waiting.length === 0) warning = false;
      }
      if (warning) await wait(RECHECK_MS);
    }
  }

  function trouble(call, isMoved) {
    // The admin pages belong to this node, wherever the administrator's home is.
    if (network.adminOnly && location.pathname.startsWith('/admin')) return;
    if (call && !/^(GET|HEAD|OPTIONS)$/.test(call.method)) unsaved.add(`${call.method} ${call.url}`);
    moved ||= isMoved;
    if (following) return;
    following = true;
    follow().finally(() => {
      following = false;
    });
  }

  /** Monitors a same-origin request. A slow one triggers a liveness check. */
  function watch(method, url) {
    try {
      if (new URL(url, location.href).origin !== location.origin) return undefined;
    } catch {
      return undefined;
    }
    const call = { method: String(method ?? 'GET').toUpperCase(), url: String(url) };
    const slow = setTimeout(() => trouble(undefined, false), SLOW_MS);
    return {
      ended: () => clearTimeout(slow),
      failed: () => trouble(call, false),
      answered(status, header) {
        const node = header('x-galaxy-node');
        if (status === 410 && header('x-galaxy-moved')) return trouble(call, true);
        if (!node || node === 'coordinator' || node === servedBy) return;
        if (servedBy) void warn(0);
        servedBy = node;
      },
    };
  }

  window.fetch = (input, init) => {
    const response = rawFetch(input, init);
    const isRequest = input instanceof Request;
    const call = watch(init?.method ?? (isRequest ? input.method : 'GET'), isRequest ? input.url : input);
    response
      .finally(() => call?.ended())
      .then(
        ({ status, headers }) => call?.answered(status, (name) => headers.get(name)),
        (error) => error?.name !== 'AbortError' && call?.failed(),
      );
    return response;
  };

  const opened = new WeakMap();
  const { open, send } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (...args) {
    opened.set(this, args);
    return open.apply(this, args);
  };
  XMLHttpRequest.prototype.send = function (...args) {
    const call = watch(...(opened.get(this) ?? []));
    if (call) {
      this.addEventListener('loadend', call.ended);
      this.addEventListener('error', call.failed);
      this.addEventListener('load', () => call.answered(this.status, (name) => this.getResponseHeader(name)));
    }
    return send.apply(this, args);
  };

  if (network.notice) addEventListener('load', () => show(network.notice, undefined, hide));
  const lost = /^#galaxy-moved=(\d{1,3})$/.exec(location.hash)?.[1];
  if (lost) {
    history.replaceState(history.state, '', path());
    void warn(Number(lost));
  }
})();
