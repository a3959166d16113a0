/*
 * Holds one event stream for all tabs of a browser, which has only six connections to a server over HTTP/1.1. It runs as
 * a shared worker, or else as a tab's own. Its name is the number of seconds between the node's signs of life.
 * It reads the stream itself, because an EventSource cannot tell a silent node from a quiet one, or an end from a failure.
 */
const LATE_MS = 5000;
const RETRY_MS = { min: 500, max: 10_000 };
/** The node drops a subscription that is not renewed, because a closed tab does not end its own. */
const RESUBSCRIBE_MS = 10 * 60_000;
const ports = new Set();
let lastId;
/** Whether a tab has joined since the last stream began. It needs the latest changes, even if others have them. */
let hasNewTab = false;
/** The node whose answers arrive, or undefined after a failure. */
let node;
/** Where the stream is, and with which headers to ask for it, once a tab has stayed open through a move. */
let route;
let running = new AbortController();

function tell(type, data) {
  for (const port of ports) port.postMessage({ type, data });
}

/** Galaxy's client posts its subscriptions whenever its stream opens. */
const resubscribe = () => node !== undefined && tell('open', node);

/** Reads one response. Returns the pause that the node asks for if it does not keep the stream open. */
async function readStream(signal, onAlive) {
  const headers = { accept: 'text/event-stream', ...route?.headers, ...(lastId && { 'last-event-id': lastId }) };
  const url = `${route?.base ?? ''}/api/events/stream?keepalive=${self.name}&recent=${hasNewTab}`;
  const response = await fetch(url, { headers, cache: 'no-store', signal });
  if (!response.headers.get('content-type')?.startsWith('text/event-stream')) throw new Error('not a stream');
  const sender = response.headers.get('x-galaxy-node');
  if (sender !== node) tell('open', sender);
  node = sender;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  let pauseMs;
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    onAlive();
    const frames = (rest + read.value).split('\n\n');
    rest = frames.pop();
    for (const frame of frames) {
      const { event, data, id, retry } = Object.fromEntries(frame.split('\n').map((line) => line.split(/: (.*)/s)));
      if (event) tell(event, data);
      if (id) [lastId, hasNewTab] = [id, false];
      pauseMs = retry ?? pauseMs;
    }
  }
  return pauseMs;
}

async function keepReading(signal) {
  for (let failures = 0; !signal.aborted;) {
    const silence = new AbortController();
    let timer;
    const onAlive = () => {
      clearTimeout(timer);
      timer = setTimeout(() => silence.abort(), self.name * 1000 + LATE_MS);
    };
    onAlive();
    let pauseMs;
    try {
      pauseMs = await readStream(AbortSignal.any([signal, silence.signal]), onAlive);
      failures = 0;
    } catch {
      if (!signal.aborted) tell('error');
      failures += 1;
    }
    clearTimeout(timer);
    silence.abort();
    if (pauseMs === undefined && !signal.aborted) node = undefined;
    pauseMs ??= Math.min(RETRY_MS.max, RETRY_MS.min * 2 ** failures) * (0.5 + Math.random() / 2);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

function restart() {
  running.abort();
  running = new AbortController();
  node = undefined;
  if (ports.size > 0) void keepReading(running.signal);
}

function serve(port) {
  port.onmessage = ({ data: request }) => {
    if (request === 'resubscribe') return resubscribe();
    if (typeof request === 'object') {
      // Each tab repeats its own pass after an error, which must not cut the pause short.
      const isElsewhere = request.base !== route?.base;
      route = request;
      return isElsewhere ? restart() : undefined;
    }
    const isJoining = request === 'join';
    if (isJoining) ports.add(port);
    else ports.delete(port);
    if (!isJoining && ports.size > 0) return;
    // A new tab may have signed in, so it gets a new stream.
    route = undefined;
    hasNewTab = isJoining;
    restart();
  };
}

setInterval(resubscribe, RESUBSCRIBE_MS);
if ('onconnect' in self) self.onconnect = ({ ports: [port] }) => serve(port);
else serve(self);
