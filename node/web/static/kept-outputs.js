/** Adds "Keep only the marked outputs" to both forms that run a workflow, and the choice to their request. */
(() => {
  const TITLE = 'Keep only the marked outputs';
  const HELP = 'The other outputs get no copies, and are purged when the run has succeeded.';
  const RUN_REQUEST = /\/api\/workflows\/[^/]+\/invocations$/;
  /** By the forms' parent, so that the choice survives the change to the expanded form. */
  const choices = new WeakMap();
  const openForms = new Set();
  const runRequests = new WeakSet();

  /** Returns the virtual node that fits, and the list that has it. */
  function find(siblings = [], fits) {
    for (const node of siblings) {
      const found = fits(node) ? { node, siblings } : find(node.children, fits);
      if (found) return found;
    }
  }

  const bind = (choice) => ({ value: choice.isOn, callback: (isOn) => Object.assign(choice, { isOn }) });

  function addToSimpleForm(form, tree, choice) {
    const panel = find([tree], ({ data }) => data?.staticClass?.includes('workflow-runtime-settings-panel'))?.node;
    const h = form.$createElement;
    const attrs = { id: 'keep-only-marked', toggle: true };
    panel?.children.push(
      h('div', { staticClass: 'settings-row', key: TITLE }, [
        h(form._setupProxy.GCheckbox, { attrs, model: bind(choice) }, [TITLE]),
        h('small', { staticClass: 'form-text text-muted' }, [HELP]),
      ]),
    );
  }

  function addToExpandedForm(form, tree, choice) {
    const { node, siblings } =
      find([tree], ({ componentOptions }) => componentOptions?.propsData?.title === 'Job re-use Options') ?? {};
    const h = form.$createElement;
    const attrs = { id: 'keep-only-marked', title: TITLE, help: HELP, type: 'boolean' };
    const body = () => [h('FormElement', { attrs, model: bind(choice) })];
    const card = h('FormCard', { key: TITLE, attrs: { title: 'Storage Options' } }, [
      h('template', { slot: 'body' }, body()),
    ]);
    siblings?.splice(siblings.indexOf(node) + 1, 0, card);
  }

  function created() {
    const isSimple = this.$options.__name === 'WorkflowRunFormSimple';
    if (!isSimple && !(this.$options.components?.WorkflowRunInputStep && 'useCachedJobs' in this.$data)) return;
    if (!choices.has(this.$parent)) choices.set(this.$parent, this.$options._base.observable({ isOn: false }));
    const choice = choices.get(this.$parent);
    const { render } = this.$options;
    this.$options.render = function (...args) {
      const tree = render.apply(this, args);
      (isSimple ? addToSimpleForm : addToExpandedForm)(this, tree, choice);
      return tree;
    };
    const entry = { choice };
    openForms.add(entry);
    this.$once('hook:destroyed', () => openForms.delete(entry));
  }

  const { open, send } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, url, ...rest) {
    if (method.toUpperCase() === 'POST' && RUN_REQUEST.test(url)) runRequests.add(this);
    return open.call(this, method, url, ...rest);
  };
  XMLHttpRequest.prototype.send = function (body) {
    const isChosen = runRequests.has(this) && [...openForms].some(({ choice }) => choice.isOn);
    return send.call(this, isChosen ? JSON.stringify({ ...JSON.parse(body), keep_only_marked_outputs: true }) : body);
  };

  window.galaxyClientRoot.then((root) => root.$options._base.mixin({ created }));
})();
