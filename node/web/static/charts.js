/*
 * A Vega chart in a page or a report is a program that its author wrote: it can load any URL with the viewer's session, and
 * its expressions are compiled to JavaScript. This script gives the client's Vega cells a component that draws them in a
 * sandboxed frame (chart-frame.js), which has neither this origin nor the session. chart-guard.js stops any that it misses.
 */
(() => {
  const FRAME_PATH = '/static/galaxy-node/chart';
  const VEGA_PATH = '/static/galaxy-node/vega.js';
  const DATASET_PATH = /^\/((api\/)?datasets|api\/histories\/\w+\/contents(\/datasets)?)\/\w+\/display\/?$/;
  const FETCH_TIMEOUT_MS = 120_000;
  const HEIGHT_MAX = 20_000;
  let vegaSource;

  function isDatasetUrl(value) {
    if (typeof value !== 'string' || !URL.canParse(value, location.href)) return false;
    const { origin, pathname } = new URL(value, location.href);
    return origin === location.origin && DATASET_PATH.test(pathname);
  }

  async function read(url, what) {
    const response = await fetch(url, { signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) });
    if (!response.ok) throw new Error(`The chart's ${what} at ${url} could not be read (status ${response.status}).`);
    return response.blob();
  }

  /** The frame cannot load Vega itself: its requests lack the gateway's routing cookie, and browsers do not cache them. */
  function readVega() {
    vegaSource ??= read(VEGA_PATH, 'library').catch((error) => {
      vegaSource = undefined;
      throw error;
    });
    return vegaSource;
  }

  /** Returns a frame that draws the chart once it is in the page. */
  async function createFrame(spec, onError) {
    const urls = new Set();
    const json = JSON.stringify(spec, (key, value) => {
      if (key === 'url' && isDatasetUrl(value)) urls.add(value);
      return value;
    });
    const readDataset = async (url) => [url, await read(url, 'data')];
    const [vega, ...entries] = await Promise.all([readVega(), ...[...urls].map(readDataset)]);
    const datasets = new Map(entries);
    const frame = document.createElement('iframe');
    frame.title = 'Chart';
    // A chart that is given datasets with the viewer's rights must not send them to another server.
    frame.src = datasets.size > 0 ? FRAME_PATH : `${FRAME_PATH}?online`;
    frame.sandbox = 'allow-scripts allow-downloads allow-popups';
    frame.style.cssText = 'display: block; width: 100%; border: 0';
    const { port1: port, port2: framePort } = new MessageChannel();
    port.onmessage = ({ data: { error, height } }) => {
      if (error === undefined) frame.style.height = `${Math.min(height, HEIGHT_MAX)}px`;
      else onError(new Error(error));
    };
    const start = () => frame.contentWindow.postMessage({ vega, json, datasets }, '*', [framePort]);
    frame.addEventListener('load', start, { once: true });
    return frame;
  }

  const SandboxedChart = {
    props: ['spec'],
    data: () => ({ problem: '' }),
    mounted() {
      this.$watch('spec', this.draw, { immediate: true });
    },
    methods: {
      async draw(spec) {
        const { container } = this.$refs;
        const show = (problem, ...frames) => {
          // The author may have changed the chart while its data was loading.
          if (spec !== this.spec) return;
          this.problem = problem;
          container.replaceChildren(...frames);
        };
        const showError = (error) => show(error.message);
        await createFrame(spec, showError).then((frame) => show('', frame), showError);
      },
    },
    render(create) {
      const alert = { key: 'problem', class: 'alert alert-danger p-2', attrs: { role: 'alert' } };
      return create('div', [
        this.problem ? create('div', alert, this.problem) : undefined,
        create('div', { key: 'container', ref: 'container' }),
      ]);
    },
  };

  function replaceVega() {
    if (this.$options.__name === 'MarkdownVega') this._setupProxy.VegaWrapper = SandboxedChart;
  }

  window.galaxyClientRoot.then((root) => root.$options._base.mixin({ created: replaceVega }));
})();
