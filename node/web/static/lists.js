/*
 * Limits the work of the history panel's list. Galaxy's client renders every item that it has ever received, and builds
 * all rows anew whenever one arrives, so a stream of new datasets freezes the page. With this script, the list renders
 * only the rows that the user has come near, and keeps those that exist. See docs/design/decisions/108-browser-and-scripts.md.
 */
(() => {
  /** Number of rows below the furthest scroll position. The client loads as many at a time. */
  const ROWS_AHEAD = 100;
  /** Number of rows that are built before the page may handle input again. They about fill the panel. */
  const NEW_ROWS_MAX = 20;
  const PAUSE_MS = 50;

  function limitRows() {
    // Only the client's ListingLayout has this state. Another client version is left as it is.
    const { internalItems, currentOffset } = this._setupState ?? {};
    if (!internalItems || !currentOffset) return;
    let furthest = 0;
    let rendered = new Set();
    let timer;
    this.$watch('queryKey', () => {
      furthest = 0;
    });
    Object.defineProperty(internalItems, 'value', {
      get: () => {
        furthest = Math.max(furthest, currentOffset.value, this.offset ?? 0);
        const wanted = this.items.slice(0, furthest + ROWS_AHEAD);
        let added = 0;
        // The rows above the scroll position cannot wait, because a shorter list would move that position.
        const rows = wanted.filter((item, index) => index < furthest || rendered.has(item) || ++added <= NEW_ROWS_MAX);
        rendered = new Set(rows);
        clearTimeout(timer);
        if (rows.length < wanted.length) timer = setTimeout(() => this.$forceUpdate(), PAUSE_MS);
        return rows;
      },
      set: () => {},
    });
  }

  window.galaxyClientRoot.then((root) => root.$options._base.mixin({ created: limitRows }));
})();
