/**
 * Links the manual from Galaxy's pages and the node's page: on the help page, and after each message that
 * cites one of its pages or needs an explanation. It only adds elements, because Vue goes on using the client's own.
 */
(() => {
  const MANUAL = '/galaxy-node/help/';
  /**
   * A message cites a page by its path in the source, which also works at a terminal and in a log. Users and tools write
   * such paths too, so the folder must be one of the manual's, and no part may lead out of it.
   */
  const CITED_PAGE =
    /(?:\S |\()docs\/((?:design|develop|operate|reference|start|tools|upgrade|users)(?:\/\w[\w.-]*)+)\.md(#[\w-]+)?/;
  const TOPICS = [
    [/This result was reused from (a|the) published history/, '/galaxy-node/help/users/reuse.html'],
    [/This result may be wrong\. It, or data/, '/galaxy-node/help/users/volunteers.html#if-a-result-may-be-wrong'],
    [/ (ran|running) on (a|the) volunteer\b/, '/galaxy-node/help/users/volunteers.html'],
  ];
  /** These elements show users' own data, in which a link would look like a part of it. */
  const USERS_DATA =
    'script, style, textarea, option, [contenteditable], .monaco-editor, .dataset-peek, .markdown-wrapper, a, button';
  /** The link that follows each text node. */
  const added = new WeakMap();

  function create(tag, properties, ...children) {
    const element = Object.assign(document.createElement(tag), properties);
    element.append(...children);
    return element;
  }

  const createLink = (href, label, className = '') => create('a', { href, target: '_blank', className }, label);

  /** Each function adds to the element of Galaxy's client that its selector finds. */
  const PLACES = {
    '.about-galaxy > .p-2': (page) =>
      page.prepend(
        create(
          'div',
          { className: 'alert alert-info' },
          createLink(MANUAL, 'The manual of this Galaxy', 'font-weight-bold'),
          ' explains accounts, sharing, expiry and where your data is kept. It has a search. If you are new here, start with the ',
          createLink('/galaxy-node/help/users/guide.html', 'user guide', 'font-weight-bold'),
          '.',
        ),
      ),
    '[data-description="share invocation modal"] .g-modal-content': (dialog) =>
      dialog.append(
        createLink('/galaxy-node/help/users/sharing.html#share-a-workflow-run', 'Who can see a shared run?'),
      ),
  };
  const ANY_PLACE = Object.keys(PLACES).join();
  const extended = new WeakSet();

  function extendPlaces(root) {
    for (const element of [root, ...root.querySelectorAll(ANY_PLACE)]) {
      if (!element.matches(ANY_PLACE) || extended.has(element)) continue;
      extended.add(element);
      for (const [selector, extend] of Object.entries(PLACES)) if (element.matches(selector)) extend(element);
    }
  }

  function findAddress(text) {
    const [, page, anchor = ''] = CITED_PAGE.exec(text) ?? [];
    return page ? `${MANUAL}${page}.html${anchor}` : TOPICS.find(([pattern]) => pattern.test(text))?.[1];
  }

  /** Gives a text node the link that its present text needs. */
  function updateLink(node) {
    added.get(node)?.remove();
    const address = node.isConnected && findAddress(node.data);
    if (!address || node.parentElement.closest(USERS_DATA)) return;
    const link = createLink(address, 'Read more in the manual.');
    link.style.cssText = 'color:inherit;text-decoration:underline';
    added.set(node, create('span', {}, ' ', link));
    node.after(added.get(node));
  }

  function visit(node) {
    if (node.nodeType === Node.TEXT_NODE) return updateLink(node);
    if (node.nodeType !== Node.ELEMENT_NODE || !node.isConnected) return;
    extendPlaces(node);
    const walker = document.createTreeWalker(node, NodeFilter.SHOW_TEXT);
    while (walker.nextNode()) updateLink(walker.currentNode);
  }

  // The client's frames can load this page too, to show a dataset.
  if (window !== top) return;
  new MutationObserver((changes) => {
    for (const { type, target, addedNodes, removedNodes } of changes) {
      for (const node of type === 'characterData' ? [target] : [...removedNodes, ...addedNodes]) visit(node);
    }
  }).observe(document.body, { childList: true, characterData: true, subtree: true });
})();
