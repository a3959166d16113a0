/*
 * Gives Galaxy's client the browser's one event stream (events-worker.js) in place of an EventSource of its own, and
 * reloads the page when its node has another client. See docs/design/decisions/147-pages-wait.md.
 */
(() => {
  const STREAM_PATH = '/api/events/stream';
  const REFRESH_REQUEST = /\/history\/current_history_json|[?&]q=update_time-ge/;
  const HISTORY_PATH = '/history/current_history_json';
  const SUBSCRIPTIONS_PATH = '/api/events/history-subscriptions';
  const RETRY_MS = 3000;
  const clientFile = document.querySelector('link[href$="/base.css"]').href;
  /** At a member's own address, only silence shows that its machine is gone. */
  const isAtMember = window.galaxyNetwork && new URL(window.galaxyNetwork.url).origin !== location.origin;
  const changed = new Set();
  /** By path: the time after which the latest refresh asked for changes, and that of a failed one. */
  const cursors = { sent: new Map(), failed: new Map() };
  let emitted = [];
  let port;
  let source;
  let node;
  let refreshes = 0;
  let isReloading = false;

  function emit(type, data) {
    const event = new MessageEvent(type, { data });
    source?.[`on${type}`]?.(event);
    source?.dispatchEvent(event);
  }

  /** The client keeps whichever answer arrives last, so a slow refresh would overwrite newer states for good. */
  function emitChanged() {
    if (refreshes > 0 || changed.size === 0) return;
    emitted = [...changed];
    changed.clear();
    emit('history_update', JSON.stringify({ history_ids: emitted }));
  }

  async function checkNode() {
    // From the answer to a request with the session, follow.js learns that the node is gone or the account has moved.
    const answer = await window.fetch('/api/whoami').catch(() => {});
    // A rerouted page loads the new home's client in any case.
    if (window.galaxyRequests?.describeRoute()) return;
    const file = answer && (await window.fetch(clientFile, { method: 'HEAD', cache: 'no-store' }).catch(() => {}));
    if (file?.status !== 404 || isReloading) return;
    isReloading = true;
    if (window.galaxyWork) window.galaxyWork.whenIdle(() => location.reload());
    else location.reload();
  }

  function shareRoute() {
    const route = window.galaxyRequests?.describeRoute();
    if (route) port?.postMessage(route);
  }
  window.addEventListener('galaxyroute', shareRoute);

  function onMessage({ data: { type, data } }) {
    if (type === 'error' || (type === 'open' && data !== (node ?? data))) void checkNode();
    if (type === 'error') shareRoute();
    if (type === 'open') node = data;
    if (type === 'work_progress') window.dispatchEvent(new CustomEvent('galaxyprogress', { detail: JSON.parse(data) }));
    if (type !== 'history_update') return emit(type, data);
    for (const id of JSON.parse(data).history_ids) changed.add(id);
    emitChanged();
  }

  function startWorker() {
    const options = { name: isAtMember ? '5' : '45' };
    const worker = new (window.SharedWorker ?? Worker)('/static/galaxy-node/events-worker.js', options);
    worker.onerror = () => {
      // The client answers a closed source by opening another one after a pause.
      port = undefined;
      if (source) source.readyState = EventSource.CLOSED;
      onMessage({ data: { type: 'error' } });
    };
    return Object.assign(worker.port ?? worker, { onmessage: onMessage });
  }

  window.EventSource = new Proxy(EventSource, {
    construct(Native, args) {
      if (args[0] !== STREAM_PATH) return new Native(...args);
      const close = () => {
        source = undefined;
        port?.postMessage('leave');
      };
      source = Object.assign(new EventTarget(), { close });
      port ??= startWorker();
      port.postMessage('join');
      shareRoute();
      return source;
    },
  });

  // The tabs share their session's subscriptions, so those that still show a history must subscribe again.
  const { fetch } = window;
  window.fetch = async (input, init) => {
    const response = await fetch.call(window, input, init);
    if (input === SUBSCRIPTIONS_PATH && init?.method === 'DELETE') port?.postMessage('resubscribe');
    return response;
  };

  /** The client advances its cursors before it has the answer, so it would never ask for a failed refresh's changes. */
  function rewindCursor(url) {
    const { pathname: path, searchParams } = url;
    const name = path === HISTORY_PATH ? 'since' : 'qv';
    const failed = cursors.failed.get(path);
    if (failed === null) searchParams.delete(name);
    else if (failed !== undefined) searchParams.set(name, failed);
    cursors.sent.set(path, searchParams.get(name));
  }

  function onRefreshEnd(path, status) {
    refreshes -= 1;
    const hasFailed = status === 0 || status === 429 || status >= 500;
    if (hasFailed) {
      for (const one of [path, HISTORY_PATH]) cursors.failed.set(one, cursors.sent.get(one));
      for (const id of emitted) changed.add(id);
    } else cursors.failed.delete(path);
    // The client sends the second request of a refresh as soon as it has the answer to the first.
    setTimeout(emitChanged, hasFailed ? RETRY_MS : 0);
  }

  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, address, ...rest) {
    if (!REFRESH_REQUEST.test(address)) return open.call(this, method, address, ...rest);
    const url = new URL(address, location.href);
    rewindCursor(url);
    this.addEventListener('loadstart', () => (refreshes += 1));
    this.addEventListener('loadend', () => onRefreshEnd(url.pathname, this.status));
    return open.call(this, method, url, ...rest);
  };
})();
