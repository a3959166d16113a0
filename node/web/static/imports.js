/**
 * Lists the user's unfinished imports on the page that imports a history, with their progress and a way to cancel them.
 * The client shows only a spinner, forgets the job with its tab, and reports a failure after one unanswered request.
 */
(() => {
  const POLL_MS = 2000;
  const REQUEST_MS = 30_000;
  const SHOWN_MAX = 5;
  const UNFINISHED = ['new', 'queued', 'running'];
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const isUnfinished = (job) => UNFINISHED.includes(job.state);

  async function send(path, method = 'GET') {
    const response = await fetch(path, { method, cache: 'no-store', signal: AbortSignal.timeout(REQUEST_MS) });
    if (!response.ok) throw new Error(`status ${response.status}`);
    return response.json();
  }

  async function listUnfinished() {
    const { id } = (await send('/api/whoami')) ?? {};
    if (!id) return [];
    // Without the user's id, an administrator would get everybody's jobs.
    const query = new URLSearchParams({ tool_id: '__IMPORT_HISTORY__', user_id: id, order_by: 'create_time' });
    for (const state of UNFINISHED) query.append('state', state);
    return (await send(`/api/jobs?${query}`)).map((job) => job.id).reverse();
  }

  function describe(job) {
    if (isUnfinished(job)) return `${job.job_stderr || 'waiting'}. The import continues if you close this page.`;
    if (job.state === 'ok') return 'imported.';
    return job.state === 'deleted' ? 'cancelled.' : job.stderr;
  }

  /** Returns the function that updates the row. Its button stays, so that it keeps the focus. */
  function addRow(panel, id) {
    const [name, status] = [create('strong'), create('span', { role: 'status' })];
    const text = create('span', { className: 'flex-grow-1' });
    const link = create('a', { className: 'flex-shrink-0', textContent: 'Open the history' });
    const cancel = create('button', {
      type: 'button',
      className: 'btn btn-sm btn-secondary flex-shrink-0',
      textContent: 'Cancel',
    });
    const row = create('div');
    cancel.onclick = () => {
      cancel.disabled = true;
      send(`/api/jobs/${id}`, 'DELETE').catch(() => Object.assign(cancel, { disabled: false }));
    };
    row.style.cssText = 'display:flex;gap:.75rem;align-items:center;overflow-wrap:anywhere';
    text.append(name, status);
    row.append(text, link, cancel);
    panel.append(row);
    return (job, isRepeated) => {
      if (isRepeated) return row.remove();
      row.className = `alert alert-${{ ok: 'success', error: 'danger' }[job.state] ?? 'info'}`;
      name.textContent = `${JSON.parse(job.params.__ARCHIVE_SOURCE__ ?? '""')}: `;
      status.textContent = describe(job);
      cancel.hidden = !isUnfinished(job);
      link.hidden = job.state !== 'ok';
      link.href = `/histories/view?id=${job.history_id}`;
    };
  }

  /** Takes over from the client if it has stopped waiting for its job, as it does while the node restarts. */
  function correctForm(form, job) {
    if (form.complete || form.jobError) return;
    if (isUnfinished(job)) return Object.assign(form, { errorMessage: null, waitingOnJob: true });
    if (job.state === 'ok') Object.assign(form, { errorMessage: null, waitingOnJob: false, complete: true });
    else form.handleError({ data: job });
  }

  function follow() {
    // Another client version is left as it is.
    if (!('waitingOnJob' in this.$data && 'sourceRemoteFilesUri' in this.$data)) return;
    const panel = create('div', { id: 'galaxy-imports', className: 'mt-3' });
    const rows = new Map();
    const open = new Set();
    let isListed = false;
    let isPolling = false;
    const update = async (id) => {
      const job = await send(`/api/jobs/${id}?full=true`);
      const isOwn = id === this.jobId;
      if (isOwn) correctForm(this, job);
      if (!rows.has(id)) rows.set(id, addRow(panel, id));
      // The form itself shows how its own job has ended.
      rows.get(id)(job, isOwn && !isUnfinished(job));
      if (!isUnfinished(job)) open.delete(id);
      if (!panel.isConnected) this.$el.append(panel);
    };
    const poll = async () => {
      if (!isListed) for (const id of await listUnfinished()) open.add(id);
      isListed = true;
      const oldest = [...open].slice(0, SHOWN_MAX);
      for (const id of new Set([...oldest, ...(open.has(this.jobId) ? [this.jobId] : [])])) await update(id);
    };
    const refresh = async () => {
      if (isPolling) return;
      isPolling = true;
      await poll().catch(() => {});
      isPolling = false;
    };
    const timer = setInterval(refresh, POLL_MS);
    this.$once('hook:destroyed', () => clearInterval(timer));
    this.$watch('jobId', (id) => {
      open.add(id);
      this.jobError = null;
      refresh();
    });
    // The client cuts the cause off after one line.
    this.$watch('jobError', (job) => {
      if (job) this.errorMessage = job.state === 'deleted' ? job.stderr : `History import failed. ${job.stderr}`;
    });
    this.$watch('waitingOnJob', refresh);
    refresh();
  }

  window.galaxyClientRoot.then((root) => {
    root.$options._base.mixin({ mounted: follow });
    // If the page was opened at this address, the form is mounted together with the root.
    const mounted = [root];
    for (const component of mounted) {
      follow.call(component);
      mounted.push(...component.$children);
    }
  });
})();
