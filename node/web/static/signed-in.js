/**
 * Reloads the page after a password reset or an OpenID sign-up. Both sign the user in, but Galaxy's client would keep
 * its anonymous state.
 */
(() => {
  const SIGNS_IN = /^\/(user\/change_password|authnz\/[^/]+\/create_user)$/;
  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, address, ...rest) {
    const url = new URL(String(address), location.href);
    if (url.origin === location.origin && SIGNS_IN.test(url.pathname)) {
      this.addEventListener('load', () => this.status === 200 && location.assign('/'));
    }
    return open.call(this, method, address, ...rest);
  };
})();
