/**
 * Knows whether leaving the page would discard the user's work: an upload, a form, an editor or a change that is on its
 * way. A page with such work gets a pass while its node still answers, with which it can reach a new home.
 */
(() => {
  const { galaxyNetwork: network, galaxyRequests: requests } = window;
  const EDITOR_PATHS =
    /^\/(workflows\/(edit|run|rerun)|(pages|tools)\/editor|histories\/\w+\/pages\/|upload\/(?!progress))/;
  const FORMS = '.ui-form-element, .modal.show, dialog[open]';
  /** The upload dialog keeps its files while it is closed or paused. */
  const WAITING_FILES = '.upload-row:is(.upload-init, .upload-queued, .upload-running)';
  const TEXT_FIELDS = 'textarea, input:not([type=search], [type=checkbox], [type=radio], .search-query)';
  const FIELDS_MAX = 100;
  const REQUEST_MS = 30_000;
  const RETRY_MS = 10_000;
  const IDLE_CHECK_MS = 1000;
  const fields = new Set();
  let isEdited = false;
  let renewAt = 0;

  const isShown = (element) => element.getClientRects().length > 0;
  const hasEditor = () => EDITOR_PATHS.test(location.pathname) || [...document.querySelectorAll(FORMS)].some(isShown);

  function isAtStake() {
    if (!network.account) return false;
    isEdited &&= hasEditor();
    for (const field of fields) if (!field.value || !isShown(field)) fields.delete(field);
    const isUploading = window.galaxyUploads?.isBusy() || document.querySelector(WAITING_FILES) !== null;
    // The client's own handler knows of unsaved workflows, and of windows that are open in the page.
    return isEdited || fields.size > 0 || isUploading || requests.isChanging() || Boolean(window.onbeforeunload?.());
  }

  async function renewPass() {
    if (Date.now() < renewAt || network.adminOnly || !isAtStake()) return;
    renewAt = Date.now() + RETRY_MS;
    const options = { method: 'POST', signal: AbortSignal.timeout(REQUEST_MS) };
    const response = await requests.ask('/api/node/page-pass', options).catch(() => {});
    const answer = response?.ok ? await response.json().catch(() => {}) : undefined;
    if (answer) renewAt = Date.now() + answer.lifetimeMs / 12;
    if (answer?.pass) requests.usePass(answer.pass);
  }

  function onInput({ type, target }) {
    isEdited ||= hasEditor();
    if (type === 'input' && target.matches?.(TEXT_FIELDS) && fields.size < FIELDS_MAX) fields.add(target);
    void renewPass();
  }

  /** Runs `action` now, or else once the page has twice been found without work, since one step may lead to the next. */
  function whenIdle(action, checksLeft = 1) {
    const left = isAtStake() ? 2 : checksLeft - 1;
    if (left === 0) action();
    else setTimeout(() => whenIdle(action, left), IDLE_CHECK_MS);
  }

  for (const type of ['pointerdown', 'input', 'change', 'drop']) addEventListener(type, onInput, true);
  setInterval(renewPass, RETRY_MS);
  window.galaxyWork = { isAtStake, whenIdle };
})();
