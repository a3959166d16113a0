/** Gives the node's other scripts the client's root component, through which they reach its Vue and its router. */
window.galaxyClientRoot = new Promise((resolve) => {
  // The root is reachable only through its first element, which appears before any response has arrived.
  const observer = new MutationObserver(() => {
    const root = document.getElementById('app')?.__vue__?.$root;
    if (!root) return;
    observer.disconnect();
    resolve(root);
  });
  observer.observe(document.body, { childList: true, subtree: true });
});

/** Calls `extend` on each component when it is created, and on those of the first page, which exist already. */
window.extendGalaxyComponents = (root, extend) => {
  root.$options._base.mixin({ created: extend });
  const existing = [root];
  for (const component of existing) {
    extend.call(component);
    existing.push(...component.$children);
  }
};
