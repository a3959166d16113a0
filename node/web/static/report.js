/* Runs at the start of a tool's HTML report, in its sandbox. See docs/design/decisions/107-html-reports.md. */
(() => {
  // Storage and cookies throw errors in a sandbox, which would stop MultiQC. The substitutes last until the page closes.
  for (const name of ['localStorage', 'sessionStorage']) {
    const items = new Map();
    const value = {
      getItem: (key) => items.get(String(key)) ?? null,
      setItem: (key, item) => void items.set(String(key), String(item)),
      removeItem: (key) => void items.delete(String(key)),
      clear: () => items.clear(),
      key: (index) => [...items.keys()][index] ?? null,
      get length() {
        return items.size;
      },
    };
    Object.defineProperty(window, name, { value });
  }
  Object.defineProperty(document, 'cookie', { get: () => '', set: () => {} });

  /** Runs first in a worker, and makes its relative URLs start from its script instead of the data URL. */
  function adaptWorker(script) {
    const resolve = (url) => (url instanceof Request ? url : new URL(url, script).href);
    const { fetch: fetchUrl, importScripts: importUrls } = self;
    const { open } = XMLHttpRequest.prototype;
    Object.defineProperty(self, 'location', { value: new URL(script) });
    self.fetch = (url, init) => fetchUrl(resolve(url), init);
    self.importScripts = (...urls) => importUrls(...urls.map(resolve));
    XMLHttpRequest.prototype.open = function (method, url, ...rest) {
      return open.call(this, method, resolve(url), ...rest);
    };
  }

  // A worker's script must have the page's origin, which no file has in a sandbox. A data URL may import the file.
  const toDataUrl = (code) => `data:text/javascript,${encodeURIComponent(code)}`;
  window.Worker = class extends Worker {
    constructor(url, options) {
      const script = new URL(url, document.baseURI).href;
      const adapt = `(${adaptWorker})(${JSON.stringify(script)});`;
      const code =
        options?.type === 'module'
          ? `import ${JSON.stringify(toDataUrl(adapt))}; import ${JSON.stringify(script)};`
          : `${adapt} importScripts(location.href);`;
      super(script.startsWith('http') ? toDataUrl(code) : url, options);
    }
  };

  // The sandbox opens no new tab, so a link to another page of the report opens in this one.
  addEventListener('click', ({ target }) => {
    const link = target.closest?.('a[target="_blank"]');
    if (link?.host === location.host) link.target = '_self';
  });

  const notice = document.createElement('p');
  notice.setAttribute('role', 'note');
  notice.textContent =
    'This report needs scripts from other addresses, which are blocked, so charts may be missing. ' +
    'Download the dataset and open it on your computer.';
  notice.style.cssText =
    'position:fixed;inset:auto 0 0;z-index:2147483647;margin:0;padding:.4em 1em;background:#fff3cd;color:#25303d;font:14px/1.5 system-ui,sans-serif';
  addEventListener('securitypolicyviolation', ({ effectiveDirective }) => {
    if (effectiveDirective.startsWith('script-src')) document.documentElement.append(notice);
  });
})();
