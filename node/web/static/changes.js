/*
 * Galaxy's client polls its history every three seconds. With this script, one request waits at the node instead. The
 * client's polls get "nothing new" from the page itself meanwhile, and a change makes it poll at once. So do its
 * polls for notifications. Whenever no request is waiting, the polls go to the node.
 * See docs/design/decisions/147-pages-wait.md.
 */
(() => {
  const POLL_PATH = '/history/current_history_json';
  const NOTIFICATIONS_URL = `${location.origin}/api/notifications`;
  const NOTHING_NEW = 'data:application/json,null';
  const POLL_MS = 3000;
  /** Number of changes in a row that are shown at once. A page that keeps changing is polled no more than before. */
  const BURST_MAX = 8;
  /** A page that is still loading needs all its connections. */
  const LOADING_MS = 5000;
  const RETRY_MS = 30_000;
  const LATE_MS = 5000;
  /** At a member's own address, only a late answer shows that its machine is gone. follow.js allows ten seconds. */
  const SHORT_SECONDS = 7;
  const isAtMember = window.galaxyNetwork && new URL(window.galaxyNetwork.url).origin !== location.origin;
  // Taken before follow.js wraps it, which would report each long wait as a slow node.
  const rawFetch = window.fetch.bind(window);

  let seconds = isAtMember ? SHORT_SECONDS : 45;
  let stores;
  let store;
  /** The open wait: the update time that the client has, and the request's controller. */
  let waiting;
  let isForced = false;
  let isWoken = false;
  let resumeAt;
  let busyUntil = 0;
  /** A page without an account has no history that could change. */
  let emptyUntil = 0;
  /** Resolves when the request for changed items, which follows a poll, has ended. */
  let itemsLoaded;
  /** The node's latest digest of the notifications, and the answer to their polls while it holds. */
  let notices = '';
  let quietStatus;
  /** The time since which the node has not been asked for notifications. */
  let skippedSince;

  function stopWaiting() {
    waiting?.controller.abort();
    waiting = undefined;
  }

  async function askNode(since, controller) {
    const timer = setTimeout(() => controller.abort(), seconds * 1000 + LATE_MS);
    try {
      const send = isAtMember ? window.fetch : rawFetch;
      const response = await send(`/history/wait_for_change?${new URLSearchParams({ since, seconds, notices })}`, {
        headers: { accept: 'application/json' },
        cache: 'no-store',
        signal: controller.signal,
      });
      // A proxy has less patience.
      if (response.status === 504) seconds = Math.max(SHORT_SECONDS, Math.floor(seconds / 2));
      const answer = await response.json();
      if (answer.notices !== undefined) noteNotices(answer.notices);
      return answer.outcome;
    } catch {
      return undefined;
    } finally {
      clearTimeout(timer);
    }
  }

  function noteNotices(digest) {
    if (digest === notices) return;
    const wasQuiet = quietStatus !== undefined;
    [notices, quietStatus] = [digest, undefined];
    if (wasQuiet) stores.get('notificationsStore')?.startWatchingNotifications?.();
  }

  async function pollNotifications(request) {
    const url = new URL(request.url);
    skippedSince ??= url.searchParams.get('since');
    if (waiting && quietStatus) return Response.json(quietStatus);
    url.searchParams.set('since', skippedSince);
    const digest = notices;
    const response = await rawFetch(new Request(url, request));
    if (!response.ok) return response;
    skippedSince = undefined;
    const status = await response.clone().json();
    if (digest !== '' && digest === notices) quietStatus = { ...status, notifications: [], broadcasts: [] };
    return response;
  }

  async function waitForChange(since) {
    if (waiting?.since === since) return;
    stopWaiting();
    const now = performance.now();
    if (!store || document.hidden || now < resumeAt || busyUntil - now > BURST_MAX * POLL_MS) return;
    const wait = { since, controller: new AbortController() };
    waiting = wait;
    let outcome;
    do outcome = await askNode(since, wait.controller);
    while (outcome === 'unchanged' && waiting === wait);
    if (waiting !== wait) return;
    waiting = undefined;
    isWoken = outcome === 'changed';
    if (!isWoken) resumeAt = performance.now() + RETRY_MS;
    if (outcome === 'declined') return;
    // The client keeps whichever answer arrives last, so a slow one would overwrite the newer states for good.
    await itemsLoaded;
    store.startWatchingHistory();
  }

  function onPolled(since, { status, responseText }) {
    if (status !== 200) return stopWaiting();
    const history = JSON.parse(responseText);
    resumeAt ??= performance.now() + LOADING_MS;
    if (since === null) {
      emptyUntil = history === null ? performance.now() + seconds * 1000 : 0;
      return;
    }
    // A wait that ended without a visible change counts too, or it could repeat without a pause.
    if (history !== null || isWoken) busyUntil = Math.max(busyUntil, performance.now()) + POLL_MS;
    isWoken = false;
    void waitForChange(history?.update_time > since ? history.update_time : since);
  }

  window.fetch = (input, init) => {
    if (!(input instanceof Request && input.url.startsWith(NOTIFICATIONS_URL))) return rawFetch(input, init);
    // After the user has read or deleted a notification, the client polls at once for the new count.
    if (input.method !== 'GET') quietStatus = undefined;
    const isStatus = input.url.startsWith(`${NOTIFICATIONS_URL}/status?since=`);
    return isStatus ? pollNotifications(input) : rawFetch(input, init);
  };

  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, address, ...rest) {
    const url = new URL(String(address), location.href);
    if (url.searchParams.get('q') === 'update_time-ge')
      itemsLoaded = new Promise((resolve) => this.addEventListener('loadend', resolve));
    if (url.origin !== location.origin || url.pathname !== POLL_PATH) return open.call(this, method, address, ...rest);
    const since = url.searchParams.get('since');
    const isKnown = !isForced && (since === null ? performance.now() < emptyUntil : since === waiting?.since);
    isForced = false;
    if (!isKnown) this.addEventListener('loadend', () => onPolled(since, this));
    return open.call(this, method, isKnown ? NOTHING_NEW : address, ...rest);
  };

  window.galaxyClientRoot.then((root) => {
    // Another client version is left to poll.
    stores = root.$pinia?._s;
    store = stores?.get('historyStore');
    if (!store?.startWatchingHistory) store = undefined;
    // The client calls this after a user's action, and for the Refresh button.
    store?.$onAction(({ name }) => {
      isForced ||= name === 'startWatchingHistory';
    });
  });

  // A hidden page polls once a minute, and leaves the browser's few waits to the visible ones.
  document.addEventListener('visibilitychange', () => {
    if (document.hidden) stopWaiting();
    else if (store?.isWatchingHistory) store.startWatchingHistory();
  });
})();
