/**
 * Shows a newcomer from the network's address which institution the account will belong to, and offers the others.
 * Galaxy's registration form is not sent while the address suggests another institution, unless the newcomer chose this
 * one. Only the address's domain goes to the coordinator.
 */
(() => {
  const PANEL_ID = 'galaxy-institutions';
  const LOOKUP_MS = 20000;
  const { url: networkUrl, institution: here } = window.galaxyNetwork;
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);

  /** The address for which the newcomer chose this institution. It arrives in the fragment, which no server gets. */
  let chosenFor = new URLSearchParams(location.hash.slice(1)).get('galaxy-sign-up') ?? undefined;
  if (chosenFor !== undefined) history.replaceState(history.state, '', location.pathname + location.search);

  /** Resolves to the offers, or to undefined after a failure. */
  async function lookUp(email) {
    const domain = /@([^@]{1,255})$/.exec(email)?.[1];
    const url = `${networkUrl}/api/network/institutions?${new URLSearchParams(domain && { domain })}`;
    const options = { credentials: 'include', signal: AbortSignal.timeout(LOOKUP_MS) };
    const response = await fetch(url, options).catch(() => {});
    return response?.ok ? (await response.json().catch(() => {}))?.institutions : undefined;
  }

  const admits = ({ admission }) => admission === 'password' || admission === 'own-sign-in';

  /** Returns the institutions to propose in place of this one, or none if the form may be sent. */
  function listProposals(offers) {
    const named = offers.filter(({ namesDomain }) => namesDomain);
    if (named.length > 0) return named.some(({ name }) => name === here) ? [] : named;
    if (offers.some((offer) => offer.name === here && admits(offer))) return [];
    return offers.filter((offer) => admits(offer) && offer.isAvailable).slice(0, 1);
  }

  function describeObstacle({ name, admission, isAvailable }) {
    if (admission === 'closed') return `${name} takes no registrations. Ask its administrator for an account.`;
    if (admission === 'other-domains') return `${name} does not admit this address.`;
    return isAvailable ? '' : `${name} cannot be reached at the moment. Try again later.`;
  }

  function getOfferUrl({ node, signInUrl }, email, page) {
    const to = page + location.search;
    const fragment = `#${new URLSearchParams({ 'galaxy-sign-up': email })}`;
    if (signInUrl && to.startsWith('/login/')) return signInUrl.replace(/\/$/, '') + to;
    return `${networkUrl}/network/institution?${new URLSearchParams({ node, to })}${fragment}`;
  }

  function createOffer(offer, email, className) {
    const obstacle = describeObstacle(offer);
    if (obstacle) return create('p', { textContent: obstacle, className: 'mb-2' });
    const link = (textContent, page, style) =>
      create('a', { textContent, href: getOfferUrl(offer, email, page), className: `btn ${style} mr-2 mb-2` });
    const row = create('div');
    if (offer.admission === 'password') row.append(link(`Register with ${offer.name}`, '/register/start', className));
    if (offer.hasOwnSignIn) row.append(link(`Use the sign-in of ${offer.name}`, '/login/start', className));
    return row;
  }

  /** Fills the panel for an address, and returns whether this node's form may be sent. */
  function render({ notice, list }, offers, email, onChosen) {
    const proposals = offers && email !== chosenFor ? listProposals(offers) : [];
    const isClear = email === chosenFor || (offers !== undefined && proposals.length === 0);
    const others = (offers ?? []).filter((offer) => offer.name !== here && !proposals.includes(offer));
    list.replaceChildren(...others.map((offer) => createOffer(offer, email, 'btn-secondary')));
    notice.replaceChildren();
    // At the network's address, the form would otherwise reach another institution's node.
    const own = offers?.find(({ name }) => name === here);
    if (isClear && own?.isAvailable === false) notice.append(createOffer(own, email));
    if (isClear) return own?.isAvailable !== false;
    let textContent = 'Your institution could not be looked up. Try again in a moment.';
    if (proposals[0]?.namesDomain)
      textContent = `Your address belongs to ${proposals.map(({ name }) => name).join(' or ')}.`;
    else if (offers)
      textContent = `${here} does not admit you. The nearest institution that does is ${proposals[0].name}.`;
    if (offers && onChosen) textContent += ' Choose an institution to continue.';
    notice.append(create('p', { textContent, className: 'font-weight-bold mb-2' }));
    notice.append(...proposals.map((offer) => createOffer(offer, email, 'btn-primary')));
    if (onChosen && (offers?.some((offer) => offer.name === here && admits(offer)) ?? true)) {
      const button = { type: 'button', className: 'btn btn-secondary mb-2', onclick: onChosen };
      notice.append(create('button', { ...button, textContent: `Stay with ${here}` }));
    }
    return false;
  }

  function createDetails(summary, ...content) {
    const details = create('details');
    details.append(create('summary', { textContent: summary }), ...content);
    return details;
  }

  /** Keeps the panel's parts in step with the address in `field`, and returns the function that updates them. */
  function follow(panel, field, canStay) {
    const parts = {
      notice: create('div', { role: 'status' }),
      list: create('div', { style: 'max-height:14rem;overflow-y:auto', className: 'mt-2' }),
    };
    const stay = () => {
      chosenFor = field.value.trim();
      void update();
    };
    const update = async () => {
      const email = field.value.trim();
      const offers = await lookUp(email);
      if (email !== field.value.trim()) return false;
      panel.hidden = offers !== undefined && offers.length < 2;
      return render(parts, offers, email, canStay && stay);
    };
    field.addEventListener('change', update);
    void update();
    return { ...parts, update };
  }

  function guardRegistration(panel, form, field) {
    const { notice, list, update } = follow(panel, field, true);
    const textContent = `An account that you register here will belong to ${here}, whose rules apply to your data. This cannot be changed later.`;
    panel.append(
      create('p', { textContent, className: 'mb-2' }),
      notice,
      createDetails('Choose another institution', list),
    );
    field.closest('.form-group').after(panel);
    let isCleared = false;
    const holdSubmission = async (event) => {
      if (event.target !== form || isCleared) return;
      event.preventDefault();
      event.stopPropagation();
      if (!(await update())) return;
      isCleared = true;
      form.requestSubmit();
      isCleared = false;
    };
    document.addEventListener('submit', holdSubmission, true);
  }

  /** The sign-in form, and the registration form of a node that takes no passwords, have no field for an address. */
  function addSearch(panel, form) {
    const field = create('input', { className: 'form-control my-2', placeholder: 'Your e-mail address' });
    field.setAttribute('aria-label', 'Find your institution by e-mail address');
    // Enter would send Galaxy's form.
    field.addEventListener('keydown', (event) => {
      if (event.key !== 'Enter') return;
      event.preventDefault();
      field.dispatchEvent(new Event('change'));
    });
    const { notice, list } = follow(panel, field, false);
    const details = createDetails(`This is ${here}. New here, or from another institution?`, field, notice, list);
    details.open = form.id === 'registration';
    panel.append(details);
    form.append(panel);
  }

  new MutationObserver(() => {
    const form = document.querySelector('form#registration, form#login');
    if (!form || document.getElementById(PANEL_ID)) return;
    const panel = create('div', { id: PANEL_ID, className: 'border rounded p-2 my-3', hidden: true });
    panel.style.maxWidth = '40rem';
    const field = document.getElementById('register-form-email');
    if (field) guardRegistration(panel, form, field);
    else addSearch(panel, form);
  }).observe(document.body, { childList: true, subtree: true });
})();
