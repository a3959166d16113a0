/**
 * Carries the page's requests to its node, and after a move to the new home. While follow.js looks for the home,
 * requests wait. One that has failed is sent again only if it cannot take effect twice.
 */
(() => {
  const PASS_HEADER = 'x-galaxy-pass';
  const UPLOADS = /^\/api\/upload\/resumable_upload\b/;
  /** The POST requests that change nothing. Forms and the workflow editor send them while the user types. */
  const READING_POSTS = /^\/api\/(tools\/.+\/build|workflows\/build_module|events\/history-subscriptions)$/;
  const SLOW_MS = 10_000;
  const PAUSE_MS = 1000;
  /** Galaxy's client starts a file from the beginning if its question for the offset gets any error. */
  const REPEATS_MAX = { usual: 3, upload: 100 };
  const rawFetch = window.fetch.bind(window);
  const calls = new Set();
  let route = { base: location.origin };
  let pass;
  let held;
  /** Set by follow.js. `onTrouble` returns whether it looks for the home. */
  const watcher = { onTrouble: () => false, onDoubt() {}, onNode() {} };

  /** Describes a request to this page's origin. Returns undefined for any other. */
  function describe(method, address, options) {
    const url = URL.canParse(address, location.href) && new URL(address, location.href);
    if (url.origin !== location.origin || url.protocol === 'blob:') return undefined;
    const verb = String(method ?? 'GET').toUpperCase();
    const isTus = UPLOADS.test(url.pathname);
    const isChunk = isTus && verb === 'PATCH';
    const isRead = /^(GET|HEAD|OPTIONS)$/.test(verb) || READING_POSTS.test(url.pathname);
    // A request that names resumable uploads can use each of them only once.
    const isUpload = isTus || options?.galaxyClaim !== undefined;
    const isRepeatable = isRead || (isUpload && !isChunk);
    return { verb, path: url.pathname + url.search, isRead, isUpload, isChunk, isRepeatable, repeats: 0 };
  }

  function start(call, interrupt) {
    const slow = setTimeout(() => watcher.onTrouble('slow'), SLOW_MS);
    Object.assign(call, { route, interrupt, slow });
  }

  function stop(call) {
    clearTimeout(call.slow);
    call.interrupt = undefined;
  }

  /** Reports a response, or with the status 0 a network error. Returns whether to send the request again. */
  function shouldRepeat(call, status, header) {
    const node = header('x-galaxy-node');
    const isNode = Boolean(node) && node !== 'coordinator';
    const isMoved = status === 410 && Boolean(header('x-galaxy-moved'));
    // A gateway or a reverse proxy answers in place of a node that is gone.
    const hasFailed = status === 0 || (!isNode && status >= 502 && status <= 504);
    const mayRepeat = call.repeats++ < (call.isUpload ? REPEATS_MAX.upload : REPEATS_MAX.usual);
    if (!isMoved && !hasFailed) {
      if (isNode) watcher.onNode(node);
      return call.isUpload && call.isRepeatable && status === 503 && Boolean(header('retry-after')) && mayRepeat;
    }
    const isUntouched = header('x-galaxy-effect') === 'none';
    call.isInDoubt ||= !isUntouched;
    const isFollowed = call.route !== route || watcher.onTrouble(isMoved ? 'moved' : 'failed');
    // After a failed chunk, the client itself asks how much has arrived.
    if (!isFollowed || call.isChunk) return false;
    if (!call.isRepeatable && !isUntouched) watcher.onDoubt(`${call.verb} ${call.path}`);
    return (call.isRepeatable || isUntouched) && mayRepeat;
  }

  async function untilSendable({ repeats }) {
    if (repeats > 0) await new Promise((resolve) => setTimeout(resolve, Math.min(repeats, 5) * PAUSE_MS));
    while (held) await held.promise;
  }

  /** Sends a request past the watcher. Another origin gets the pass, and never a cookie. */
  function sendTo(base, path, options) {
    const headers = new Headers(options.headers);
    if (pass) headers.set(PASS_HEADER, pass);
    return rawFetch(base + path, { ...options, headers });
  }

  async function attemptFetch(call, request) {
    const cut = new AbortController();
    start(call, () => cut.abort());
    const { method, headers, cache, redirect, keepalive } = request;
    const signal = AbortSignal.any?.([request.signal, cut.signal]) ?? request.signal;
    try {
      if (!pass) return { response: await rawFetch(request.clone(), { signal }) };
      const body = /^(GET|HEAD)$/.test(method) ? undefined : await request.clone().blob();
      const options = { method, headers, cache, redirect, keepalive, signal, body };
      return { response: await sendTo(call.route.base, call.path, options) };
    } catch (error) {
      request.signal.throwIfAborted();
      return { error };
    } finally {
      stop(call);
    }
  }

  window.fetch = async (input, init) => {
    const call = describe(init?.method ?? input.method, input.url ?? input, init);
    if (!call) return rawFetch(input, init);
    const request = new Request(input, init);
    const aborted = new Promise((resolve) => request.signal.addEventListener('abort', resolve));
    calls.add(call);
    try {
      for (;;) {
        if (held || call.repeats > 0) await Promise.race([untilSendable(call), aborted]);
        const { response, error } = await attemptFetch(call, request);
        if (shouldRepeat(call, response?.status ?? 0, (name) => response?.headers.get(name))) continue;
        if (init?.galaxyClaim) init.galaxyClaim.isInDoubt = call.isInDoubt;
        if (error) throw error;
        return response;
      }
    } finally {
      calls.delete(call);
    }
  };

  /** Hides the events of an attempt that is repeated. Its listeners are added first, so that they can stop the page's. */
  window.XMLHttpRequest = class extends XMLHttpRequest {
    #call;
    #headers = [];
    #credentials = [];
    #body;
    #isMuted = false;
    #hasStarted = false;

    constructor() {
      super();
      for (const type of ['loadstart', 'load', 'error', 'abort', 'timeout', 'loadend'])
        this.addEventListener(type, (event) => this.#onEvent(event));
    }

    open(method, address, ...rest) {
      this.#end();
      super.open(method, address, ...rest);
      this.#call = rest[0] === false ? undefined : describe(method, address);
      this.#credentials = rest.slice(1);
      this.#headers = [];
      this.#hasStarted = false;
    }

    setRequestHeader(name, value) {
      super.setRequestHeader(name, value);
      this.#headers.push([name, value]);
    }

    send(body) {
      if (!this.#call) return super.send(body);
      this.#body = body;
      calls.add(this.#call);
      return held ? this.#transmitLater() : this.#transmit();
    }

    abort() {
      const isWaiting = calls.has(this.#call) && !this.#call.interrupt;
      super.abort();
      if (isWaiting) this.#fail('abort');
    }

    #transmitLater() {
      const call = this.#call;
      void untilSendable(call).then(() => calls.has(call) && this.#transmit());
    }

    #transmit() {
      const call = this.#call;
      super.open(call.verb, route.base + call.path, true, ...this.#credentials);
      for (const [name, value] of this.#headers) super.setRequestHeader(name, value);
      if (pass) super.setRequestHeader(PASS_HEADER, pass);
      if (route.base !== location.origin) this.withCredentials = false;
      this.#isMuted = false;
      start(call, () => {
        stop(call);
        this.#isMuted = true;
        super.abort();
        if (call.isChunk) this.#fail('error');
        else this.#transmit();
      });
      super.send(this.#body);
    }

    #onEvent(event) {
      const call = this.#call;
      if (!calls.has(call)) return;
      if (event.type === 'loadstart') {
        if (this.#hasStarted) event.stopImmediatePropagation();
        this.#hasStarted = true;
        return;
      }
      if (!this.#isMuted) {
        stop(call);
        const isAnswer = event.type === 'load' || event.type === 'error';
        this.#isMuted = isAnswer && shouldRepeat(call, this.status, (name) => this.getResponseHeader(name));
        if (!this.#isMuted) return this.#end();
        this.#transmitLater();
      }
      event.stopImmediatePropagation();
    }

    #fail(type) {
      this.#end();
      this.dispatchEvent(new ProgressEvent(type));
      if (this.#hasStarted) this.dispatchEvent(new ProgressEvent('loadend'));
    }

    #end() {
      if (calls.delete(this.#call)) stop(this.#call);
    }
  };

  window.galaxyRequests = {
    watcher,
    rawFetch,
    /** Like `rawFetch`, with the pass, for a path at the page's present home or else at `base`. */
    ask: (path, options, base = route.base) => sendTo(base, path, { cache: 'no-store', ...options }),
    hasPass: () => pass !== undefined,
    usePass(token) {
      pass = token;
      if (route.isMoved) dispatchEvent(new Event('galaxyroute'));
    },
    /** Returns where and how the event stream must ask, or undefined until the page has been rerouted. */
    describeRoute: () => (route.isMoved ? { base: route.base, headers: { [PASS_HEADER]: pass } } : undefined),
    isChanging: () => [...calls].some(({ isRead }) => !isRead),
    hold() {
      held ??= Promise.withResolvers();
    },
    release() {
      held?.resolve();
      held = undefined;
    },
    /** Sends all requests to `base` from now on. Those that wait for a machine that `isGone` would never end. */
    reroute(base, isGone) {
      route = { base, isMoved: true };
      for (const call of [...calls])
        if (call.route?.base !== base && (call.isChunk || (isGone && call.isRepeatable))) call.interrupt?.();
      dispatchEvent(new Event('galaxyroute'));
    },
  };
})();
