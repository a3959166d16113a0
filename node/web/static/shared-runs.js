/**
 * Makes "Share Invocation" share one run by a secret link. Galaxy's client only opens the run's history and workflow, and
 * copies an address with the run's id, which can be guessed. Also hides the owner's buttons from the run's readers.
 */
(() => {
  const RUN_PAGE = /^\/workflows\/invocations\/([0-9a-f]{16})\b/;
  const LINK_ACCESS = /^\/api\/(histories|workflows)\/[^/]+\/enable_link_access$/;
  const RUN = /^\/api\/invocations\/([0-9a-f]{16})$/;
  const OWNERS_PARTS = [
    '[data-button-rerun]',
    '[data-description="header cancel invocation button"]',
    '.markdown-edit',
    '[data-title^="Click to view existing"]',
    '.content-item :is(.edit-btn,.delete-btn,.undelete-btn,.unhide-btn)',
    'div:has(>div>#email-report-form)',
    'div:has(>h4+.alert a[href$="/login/start"])',
  ];
  const { fetch, prompt } = window;
  const othersRuns = new Set();
  const getOpenRun = () => RUN_PAGE.exec(location.pathname)?.[1];
  const share = (run) => fetch(`/api/invocations/${run}/enable_link_access`, { method: 'PUT' });
  const isRunAddress = (text) => text === `${location.origin}/workflows/invocations/${getOpenRun()}`;

  function hideOwnersParts(run) {
    if (othersRuns.has(run)) return;
    othersRuns.add(run);
    const page = `[data-description="workflow invocation state"]:has(.nav a[href$="/workflows/invocations/${run}"])`;
    const textContent = OWNERS_PARTS.map((part) => `${page} ${part}{display:none!important}`).join('');
    document.head.append(Object.assign(document.createElement('style'), { textContent }));
  }

  window.fetch = async (...args) => {
    const path = args[0] instanceof Request ? new URL(args[0].url).pathname : '';
    // The client's own requests would remove the datasets' access roles.
    if (LINK_ACCESS.test(path) && getOpenRun()) return share(getOpenRun());
    const response = await fetch.apply(window, args);
    const run = RUN.exec(path)?.[1];
    if (run && response.ok && (await response.clone().json()).read_only) hideOwnersParts(run);
    return response;
  };

  async function requestLink() {
    try {
      const response = await share(getOpenRun());
      const { url, err_msg: problem } = await response.json();
      if (!response.ok) throw new Error(problem);
      return (window.galaxyNetwork?.url.replace(/\/$/, '') ?? location.origin) + url;
    } catch (error) {
      alert(`The run was not shared. ${error.message}`);
      throw error;
    }
  }

  // Without HTTPS there is no clipboard, and the client shows the link in a prompt.
  window.prompt = (...args) => {
    if (!isRunAddress(args[1])) return prompt.apply(window, args);
    requestLink().then((link) => prompt(args[0], link));
    return null;
  };

  const { clipboard } = navigator;
  if (!clipboard) return;
  const writeText = clipboard.writeText.bind(clipboard);
  clipboard.writeText = async (text) => {
    if (!isRunAddress(text)) return writeText(text);
    const link = await requestLink();
    // Safari allows no copying once a request has passed since the click.
    return writeText(link).catch(() => prompt('Copy the link to this run:', link));
  };
})();
