/**
 * Extends the storage dashboard. It adds the intermediates of runs as a category, shows the sizes that items share, and
 * draws the overview charts from the user's usage. The client adds up sizes, which counts shared files several times.
 */
(() => {
  const REQUEST_MS = 120_000;
  const ROWS_PER_PAGE = 25;
  const BARS_MAX = 50;
  const TEXTS = {
    datasets:
      'Datasets that you have deleted, and the hidden datasets of collections that you have deleted, count towards your usage until you permanently delete them.',
    intermediates:
      'The outputs of successful runs that their workflows do not mark as results, and that you have not copied, shared or used elsewhere. The results stay, and so does the record of every job.',
    freed:
      'What a collection, an unfinished job or a page still needs is not listed, nor is its history. Each size is what your usage falls by, at once. A file that several datasets share is freed with the last of them. The servers keep the files on disk for longer, by default 30 days.',
  };
  /** The client's sentences that the redrawn charts make untrue, by their start. */
  const REWORDINGS = [
    [
      'These are the 50 histories',
      'These histories add most to your usage. A file that several histories share counts in only one of them, and library data in none. Click on a bar to see more information about the history.',
    ],
    [
      'These are the 50 datasets',
      'These are the largest datasets of this history. Copies share their files, which count towards your usage once. Click on a bar to see more information about the dataset.',
    ],
    [
      'This graph shows the total size of your datasets in this history',
      'This graph shows what this history adds to your usage. It leaves out library data, and files that count in another history. "Deleted" includes the hidden datasets of deleted collections.',
    ],
  ];
  /** The client's format of sizes, from the review dialog, which exists before the first summary is requested. */
  let formatSize = (bytes) => `${bytes} b`;

  async function request(path, options) {
    const response = await fetch(`/api/storage/${path}`, { cache: 'no-store', ...options });
    const body = await response.json().catch(() => ({}));
    if (!response.ok) throw new Error(body.err_msg ?? `The request failed with status ${response.status}.`);
    return body;
  }
  const read = (path) => request(path, { signal: AbortSignal.timeout(REQUEST_MS) });

  /** The client does not send `order`, because it is a getter. */
  const toQuery = ({ offset = 0, limit = ROWS_PER_PAGE, order = 'size-dsc' } = {}) => ({ offset, limit, order });

  /** Returns what the client's dialog reads of a result. */
  function toResult({ success_item_count: count = 0, total_free_bytes = 0, errors = [] }, items, errorMessage) {
    const names = new Map(items.map(({ id, name }) => [id, name]));
    return {
      errorMessage,
      errors: errors.map(({ item_id, error }) => ({ name: names.get(item_id), reason: error })),
      hasFailed: errorMessage !== undefined,
      hasSomeErrors: errors.length > 0,
      success: errors.length === 0 && errorMessage === undefined,
      isPartialSuccess: errors.length > 0 && count > 0,
      hasUpdatedResults: count > 0,
      totalCleaned: count,
      niceTotalFreeBytes: formatSize(total_free_bytes),
    };
  }

  const createIntermediatesOperation = () => ({
    id: 'intermediates',
    name: 'Intermediates of finished runs',
    description: TEXTS.intermediates,
    async fetchSummary() {
      const { total_items, total_size } = await read('intermediates/summary');
      return { totalItems: total_items, totalSize: total_size, niceTotalSize: formatSize(total_size) };
    },
    fetchItems: (options) => read(`intermediates?${new URLSearchParams(toQuery(options))}`),
    cleanupItems(items) {
      const body = JSON.stringify({ item_ids: items.map(({ id }) => id) });
      return request('intermediates', { method: 'DELETE', headers: { 'content-type': 'application/json' }, body }).then(
        (result) => toResult(result, items),
        (error) => toResult({}, items, error.message),
      );
    },
  });

  function extendManager(vm, { cleanupCategories: categories }) {
    if (!Array.isArray(categories)) return;
    for (const operation of categories.flatMap(({ operations }) => operations)) {
      const { fetchItems } = operation;
      operation.fetchItems = (options) => fetchItems(toQuery(options));
      if (operation.id === 'deleted_datasets') operation.description = TEXTS.datasets;
    }
    categories.splice(1, 0, { id: 'runs', name: 'Workflow Runs', operations: [createIntermediatesOperation()] });
    const note = Object.assign(document.createElement('p'), { className: 'mx-3 text-muted', textContent: TEXTS.freed });
    if (vm.$el) vm.$el.append(note);
    else vm.$once('hook:mounted', () => vm.$el.append(note));
  }

  /** A purge changes the other categories too, where they share files with it. The client refreshes only its own. */
  function extendSummary(vm, state) {
    vm.$watch('refreshOperationId', (id) => id && id !== vm.operation.id && state.refresh?.());
  }

  function extendReview(vm, state) {
    const column = state.fields?.find(({ key }) => key === 'size');
    if (!column?.formatter) return;
    formatSize = column.formatter;
    column.formatter = (size, _key, { shared_size: shared } = {}) =>
      shared
        ? `${formatSize(size)} alone, ${formatSize(size + shared)} with its copies in this list`
        : formatSize(size);
    // "Select all" would render every item.
    const showOnePage = (items) => {
      const first = (state.currentPage - 1) * ROWS_PER_PAGE;
      if (items.length > ROWS_PER_PAGE) state.items = items.slice(first, first + ROWS_PER_PAGE);
    };
    vm.$watch(() => state.items, showOnePage, { sync: true });
  }

  /** Replaces a chart's data whenever the client has computed it, as after a purge. `draw` may leave it as it is. */
  function redrawFromUsage(vm, state, chart, draw) {
    const { localize } = state;
    let [own, latest] = [];
    const redraw = async (data) => {
      if (!data || data === own) return;
      [latest, state[chart]] = [data, null];
      const usage = await read('usage').catch(() => undefined);
      if (latest !== data) return;
      const bars = usage && draw(usage);
      const reword = (text) => REWORDINGS.find(([start]) => text.startsWith(start))?.[1] ?? localize(text);
      state.localize = bars ? reword : localize;
      own = bars ?? data;
      state[chart] = own;
    };
    vm.$watch(() => state[chart], redraw);
  }

  const sumSizes = (histories = []) => histories.reduce((sum, { size }) => sum + size, 0);
  const toBar = (id, label, value) => ({ id, label, value });

  function extendHistoriesOverview(vm, state) {
    redrawFromUsage(vm, state, 'activeVsArchivedVsDeletedTotalSizeData', ({ total_size, histories }) => {
      const largest = histories.toSorted((a, b) => b.size - a.size).slice(0, BARS_MAX);
      state.topTenHistoriesBySizeData = largest.map(({ id, name, size }) => toBar(id, name, size));
      const stateOf = ({ deleted, archived }) => (deleted ? 'deleted' : archived ? 'archived' : 'active');
      const { active, archived, deleted } = Object.groupBy(histories, stateOf);
      const outside = total_size - sumSizes(histories);
      return [
        toBar('active', 'Active', sumSizes(active)),
        toBar('archived', 'Archived', sumSizes(archived)),
        toBar('deleted', 'Deleted', sumSizes(deleted)),
        ...(outside > 0 ? [toBar('outside', 'Outside histories', outside)] : []),
      ];
    });
  }

  function extendHistoryOverview(vm, state) {
    redrawFromUsage(vm, state, 'activeVsDeletedTotalSizeData', ({ histories }) => {
      const own = histories.find(({ id }) => id === vm.historyId);
      if (!own) return undefined;
      const { size, discarded_size } = own;
      return [toBar('active', 'Active', size - discarded_size), toBar('deleted', 'Deleted', discarded_size)];
    });
  }

  const EXTENSIONS = new Map([
    ['StorageManager', extendManager],
    ['CleanupOperationSummary', extendSummary],
    ['ReviewCleanupDialog', extendReview],
    ['HistoriesStorageOverview', extendHistoriesOverview],
    ['HistoryStorageOverview', extendHistoryOverview],
  ]);

  function extend() {
    // Another client version is left as it is.
    if (this._setupProxy) EXTENSIONS.get(this.$options.__name)?.(this, this._setupProxy);
  }

  window.galaxyClientRoot.then((root) => window.extendGalaxyComponents(root, extend));
})();
