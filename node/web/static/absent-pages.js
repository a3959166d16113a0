/**
 * Explains the pages that would otherwise stay blank, load for ever or show a raw error: those of features that the
 * node lacks, and addresses that Galaxy's client does not know.
 */
(() => {
  /** Each notice replaces the routes whose paths match. */
  const NOTICES = [
    {
      paths: /^\/object_store_(instances|templates)\//,
      text: 'This node has no storage locations of your own. It stores all your datasets itself. To read files from your own storage or export to it, use My Repositories.',
      link: ['Open My Repositories', '/file_source_instances/index'],
    },
    {
      paths: /^\/(wizard$|galaxyai\/)/,
      text: 'This node has no AI assistant.',
      link: ['Open Help and Support', '/about'],
    },
    {
      paths: /^\/histories\/:historyId\/storage\/runs/,
      text: 'This node has one storage location, so there are no moves of datasets between locations.',
      link: ['Open the Storage Dashboard', '/storage'],
    },
    {
      paths: /^\/admin\/(forms|form\/(create|edit)_form)$/,
      text: 'This node has no forms for further details of users.',
      link: ['Open the list of users', '/admin/users'],
    },
    {
      paths: /^\/admin\/data_manager\/(jobs|job|table)\//,
      text: 'This node has no pages for the jobs and tables of a data manager. They are listed with all others, under Jobs and Data Tables.',
      link: ['Open Data Tables', '/admin/data_tables'],
    },
    {
      paths: /^\/admin\/reset_metadata$/,
      text: 'This node stores no metadata of Tool Shed repositories that could be reset. It reads each tool from its files.',
      link: ['Open Administration', '/admin'],
    },
    {
      paths: /^\/admin\/sanitize_allow$/,
      text: 'This node has no list of tools whose HTML is trusted. It shows every HTML dataset in a sandbox.',
      link: ['Open Administration', '/admin'],
    },
  ];
  const HOME_LINK = ['Open the home page', '/'];
  const NO_FILTERS = {
    text: 'This node has no filters for the tool panel. Use its search field or your favourites instead.',
    link: ['Open User Preferences', '/user'],
  };
  const UNKNOWN_ADDRESS = { text: 'There is no page at this address.', link: HOME_LINK };
  const FORGOTTEN_ERROR = { text: 'The page could not be opened.', link: HOME_LINK };

  function renderNotice(create, { text, link: [label, href] }) {
    const link = create('a', { attrs: { href } }, label);
    return create('div', { class: 'alert alert-info m-3', attrs: { role: 'note' } }, [create('p', text), link]);
  }

  /** Makes a route show a notice instead of its page, whenever `findNotice` returns one for the page's properties. */
  function replacePage(route, findNotice) {
    const page = route.components.default;
    route.components.default = {
      functional: true,
      render(create, { data, props }) {
        const notice = findNotice(props);
        return notice ? renderNotice(create, notice) : create(page, data);
      },
    };
  }

  /** The client gives its router every link of a notification, also one to a page that only the node knows. */
  function askNode(to, _from, next) {
    if (to.path === location.pathname) next();
    else location.assign(to.fullPath);
  }

  /** An export is built during its download, and need have no job. The page would ask for one at once. */
  function omitExportJob() {
    if (this.$props?.historyExport) this.$options.components.JobInformation = { render: (create) => create() };
  }

  window.galaxyClientRoot.then(({ $router, $options }) => {
    $options._base.mixin({ created: omitExportJob });
    for (const route of $router.getRoutes()) {
      const notice = NOTICES.find(({ paths }) => paths.test(route.path));
      if (notice) replacePage(route, () => notice);
      if (route.path === '/user/:formId')
        replacePage(route, ({ formId }) => formId === 'toolbox_filters' && NO_FILTERS);
      // The client passes the error in memory, so it is lost in a reload.
      if (route.name === 'error') replacePage(route, ({ error }) => !error && FORGOTTEN_ERROR);
    }
    // The first page has been rendered already.
    for (const { instances } of $router.currentRoute.matched) instances.default?.$forceUpdate();
    const component = { render: (create) => renderNotice(create, UNKNOWN_ADDRESS) };
    $router.addRoute({ path: '*', component, beforeEnter: askNode });
  });
})();
