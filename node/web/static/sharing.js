/**
 * Corrects three pages of Galaxy's client. A sharing link gets the network's address, which outlives this node. The
 * dialog that deletes an account says what happens here. An external viewer gets a dataset only after a click.
 */
(() => {
  const DELETION_TEXT =
    'You will no longer be able to sign in. Your links, published items and shares close at once. Copies that ' +
    'colleagues have made stay with them. Your data and your address stay stored until an administrator erases them, ' +
    'and until then an administrator can restore the account.';
  const network = window.galaxyNetwork?.url.replace(/\/$/, '');
  const toNetworkLink = (text) =>
    network && typeof text === 'string' && text.startsWith(`${location.origin}/u/`)
      ? network + text.slice(location.origin.length)
      : text;

  function setText(node, text) {
    if (node && node.textContent !== text) node.textContent = text;
  }

  function correctLink() {
    const link = document.getElementById('item-url');
    if (!link) return;
    // The client keeps its text node, and changes it with the link.
    setText(link.firstChild, toNetworkLink(link.textContent));
    if (link.href !== link.textContent) link.href = link.textContent;
  }

  function correctDeletionDialog() {
    const dialog = document.getElementById('modal-user-deletion');
    setText(dialog?.querySelector('.alert-warning b'), DELETION_TEXT);
    setText(dialog?.querySelector('.g-modal-confirm-buttons .g-red'), 'Delete Account');
  }

  new MutationObserver(() => {
    correctLink();
    correctDeletionDialog();
  }).observe(document.body, { childList: true, characterData: true, subtree: true });

  // Another site can lead to the viewer's page through the client's own redirects. The page also shows the link.
  const { open } = window;
  window.open = (...args) => {
    const isUnasked = /^\/display_applications\//i.test(location.pathname) && !navigator.userActivation?.hasBeenActive;
    return isUnasked ? null : open.apply(window, args);
  };

  // Without HTTPS there is no clipboard, and the client shows the link in a prompt.
  const { prompt } = window;
  window.prompt = (message, text) => prompt.call(window, message, toNetworkLink(text));
  const { clipboard } = navigator;
  const writeText = clipboard?.writeText.bind(clipboard);
  if (clipboard) clipboard.writeText = (text) => writeText(toNetworkLink(text));
})();
