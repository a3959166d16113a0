/* Draws one Vega chart in a sandboxed frame. charts.js sends the chart, its datasets and Vega's source. */
(() => {
  async function draw({ vega, json, datasets }, port) {
    const { fetch } = window;
    window.fetch = async (url, init) => (datasets.has(url) ? new Response(datasets.get(url)) : fetch(url, init));
    const embed = new Function(`${await vega.text()}\nreturn vegaEmbed.default`)();
    const spec = JSON.parse(json);
    // Remove the chart's own loader options, which would override ours and could let a link navigate this frame.
    delete spec.usermeta?.embedOptions?.loader;
    // Offer only the export action. The others write into a new window, which the sandbox forbids.
    const actions = { export: true, source: false, compiled: false, editor: false };
    await embed('#chart', spec, { renderer: 'svg', actions, loader: { target: '_blank' } });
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
