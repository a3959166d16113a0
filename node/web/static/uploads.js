/**
 * Shows why the node rejected an upload, such as a full disk or an oversized file. Galaxy's client retries every ten
 * seconds without showing the reason. When it gives up, it shows a dump of the request, which this script replaces.
 */
(() => {
  const UPLOADS = '/api/upload/resumable_upload';
  /** Statuses that need no banner, because the upload client or follow.js handles them. */
  const HANDLED_STATUSES = new Set([401, 403, 404, 409, 410, 423]);
  const DUMP_WAIT_MS = 3000;
  let banner;
  /** The message that returns after any other until the user closes it, and what to do then. */
  let kept;

  function hide() {
    if (kept) return showBanner(kept.text);
    banner?.remove();
    banner = undefined;
  }

  function onClose() {
    if (banner.dataset.text === kept?.text) {
      kept.onClose();
      kept = undefined;
    }
    hide();
  }

  /** Shows a banner. Screen readers announce a live region only if it exists before its text. */
  function showBanner(text) {
    if (!banner) {
      banner = document.createElement('div');
      banner.id = 'galaxy-uploads';
      banner.setAttribute('role', 'status');
      banner.style.cssText =
        'position:fixed;z-index:2147483000;left:50%;top:1rem;transform:translateX(-50%);width:max-content;max-width:min(44rem,90vw);display:flex;gap:1rem;align-items:center;' +
        'padding:.6rem 1rem;border-radius:.4rem;background:#6b1d1d;color:#fff;box-shadow:0 2px 12px #0006;font:15px/1.4 system-ui,sans-serif';
      document.body.append(banner);
    }
    if (banner.dataset.text === text) return;
    banner.dataset.text = text;
    banner.textContent = text;
    const close = Object.assign(document.createElement('button'), {
      type: 'button',
      textContent: 'Close',
      onclick: onClose,
    });
    close.style.cssText =
      'flex:none;padding:0;border:0;background:none;color:#ffe14d;font:inherit;text-decoration:underline;cursor:pointer';
    banner.append(close);
  }

  function reasonIn(text) {
    try {
      const { err_msg: reason } = JSON.parse(text);
      return typeof reason === 'string' ? reason : undefined;
    } catch {
      return undefined;
    }
  }

  /** Waits for the text that the client makes of the response, and shows only the reason instead. */
  function replaceDump(responseText, reason) {
    const observer = new MutationObserver(() => {
      const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
      while (texts.nextNode()) if (texts.currentNode.data.includes(responseText)) texts.currentNode.data = reason;
    });
    observer.observe(document.body, { childList: true, characterData: true, subtree: true });
    setTimeout(() => observer.disconnect(), DUMP_WAIT_MS);
  }

  function onResponse({ status, responseText }) {
    if (status < 400) return hide();
    if (status === 403 && reasonIn(responseText)) replaceDump(responseText, reasonIn(responseText));
    if (HANDLED_STATUSES.has(status)) return;
    // In a network, the upload continues at whichever node answers next, and follow.js reports the wait.
    if (window.galaxyNetwork && status >= 502 && status <= 504) return;
    const reason = reasonIn(responseText) ?? 'The node gave no reason.';
    showBanner(`Your upload was rejected. ${reason} This page keeps retrying until you reload it.`);
  }

  window.galaxyUploadBanner = {
    show: showBanner,
    hide,
    keep(text, onClose) {
      kept = { text, onClose };
      showBanner(text);
    },
  };

  const openArguments = new WeakMap();
  const { open, send } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (...args) {
    openArguments.set(this, args);
    return open.apply(this, args);
  };
  XMLHttpRequest.prototype.send = function (...args) {
    const url = new URL(String(openArguments.get(this)?.[1] ?? ''), location.href);
    if (url.origin === location.origin && url.pathname.startsWith(UPLOADS)) {
      this.addEventListener('load', () => onResponse(this));
    }
    return send.apply(this, args);
  };
})();
