/**
 * Runs in the pages of a visitor who may only read. The client changes pages without asking the node, so this script
 * asks: a page that needs an account is loaded from the node, which leads through the sign-in page and back.
 */
(() => {
  const SIGN_IN_PAGES = new Set(['/login/start', '/register/start']);
  const ANSWER_WAIT_MS = 15000;

  const getSignInUrl = (page) => `${page}?redirect=${encodeURIComponent(location.pathname + location.search)}`;

  async function isOpenPage(address) {
    const options = { method: 'HEAD', redirect: 'manual', signal: AbortSignal.timeout(ANSWER_WAIT_MS) };
    return (await window.fetch(address, options).catch(() => {}))?.ok;
  }

  /** Leads to the sign-in page if the visitor has just clicked something that needs an account, such as Import. */
  function watchRequest(method, address) {
    const isOwn = new URL(address, location.href).origin === location.origin;
    const isAction = isOwn && !/^(GET|HEAD)$/i.test(method) && navigator.userActivation?.isActive;
    return (status) => isAction && status === 403 && location.assign(getSignInUrl('/login/start'));
  }

  const { fetch } = window;
  window.fetch = async (input, init) => {
    const onStatus = watchRequest(init?.method ?? input.method ?? 'GET', input.url ?? input);
    const response = await fetch.call(window, input, init);
    onStatus(response.status);
    return response;
  };
  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, address, ...rest) {
    const onStatus = watchRequest(method, address);
    this.addEventListener('load', () => onStatus(this.status));
    return open.call(this, method, address, ...rest);
  };

  window.galaxyClientRoot.then(({ $router }) => {
    $router.beforeEach(async (to, _from, next) => {
      if (SIGN_IN_PAGES.has(to.path)) return location.assign(getSignInUrl(to.path));
      if (await isOpenPage(to.fullPath)) return next();
      location.assign(to.fullPath);
    });
  });
})();
