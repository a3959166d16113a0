/*
 * Keeps the client's own Vega from running a user's chart, which would have the viewer's session. charts.js normally takes
 * such charts away from it, but depends on the names of the client's components. This script uses neither Vue nor
 * another script, and forbids whatever it does not recognise, so a chart that charts.js misses shows an error.
 */
(() => {
  /** The containers of the charts that the client builds itself: the use of storage, and a run's metrics. */
  const OWN_CHARTS = '.chart-with-legend > div > div, .container > .row > .col > .h3 + div > div';
  const createRejection = () => new Error('This chart cannot be shown safely. Please reload the page.');
  /** The client's own charts contain their data, and need `sanitize` only for their links. */
  const INERT_LOADER = { load: () => Promise.reject(createRejection()), sanitize: async (href) => ({ href }) };

  // A chart's own options can request URLs before it is drawn. vega-embed prefers the loader in its caller's options,
  // which are `{ renderer }` and so inherit this one. For every other object, the property behaves as if it were absent.
  Object.defineProperty(Object.prototype, 'loader', {
    get() {
      return Object.hasOwn(this, 'renderer') ? INERT_LOADER : undefined;
    },
    set(value) {
      Reflect.defineProperty(this, 'loader', { value, writable: true, enumerable: true, configurable: true });
    },
  });

  // vega-embed gives its container this class before it evaluates any expression, and no option of a chart prevents that.
  const { add } = DOMTokenList.prototype;
  const isOwnChart = (classes) => [...document.querySelectorAll(OWN_CHARTS)].some((one) => one.classList === classes);
  DOMTokenList.prototype.add = function (...names) {
    if (names.includes('vega-embed') && !isOwnChart(this)) throw createRejection();
    add.apply(this, names);
  };
})();
