/**
 * Sends users whose institution has its own login to a node of that institution, before they type the password. Galaxy's
 * form is not sent until the node has looked the name up.
 */
(() => {
  const PANEL_ID = 'galaxy-sign-in-sites';
  const sites = window.galaxyNetwork?.signInSites ?? [];
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);

  function signInUrl(url) {
    const redirect = new URLSearchParams(location.search).get('redirect');
    return `${url}/login/start${redirect ? `?${new URLSearchParams({ redirect })}` : ''}`;
  }

  function createPanel(notice) {
    const panel = create('div', { id: PANEL_ID, className: 'border-bottom mb-3 pb-2' });
    panel.append(create('p', { textContent: "To use your institution's password, sign in at its own Galaxy:" }));
    const list = create('div', { style: 'max-height:12rem;overflow-y:auto' });
    for (const { institution, url } of sites) {
      const textContent = `${institution} (${new URL(url).host})`;
      list.append(create('a', { href: signInUrl(url), textContent, className: 'btn btn-primary mr-2 mb-2' }));
    }
    panel.append(list, notice);
    return panel;
  }

  /** Resolves to why the password must not be typed here, or to an empty text. */
  async function lookUp(login) {
    const options = { signal: AbortSignal.timeout(20000) };
    const response = await fetch(`/user/sign_in_site?${new URLSearchParams({ login })}`, options).catch(() => {});
    if (!response?.ok) return 'Your name could not be looked up. Try again in a moment.';
    const { url, is_unknown: isUnknown } = await response.json();
    if (!url) return isUnknown ? 'No account has this name. For a first sign-in, choose your institution.' : '';
    location.assign(signInUrl(url));
    return 'Opening the sign-in page of your institution…';
  }

  function guard(form, name, password) {
    const notice = create('p', { role: 'status', className: 'mb-0 font-weight-bold' });
    form.prepend(createPanel(notice));
    let cleared;
    // Tabbing to the password checks twice, and a second redirect would abort the first.
    const pending = new Map();
    const lookUpOnce = (login) => {
      if (!pending.has(login))
        pending.set(
          login,
          lookUp(login).finally(() => pending.delete(login)),
        );
      return pending.get(login);
    };
    const check = async () => {
      const login = name.value.trim();
      if (login === '') return false;
      // The field stays open during the short wait, or a fast typist would lose characters.
      const obstacle = login === cleared ? '' : await lookUpOnce(login);
      if (login !== name.value.trim()) return false;
      notice.textContent = obstacle;
      password.readOnly = obstacle !== '';
      if (obstacle === '') cleared = login;
      else password.value = '';
      return obstacle === '';
    };
    name.addEventListener('input', () => password.removeAttribute('readonly'));
    name.addEventListener('change', check);
    password.addEventListener('focus', check);
    // A password manager fills both fields without entering either.
    const holdSubmission = async (event) => {
      if (event.target !== form || name.value.trim() === cleared) return;
      event.preventDefault();
      event.stopPropagation();
      if (await check()) form.requestSubmit();
    };
    document.addEventListener('submit', holdSubmission, true);
  }

  new MutationObserver(() => {
    const [name, password] = ['name', 'password'].map((field) => document.getElementById(`login-form-${field}`));
    if (name?.form && password && !document.getElementById(PANEL_ID)) guard(name.form, name, password);
  }).observe(document.body, { childList: true, subtree: true });
})();
