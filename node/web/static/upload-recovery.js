/**
 * Sends files again that had arrived at a node which then failed. Galaxy's client restarts only the file that it is
 * sending, and gives up if the request that makes datasets of its files finds one missing.
 */
(() => {
  const UPLOADS = '/api/upload/resumable_upload/';
  const FETCH_PATH = '/api/tools/fetch';
  const TUS = { 'tus-resumable': '1.0.0' };
  /** The client retries every ten seconds, but a browser runs the timers of a hidden tab only once a minute. */
  const ABANDONED_AFTER_MS = 90_000;
  const banner = window.galaxyUploadBanner;
  /** By upload id, the chunks by offset. They are references into the user's files, and take no memory. */
  const unused = new Map();
  /** The names of the files that the user has chosen, and that no dataset has been made of. */
  const unsent = new Set();
  const missing = new Set();
  const sending = new Set();
  let lastSentAt = 0;
  let isRetrying = false;
  let claims = 0;

  const getPath = (address) => (URL.canParse(address, location.href) ? new URL(address, location.href).pathname : '');

  function noteFiles({ target, dataTransfer }) {
    for (const { name } of (dataTransfer ?? target).files ?? []) unsent.add(name);
  }
  for (const type of ['change', 'drop']) addEventListener(type, noteFiles, true);

  /** Another tab with the same file continues the same upload. This page then lacks a part, and cannot send it again. */
  function noteOffset(id, arrived) {
    const chunks = unused.get(id) ?? new Map();
    if ([...chunks].every(([offset, chunk]) => offset + (chunk?.size ?? 0) < arrived)) chunks.clear();
  }

  const opened = new WeakMap();
  const { open, setRequestHeader, send } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, address, ...rest) {
    const path = getPath(address);
    opened.set(this, path.startsWith(UPLOADS) ? { method, id: path.slice(UPLOADS.length) } : undefined);
    return open.call(this, method, address, ...rest);
  };
  XMLHttpRequest.prototype.setRequestHeader = function (name, value) {
    if (name === 'Upload-Offset' && opened.get(this)) opened.get(this).offset = Number(value);
    return setRequestHeader.call(this, name, value);
  };
  XMLHttpRequest.prototype.send = function (body) {
    const { method, id, offset } = opened.get(this) ?? {};
    if (method === 'PATCH')
      unused.set(id, (unused.get(id) ?? new Map()).set(offset, body instanceof Blob ? body : undefined));
    if (method) {
      const onEnd = () => {
        sending.delete(this);
        lastSentAt = Date.now();
      };
      sending.add(this);
      // A request that is aborted while it waits for the new home has no `loadend`.
      this.addEventListener('abort', onEnd);
      this.addEventListener('loadend', () => {
        onEnd();
        // The client gives up only after a 403, and forgets an upload whose offset it is refused.
        isRetrying = this.status !== 403 && (this.status === 0 || this.status >= 400);
        if (this.status === 403) unused.clear();
        else if (method === 'HEAD' && this.status >= 400 && this.status !== 423) unused.delete(id);
        else if (method === 'HEAD') noteOffset(id, Number(this.getResponseHeader('upload-offset')));
      });
    }
    return send.call(this, body);
  };

  /** Sends an upload's chunks as a new upload, and returns its id. Returns undefined if that fails. */
  async function sendAgain(id) {
    const chunks = [...(unused.get(id) ?? [])].sort(([a], [b]) => a - b);
    if (chunks[0]?.[0] !== 0 || chunks.some(([, chunk]) => chunk === undefined)) return undefined;
    // A chunk that was cut short overlaps the next one.
    const parts = chunks.map(([offset, chunk], index) => chunk.slice(0, (chunks[index + 1]?.[0] ?? Infinity) - offset));
    const file = new Blob(parts);
    const chunkBytes = Math.max(...parts.map(({ size }) => size));
    const created = await fetch(UPLOADS, { method: 'POST', headers: { ...TUS, 'upload-length': file.size } });
    if (!created.ok) return undefined;
    const url = created.headers.get('location');
    for (let offset = 0; offset < file.size;) {
      const headers = { ...TUS, 'upload-offset': offset, 'content-type': 'application/offset+octet-stream' };
      const sent = await fetch(url, { method: 'PATCH', headers, body: file.slice(offset, offset + chunkBytes) });
      if (!sent.ok) return undefined;
      offset = Number(sent.headers.get('upload-offset'));
    }
    return url.split('/').pop();
  }

  /** Replaces the uploads that the home lacks. Returns whether there was one, and all are there now. */
  async function replaceLost(files) {
    let hasReplaced = false;
    for (const file of files) {
      const id = file.session_id;
      if ((await fetch(UPLOADS + id, { method: 'HEAD', headers: TUS })).status !== 404) continue;
      banner.show(`Your node has stopped, so this page sends ${file.name} again. Please leave it open.`);
      file.session_id = await sendAgain(id);
      if (file.session_id === undefined) return false;
      hasReplaced = true;
    }
    return hasReplaced;
  }

  async function isUploadMissing(response) {
    return response.status === 404 && (await response.clone().text()).includes('no finished upload');
  }

  async function claim(request, payload, files) {
    const galaxyClaim = {};
    const submit = () => fetch(new Request(request, { body: JSON.stringify(payload) }), { galaxyClaim });
    let response = await submit();
    // An earlier attempt without an answer may have used the uploads, and new ones would then make duplicates.
    if ((await isUploadMissing(response)) && !galaxyClaim.isInDoubt) {
      const isWhole = await replaceLost(files).catch(() => false);
      banner.hide();
      if (isWhole) response = await submit();
    }
    return response;
  }

  function reportMissing(files) {
    for (const { name } of files) missing.add(name);
    const text = `Your node stopped before it had confirmed ${[...missing].join(', ')}.`;
    banner.keep(`${text} Upload again whatever is not in your history.`, () => missing.clear());
  }

  const fetch = window.fetch.bind(window);
  window.fetch = async (input, init) => {
    if (!(input instanceof Request) || input.method !== 'POST' || getPath(input.url) !== FETCH_PATH)
      return fetch(input, init);
    const payload = await input
      .clone()
      .json()
      .catch(() => ({}));
    const files = Object.values(payload).filter((value) => value?.session_id);
    if (files.length === 0) return fetch(input, init);
    const ids = files.map(({ session_id: id }) => id);
    claims += 1;
    try {
      const response = await claim(input, payload, files);
      if (response.ok) for (const { name } of files) unsent.delete(name);
      else if (await isUploadMissing(response)) reportMissing(files);
      return response;
    } finally {
      for (const id of ids) unused.delete(id);
      claims -= 1;
    }
  };

  /** Only silence shows that an upload was cancelled. page-work.js finds a paused one by its row in the dialog. */
  const isActive = () => sending.size > 0 || Date.now() - lastSentAt < ABANDONED_AFTER_MS;

  window.galaxyUploads = {
    isBusy: () => ((unused.size > 0 || isRetrying) && isActive()) || claims > 0 || missing.size > 0,
    listUnsent: () => [...unsent],
  };
})();
