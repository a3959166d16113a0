/*
 * A Vega chart in a page or a report is a program that its author wrote: it can load any URL with the viewer's session, and
 * its expressions are compiled to JavaScript. This script replaces the client's vega-embed module with a function that runs
 * that module in a sandboxed frame (chart-frame.js), which has neither this origin nor the session.
 */
(() => {
  const FRAME_PATH = '/static/galaxy-node/chart';
  /** Module numbers change with each build of the client, so vega-embed is recognised by a string in its source. */
  const VEGA_EMBED_MARK = 'vega-embed-style';
  const DATASET_PATH = /^\/((api\/)?datasets|api\/histories\/\w+\/contents(\/datasets)?)\/\w+\/display\/?$/;
  const FETCH_TIMEOUT_MS = 120_000;
  const HEIGHT_MAX = 20_000;

  /** The sources of a module and of all that it may import, by module number. */
  function sourcesOf(modules, entry) {
    const sources = new Map([[entry, String(modules[entry])]]);
    for (const source of sources.values()) {
      for (const [, number] of source.matchAll(/\b\w\((\d+(?:e\d)?)\)/g)) {
        const id = Number(number);
        if (id in modules && !sources.has(id)) sources.set(id, String(modules[id]));
      }
    }
    return sources;
  }

  function isDatasetUrl(value) {
    if (typeof value !== 'string' || !URL.canParse(value, location.href)) return false;
    const { origin, pathname } = new URL(value, location.href);
    return origin === location.origin && DATASET_PATH.test(pathname);
  }

  async function readDataset(url) {
    const response = await fetch(url, { signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) });
    if (!response.ok) throw new Error(`The chart's data at ${url} could not be read (status ${response.status}).`);
    return [url, await response.blob()];
  }

  async function embed(program, container, spec, options) {
    const urls = new Set();
    const json = JSON.stringify(spec, (key, value) => {
      if (key === 'url' && isDatasetUrl(value)) urls.add(value);
      return value;
    });
    const datasets = new Map(await Promise.all([...urls].map(readDataset)));
    const frame = document.createElement('iframe');
    frame.title = 'Chart';
    // A chart that is given datasets with the viewer's rights must not send them to another server.
    frame.src = datasets.size > 0 ? FRAME_PATH : `${FRAME_PATH}?online`;
    frame.sandbox = 'allow-scripts allow-downloads allow-popups';
    frame.style.cssText = 'display: block; width: 100%; border: 0';
    const { port1: port, port2: framePort } = new MessageChannel();
    const start = () => frame.contentWindow.postMessage({ program, json, options, datasets }, '*', [framePort]);
    frame.addEventListener('load', start, { once: true });
    container.replaceChildren(frame);
    return new Promise((resolve, reject) => {
      port.onmessage = ({ data: { error, height } }) => {
        if (error !== undefined) {
          frame.remove();
          return reject(new Error(error));
        }
        frame.style.height = `${Math.min(height, HEIGHT_MAX)}px`;
        // `resize` is a no-op, because the frame already follows its container's width.
        resolve({ view: { resize() {}, finalize: () => port.close() } });
      };
    });
  }

  function replaceVegaEmbed(runtime, entry) {
    const original = runtime.m[entry];
    runtime.m[entry] = (module) => {
      const sources = sourcesOf({ ...runtime.m, [entry]: original }, entry);
      const program = { entry, sources, runtimeId: runtime.j };
      // The module has one export, whose minified name is not known.
      module.exports = new Proxy({}, { get: () => embed.bind(null, program) });
    };
  }

  // webpack passes its runtime to the third item of a chunk, and calls `push` after it has registered a chunk's modules.
  let runtime;
  const keepRuntime = (given) => {
    runtime = given;
  };
  const chunks = [[['galaxy-node-charts'], {}, keepRuntime]];
  chunks.push = (chunk) => {
    for (const [id, factory] of Object.entries(runtime ? chunk[1] : {})) {
      if (String(factory).includes(VEGA_EMBED_MARK)) replaceVegaEmbed(runtime, Number(id));
    }
    return Array.prototype.push.call(chunks, chunk);
  };
  window.webpackChunk_galaxyproject_galaxy_client = chunks;
})();
