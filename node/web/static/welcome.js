/**
 * Runs the buttons of the home page. The example uses only Galaxy's API, with the user's own rights, and reuses what an
 * earlier click has made. See docs/design/decisions/151-home-page.md.
 */
(() => {
  /** The name of the history, and the label in example-workflow.yml. */
  const EXAMPLE_NAME = 'Example: heat shock in E. coli';
  const RESULT_LABEL = 'Fold changes';
  /** The upload, and one for each step. */
  const DATASET_COUNT = 4;
  /** Set in the tab's storage while a visitor, who has asked for the example, signs in. */
  const WANTED_KEY = 'galaxy-example-wanted';
  const REQUEST_MS = 60_000;
  const POLL_MS = 700;
  const RUN_WAIT_MS = 600_000;

  const button = document.getElementById('run-example');
  const progress = document.getElementById('example-progress');
  const status = document.getElementById('example-status');

  async function request(path, method = 'GET', body = undefined) {
    const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    const response = await fetch(path, { method, ...content, signal: AbortSignal.timeout(REQUEST_MS) }).catch(() => {
      throw new Error('The node did not respond. Try again in a moment.');
    });
    if (response.ok) return response;
    const reason = (await response.json().catch(() => {}))?.err_msg;
    throw new Error(reason ?? `The node responded with status ${response.status}. Try again in a moment.`);
  }

  const callApi = async (path, method, body) => (await request(`/api/${path}`, method, body)).json();
  const readFile = async (name) => (await request(`/static/galaxy-node/${name}`)).text();

  async function openHistory() {
    const query = new URLSearchParams({ q: 'name', qv: EXAMPLE_NAME });
    const found = (await callApi(`histories?${query}`)).find(({ archived }) => !archived);
    const { id } = found ?? (await callApi('histories', 'POST', { name: EXAMPLE_NAME }));
    await request(`/api/histories/${id}/set_as_current`, 'PUT');
    return id;
  }

  async function findWorkflow() {
    const query = new URLSearchParams({ search: `name:'${EXAMPLE_NAME}'`, show_shared: false, show_published: false });
    return (await callApi(`workflows?${query}`)).find(({ name }) => name === EXAMPLE_NAME)?.id;
  }

  async function importWorkflow() {
    const workflow = { yaml_content: await readFile('example-workflow.yml') };
    return (await callApi('workflows', 'POST', { workflow })).id;
  }

  /** Returns the history's latest run of the workflow, unless it has failed or its result is gone. */
  async function findSoundRun(history, workflow) {
    const [run] = await callApi(`invocations?history_id=${history}&workflow_id=${workflow}&limit=1`);
    return run && (await inspectRun(run.id)).failure === undefined ? run.id : undefined;
  }

  async function startRun(history, workflow) {
    const name = 'Read counts (simulated)';
    const table = { src: 'pasted', paste_content: await readFile('example-counts.tsv'), ext: 'tabular', name };
    const targets = [{ destination: { type: 'hdas' }, elements: [table] }];
    const { outputs } = await callApi('tools/fetch', 'POST', { history_id: history, targets });
    const inputs = { 0: { src: 'hda', id: outputs[0].id } };
    // The first version is ours, whatever the user has edited since.
    return (await callApi(`workflows/${workflow}/invocations`, 'POST', { history_id: history, inputs, version: 0 })).id;
  }

  async function inspectRun(id) {
    const run = await callApi(`invocations/${id}?step_details=true`);
    const items = [run.inputs, ...run.steps.map(({ outputs }) => outputs)].flatMap((one) => Object.values(one ?? {}));
    const ids = [...new Set(items.filter(({ src }) => src === 'hda').map((item) => item.id))];
    const datasets = await Promise.all(ids.map((one) => callApi(`datasets/${one}`)));
    const ready = datasets.filter(({ state, deleted }) => state === 'ok' && !deleted);
    const isDone = ready.some((dataset) => dataset.id === run.outputs[RESULT_LABEL]?.id);
    const failure = isDone ? undefined : describeFailure(run, datasets);
    return { isDone, failure, readyCount: ready.length, waitingReason: run.waiting?.[0]?.reason };
  }

  function describeFailure(run, datasets) {
    const failed = datasets.find(({ state, deleted }) => deleted || ['error', 'paused', 'discarded'].includes(state));
    if (failed?.deleted) return `The dataset "${failed.name}" was deleted.`;
    if (failed) return `The dataset "${failed.name}" could not be made. ${failed.misc_info ?? ''}`;
    if (run.state.startsWith('cancel')) return 'The run was cancelled.';
    if (run.state !== 'failed') return undefined;
    return `The workflow failed. ${run.messages.map(({ details, reason }) => details ?? reason).join(' ')}`;
  }

  async function waitForRun(id) {
    const deadline = performance.now() + RUN_WAIT_MS;
    while (performance.now() < deadline) {
      const { isDone, failure, readyCount, waitingReason = '' } = await inspectRun(id);
      if (isDone) return;
      if (failure !== undefined) throw new Error(failure);
      showProgress(`${readyCount} of ${DATASET_COUNT} datasets are ready. ${waitingReason}`, readyCount);
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
    throw new Error('Its jobs are still waiting, and run when their turn comes. Press the button again later.');
  }

  function showProgress(text, readyCount) {
    Object.assign(progress, { hidden: false, max: DATASET_COUNT, value: readyCount });
    // A screen reader would announce the same text again.
    if (status.textContent !== text) status.textContent = text;
  }

  async function runExample() {
    button.disabled = true;
    status.classList.remove('failure');
    showProgress('Preparing the data and the workflow…', 0);
    try {
      const history = await openHistory();
      const workflow = (await findWorkflow()) ?? (await importWorkflow());
      const run = (await findSoundRun(history, workflow)) ?? (await startRun(history, workflow));
      await waitForRun(run);
      status.textContent = 'The example has finished.';
      window.top.location.assign(`/workflows/invocations/report?id=${run}`);
    } catch (error) {
      status.classList.add('failure');
      status.textContent = `The example did not finish. ${error.message}`;
    }
    progress.hidden = true;
    button.disabled = false;
  }

  document.getElementById('open-upload').addEventListener('click', () => {
    const upload = window.parent.document.getElementById('activity-upload');
    if (upload) upload.click();
    else window.top.location.assign('/');
  });

  for (const link of document.querySelectorAll('[data-starts-example]'))
    link.addEventListener('click', () => sessionStorage.setItem(WANTED_KEY, 'yes'));

  button?.addEventListener('click', runExample);
  if (button && sessionStorage.getItem(WANTED_KEY)) {
    sessionStorage.removeItem(WANTED_KEY);
    void runExample();
  }
})();
