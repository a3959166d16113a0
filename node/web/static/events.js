/*
 * Gives Galaxy's client the browser's one event stream (events-worker.js) in place of an EventSource of its own, and
 * reloads the page when its node has another client. See docs/design/decisions/147-pages-wait.md.
 */
(() => {
  const STREAM_PATH = '/api/events/stream';
  const REFRESH_REQUEST = /\/history\/current_history_json|[?&]q=update_time-ge/;
  const RETRY_MS = 3000;
  const clientFile = document.querySelector('link[href$="/base.css"]').href;
  /** At a member's own address, only silence shows that its machine is gone. */
  const isAtMember = window.galaxyNetwork && new URL(window.galaxyNetwork.url).origin !== location.origin;
  const changed = new Set();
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
    const file = answer && (await window.fetch(clientFile, { method: 'HEAD', cache: 'no-store' }).catch(() => {}));
    if (file?.status !== 404 || isReloading) return;
    isReloading = true;
    location.reload();
  }

  function onMessage({ data: { type, data } }) {
    if (type === 'error' || (type === 'open' && data !== (node ?? data))) void checkNode();
    if (type === 'open') node = data;
    if (type !== 'history_update') return emit(type, data);
    for (const id of JSON.parse(data).history_ids) changed.add(id);
    emitChanged();
  }

  function startWorker() {
    const options = { name: isAtMember ? '5' : '30' };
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
        port?.postMessage(false);
      };
      source = Object.assign(new EventTarget(), { close });
      port ??= startWorker();
      port.postMessage(true);
      return source;
    },
  });

  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, address, ...rest) {
    if (REFRESH_REQUEST.test(address)) {
      this.addEventListener('loadstart', () => (refreshes += 1));
      // The client sends the second request of a refresh as soon as it has the answer to the first.
      this.addEventListener('loadend', () => {
        refreshes -= 1;
        // Nothing else would make the client repeat a refresh that has failed.
        const hasFailed = this.status === 0 || this.status === 429 || this.status >= 500;
        if (hasFailed) for (const id of emitted) changed.add(id);
        setTimeout(emitChanged, hasFailed ? RETRY_MS : 0);
      });
    }
    return open.call(this, method, address, ...rest);
  };
})();
