/**
 * Lets the workflow editor open the form of a `pick_value` step. The client stores the size of that panel by type of
 * step, and throws for a type that it does not know.
 */
(() => {
  const FUNCTIONS_OF_STEP = ['isStored', 'setStored', 'width', 'setWidth', 'maximized', 'setMaximized'];
  let isAdapted = false;

  function adaptPanelSizes() {
    if (isAdapted || !this.$props?.step) return;
    const store = this.$pinia?._s?.get('workflowNodeInspectorStore');
    // Another client version is left as it is.
    if (!FUNCTIONS_OF_STEP.every((name) => typeof store?.[name] === 'function')) return;
    isAdapted = true;
    for (const name of FUNCTIONS_OF_STEP) {
      const original = store[name];
      const value = (step, ...rest) => original(step.type === 'pick_value' ? { type: 'pause' } : step, ...rest);
      Object.defineProperty(store, name, { value });
    }
  }

  window.galaxyClientRoot.then((root) => root.$options._base.mixin({ created: adaptPanelSizes }));
})();
