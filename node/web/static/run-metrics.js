/**
 * Corrects the two totals on a workflow run's Metrics tab. The client adds with `total || 0 + value`, and so shows the
 * first job of each tool or step. The values of its other charts are right, and are summed here.
 */
(() => {
  /** Each total, and the chart that has its jobs' values. */
  const SOURCES = { wallclockAggregate: 'wallclock', allocatedCoreTimeAggregate: 'allocatedCoreTimeSpec' };

  function sumByCategory(jobs = []) {
    const totals = new Map();
    for (const { x, y } of jobs) totals.set(x, (totals.get(x) ?? 0) + y);
    return Array.from(totals, ([category, y]) => ({ category, y }));
  }

  function correctTotals() {
    if (this.$options.__name !== 'WorkflowInvocationMetrics') return;
    const tab = this._setupProxy;
    for (const [name, source] of Object.entries(SOURCES)) {
      const original = tab && Object.getOwnPropertyDescriptor(tab, name);
      // Another client version is left as it is.
      if (!original?.get || !original.configurable || !(source in tab)) continue;
      Object.defineProperty(tab, name, {
        get: () => ({ ...original.get.call(tab), values: sumByCategory(tab[source].values) }),
      });
    }
  }

  window.galaxyClientRoot.then((root) => root.$options._base.mixin({ created: correctTotals }));
})();
