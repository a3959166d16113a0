/** Fills the registration form with the address from an invitation, or from another institution's form. */
(() => {
  // The address arrives in the fragment, which no server gets.
  const email = new URLSearchParams(location.hash.slice(1)).get('galaxy-sign-up');
  if (!email) return;
  const observer = new MutationObserver(() => {
    const field = document.getElementById('register-form-email');
    if (!field) return;
    observer.disconnect();
    field.value = email;
    field.dispatchEvent(new Event('input'));
  });
  observer.observe(document.body, { childList: true, subtree: true });
})();
