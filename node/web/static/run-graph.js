/**
 * Draws the final state of a workflow run in its graph. The client polls the jobs on one timer, and redraws the graph on
 * another, which stops when the run has ended. The last drawing can precede the last answer about the steps' jobs.
 */
(() => {
  function redrawAtEnd() {
    if (this.$options.__name !== 'InvocationGraph') return;
    const graph = this._setupProxy;
    const store = this.$pinia?._s?.get('invocationStore');
    // Another client version is left as it is.
    if (!graph?.loadGraph || !store?.fetchInvocationStepJobsSummaryForId) return;
    let drawn;
    const findFinalSummary = () => this.isTerminal && !graph.loadingGraph && this.stepsJobsSummary;
    this.$watch(findFinalSummary, (summary) => {
      if (!summary || summary === drawn) return;
      // The steps' summary may be older than the answer that told of the end.
      if (!drawn && summary.some(hasActiveJobs)) store.fetchInvocationStepJobsSummaryForId({ id: this.invocation.id });
      drawn = summary;
      graph.loadGraph();
    });
  }

  const hasActiveJobs = ({ states }) => ['new', 'queued', 'running'].some((state) => states[state] > 0);

  window.galaxyClientRoot.then((root) => root.$options._base.mixin({ created: redrawAtEnd }));
})();
