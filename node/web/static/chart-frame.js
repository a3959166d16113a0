/* Draws one Vega chart in a sandboxed frame. charts.js sends the chart, its datasets and the client's Vega modules. */
(() => {
  /** Runs webpack modules, with the helpers of webpack's runtime that Vega uses. Returns the exports of the entry. */
  function run({ entry, sources, runtimeId }) {
    const loaded = new Map();
    const load = (id) => {
      if (!loaded.has(id)) {
        const module = { exports: {} };
        loaded.set(id, module);
        new Function(`return ${sources.get(id)}`)().call(module.exports, module, module.exports, load);
      }
      return loaded.get(id).exports;
    };
    load.d = (exports, getters) => {
      for (const [name, get] of Object.entries(getters))
        Object.defineProperty(exports, name, { enumerable: true, get });
    };
    load.r = (exports) => Object.defineProperty(exports, '__esModule', { value: true });
    load.n = (exports) => () => (exports.__esModule ? exports.default : exports);
    load.g = window;
    load.j = runtimeId;
    return load(entry);
  }

  async function draw({ program, json, options, datasets }, port) {
    const { fetch } = window;
    window.fetch = async (url, init) => (datasets.has(url) ? new Response(datasets.get(url)) : fetch(url, init));
    const [embed] = Object.values(run(program));
    const spec = JSON.parse(json);
    // Remove the chart's own loader options, which would override ours and could let a link navigate this frame.
    delete spec.usermeta?.embedOptions?.loader;
    // Offer only the export action. The others write into a new window, which the sandbox forbids.
    const actions = { export: true, source: false, compiled: false, editor: false };
    await embed('#chart', spec, { ...options, actions, loader: { target: '_blank' } });
    const reportHeight = () => port.postMessage({ height: document.body.offsetHeight });
    new ResizeObserver(reportHeight).observe(document.body);
    reportHeight();
  }

  addEventListener('message', ({ source, data, ports: [port] }) => {
    // The message contains code, so ignore it unless this frame is sandboxed. A proxy may have removed the CSP.
    if (source !== parent || window.origin !== 'null') return;
    draw(data, port).catch((error) => port.postMessage({ error: String(error.message ?? error) }));
  });
})();
