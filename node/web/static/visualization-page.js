/*
 * Starts the plugin in a visualisation's page. The configuration may be another user's, and in Vitessce and IGV it can
 * describe whole requests, which would have the viewer's session. So the plugin gets only the part of the API that it needs.
 * It is loaded from here, so that it never runs without that limit.
 */
(() => {
  const ID = '[0-9a-f]{16,}';
  const READABLE = [
    `(/api)?/datasets/${ID}(/.*)?`,
    `/api/histories/${ID}/contents(/.*)?`,
    '/api/(version|tool_data/.+)',
    '/static/plugins/visualizations/.+',
  ].map((path) => new RegExp(`^${path}$`));
  const SAVING = new RegExp(`^(POST /api/visualizations|PUT /api/visualizations/${ID})$`);
  let hasUserClicked = false;
  const noteClick = ({ isTrusted }) => {
    hasUserClicked ||= isTrusted;
  };
  addEventListener('click', noteClick, true);

  function checkRequest(method, address) {
    const { protocol, origin, pathname } = new URL(address, document.baseURI);
    if (origin !== location.origin || protocol === 'blob:') return;
    const isAllowed = ['GET', 'HEAD'].includes(method)
      ? READABLE.some((path) => path.test(pathname))
      : SAVING.test(`${method} ${pathname}`) && hasUserClicked;
    if (!isAllowed) throw new TypeError(`A visualisation may not request ${method} ${pathname}.`);
  }

  const { fetch } = window;
  window.fetch = async (input, init) => {
    const request = new Request(input, init);
    checkRequest(request.method, request.url);
    return fetch(request);
  };
  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, url, ...rest) {
    checkRequest(String(method).toUpperCase(), url);
    open.call(this, method, url, ...rest);
  };

  // In the frame of visualization-entry.js, a page's cell has its own configuration, and its editor listens for changes.
  const replaced = window.frameElement?.dataset.incoming;
  if (replaced !== undefined) {
    const { dataset } = document.getElementById('app');
    dataset.incoming = JSON.stringify({ ...JSON.parse(dataset.incoming), ...JSON.parse(replaced) });
    addEventListener('message', ({ source, data }) => {
      if (source === window && data?.from === 'galaxy-visualization') parent.postMessage(data, location.origin);
    });
  }

  const { module } = document.currentScript.dataset;
  document.body.append(Object.assign(document.createElement('script'), { type: 'module', src: module }));
})();
