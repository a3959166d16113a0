/**
 * Adds the page that shows a run by sample, with a tab on the run's page and a link in the lists of runs. The page's code
 * is in samples/, and is loaded when it is first opened.
 */
(() => {
  const FILES = '/static/galaxy-node';
  const RUN_ROUTE = '/workflows/invocations/:invocationId/:tab?';
  const getPath = (run) => `/workflows/invocations/${run}/samples`;

  function loadStyle() {
    const link = Object.assign(document.createElement('link'), { rel: 'stylesheet', href: `${FILES}/samples.css` });
    return new Promise((done) => document.head.append(Object.assign(link, { onload: done, onerror: done })));
  }

  const NOT_LOADED = {
    render: (create) => create('p', { class: 'alert alert-danger' }, 'This page did not load. Please reload it.'),
  };
  const samplesPage = () => ({
    component: Promise.all([import(`${FILES}/samples-page.js`), loadStyle()]).then(([{ SamplesPage }]) => SamplesPage),
    error: NOT_LOADED,
  });

  function addTab(page) {
    const { render } = page.$options;
    page.$options.render = function (create) {
      const tree = render.call(this, create);
      const { invocation } = this._setupProxy ?? {};
      const tabs = tree.children?.find(({ tag }) => tag === 'ul')?.children;
      if (!tabs || !Object.values(invocation?.inputs ?? {}).some(({ src }) => src === 'hdca')) return tree;
      const link = create('router-link', { class: 'nav-link', props: { to: getPath(invocation.id) } }, 'Samples');
      tabs.splice(1, 0, create('li', { key: 'samples', class: 'nav-item' }, [link]));
      return tree;
    };
    page.$forceUpdate();
  }

  function addColumn(grid) {
    const { id, fields } = grid.gridConfig ?? {};
    if (!/^invocations-(\w+-)?grid$/.test(id) || fields.some(({ key }) => key === 'samples')) return;
    const handler = (run) => grid.$router.push(getPath(run.id));
    const column = { key: 'samples', title: 'Samples', type: 'link', converter: () => 'Samples', handler };
    fields.splice(fields.findIndex(({ key }) => key === 'state') + 1 || fields.length, 0, column);
    grid.$forceUpdate();
  }

  function extend() {
    if (this.$options.__name === 'WorkflowInvocationState') addTab(this);
    if (this.$options.__name === 'GridList') addColumn(this);
  }

  window.galaxyClientRoot.then((root) => {
    const route = root.$router.getRoutes().find(({ path }) => path === RUN_ROUTE);
    const runPage = route.components.default;
    route.components.default = {
      functional: true,
      render: (create, { data, props: { tab, invocationId } }) =>
        tab === 'samples' ? create(samplesPage, { props: { run: invocationId } }) : create(runPage, data),
    };
    window.extendGalaxyComponents(root, extend);
    for (const { instances } of root.$router.currentRoute.matched) instances.default?.$forceUpdate();
  });
})();
