/** Makes the nearer node that the home page offers the user's preferred one. follow.js takes the page there. */
(() => {
  const REQUEST_MS = 30_000;
  const button = document.getElementById('move-home');
  const status = document.getElementById('move-status');

  button.addEventListener('click', async () => {
    button.disabled = true;
    const response = await fetch('/api/node/preferred', {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ node: button.dataset.node, now: true }),
      signal: AbortSignal.timeout(REQUEST_MS),
    }).catch(() => {});
    if (response?.ok) {
      status.textContent = 'Your account will move as soon as that node is ready, and this page will follow.';
      return;
    }
    const reason = (await response?.json().catch(() => {}))?.err_msg;
    status.textContent = reason ?? 'Your choice could not be saved. Try again in a moment.';
    button.disabled = false;
  });
})();
