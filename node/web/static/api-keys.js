/**
 * Adds two things that Galaxy's client lacks, because Galaxy has one API key per user: a link from its key page to the
 * list of all keys, and a checkbox in its password reset form that revokes them.
 */
(() => {
  const LINK_ID = 'galaxy-all-keys';
  const BOX_ID = 'galaxy-revoke-keys';
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);

  function addLink() {
    const section = document.querySelector('#center section');
    if (!section || document.getElementById(LINK_ID)) return;
    const line = create('p', { id: LINK_ID, className: 'm-2' });
    line.append(
      'This page shows only your newest key. Older keys may still be valid: ',
      create('a', { href: '/user/api_keys', textContent: 'All your API keys' }),
    );
    section.append(line);
  }

  function addCheckbox() {
    const form = document.querySelector('input[autocomplete="new-password"]')?.form;
    if (!form || document.getElementById(BOX_ID)) return;
    const label = create('label', { className: 'd-block mb-3' });
    label.append(
      create('input', { id: BOX_ID, type: 'checkbox', className: 'mr-2' }),
      'Revoke all my API keys. Choose this if someone else may have used your account.',
    );
    form.querySelector('button[type="submit"]')?.before(label);
  }

  new MutationObserver(() => {
    if (location.pathname === '/user/api_key') addLink();
    else if (location.pathname === '/login/start' && /[?&]token=/.test(location.search)) addCheckbox();
  }).observe(document.body, { childList: true, subtree: true });

  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, address, ...rest) {
    if (document.getElementById(BOX_ID)?.checked && String(address).endsWith('/user/change_password')) {
      const { send } = this;
      this.send = (body) => send.call(this, JSON.stringify({ ...JSON.parse(body), revoke_api_keys: true }));
    }
    return open.call(this, method, address, ...rest);
  };
})();
