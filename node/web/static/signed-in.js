/** Reloads the page after a password reset, which signs the user in. Galaxy's client would keep its anonymous state. */
(() => {
  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, address, ...rest) {
    const url = new URL(String(address), location.href);
    if (url.origin === location.origin && url.pathname === '/user/change_password') {
      this.addEventListener('load', () => this.status === 200 && location.assign('/'));
    }
    return open.call(this, method, address, ...rest);
  };
})();
