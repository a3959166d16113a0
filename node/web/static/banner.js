/** The banner in which follow.js reports on the user's home node. */
(() => {
  const HELP_PAGE = '/galaxy-node/help/users/guide.html#when-your-node-leaves-or-fails';
  let banner;

  /** Shows a banner. Screen readers announce a live region only if it exists before its text. */
  function show(text, link, close) {
    if (!banner) {
      banner = document.createElement('div');
      banner.id = 'galaxy-follow';
      banner.setAttribute('role', 'status');
      banner.style.cssText =
        'position:fixed;z-index:2147483000;left:50%;bottom:1rem;transform:translateX(-50%);width:max-content;max-width:min(44rem,90vw);display:flex;gap:1rem;align-items:center;' +
        'padding:.6rem 1rem;border-radius:.4rem;background:#1d3f5e;color:#fff;box-shadow:0 2px 12px #0006;font:15px/1.4 system-ui,sans-serif';
      document.body.append(banner);
    }
    if (banner.dataset.text === text) return;
    banner.dataset.text = text;
    banner.textContent = text;
    const add = (tag, label, fields) => {
      const part = Object.assign(document.createElement(tag), { textContent: label }, fields);
      part.style.cssText =
        'flex:none;padding:0;border:0;background:none;color:#ffe14d;font:inherit;text-decoration:underline;cursor:pointer';
      banner.append(part);
    };
    if (link) add('a', 'Open your Galaxy', { href: link });
    // The other banners report that this server does not answer, so its manual would not load either.
    if (!close) return;
    add('a', 'Help', { href: HELP_PAGE, target: '_blank' });
    add('button', 'Close', { type: 'button', onclick: close });
  }

  function hide() {
    banner?.remove();
    banner = undefined;
  }

  window.galaxyBanner = { show, hide };
})();
