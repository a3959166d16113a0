/**
 * Shows the user's long copies, bulk changes, imports and exports on every page, with their progress. The client shows
 * at most a spinner, and forgets the work with its tab. events.js passes on what the node reports.
 */
(() => {
  /** Work that ends sooner would only flash. */
  const DELAY_MS = 1000;
  /** The node repeats its report while there is work. One that has failed, or that is polled, never reports the end. */
  const SILENCE_MS = 15_000;
  const PHASES = {
    waiting: 'waiting for earlier work',
    preparing: 'preparing',
    saving: 'saving',
    sending: 'sending the archive',
  };
  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const panel = create('div', { id: 'galaxy-progress' });
  panel.style.cssText =
    'position:fixed;z-index:1060;left:5rem;bottom:.5rem;width:min(26rem,80vw);overflow-wrap:anywhere';
  const rows = new Map();
  let silence;

  function addRow() {
    const [title, status, bar] = [
      create('strong'),
      create('div'),
      create('progress', { max: 100, className: 'w-100' }),
    ];
    const element = create('div', { className: 'alert alert-info shadow mb-2' });
    const hide = create('button', { type: 'button', className: 'close', textContent: '×', title: 'Hide' });
    hide.onclick = () => element.remove();
    element.append(hide, title, status, bar);
    const timer = setTimeout(() => {
      panel.append(element);
      document.body.append(panel);
    }, DELAY_MS);
    return {
      update({ title: text, phase, percent }) {
        title.textContent = text;
        bar.setAttribute('aria-label', text);
        const note = phase === 'saving' ? ' It continues if you close this page.' : '';
        status.textContent = `Now ${PHASES[phase] ?? phase}${percent === null ? '' : `: ${percent}%`}.${note}`;
        if (percent === null) bar.removeAttribute('value');
        else bar.value = percent;
      },
      remove() {
        clearTimeout(timer);
        element.remove();
      },
    };
  }

  function show(works) {
    clearTimeout(silence);
    if (works.length > 0) silence = setTimeout(() => show([]), SILENCE_MS);
    const ids = new Set(works.map(({ id }) => id));
    for (const [id, row] of rows) if (!ids.has(id) && rows.delete(id)) row.remove();
    for (const work of works) {
      if (!rows.has(work.id)) rows.set(work.id, addRow());
      rows.get(work.id).update(work);
    }
  }

  // The client's frames can load this page too.
  if (window === top) addEventListener('galaxyprogress', ({ detail }) => show(detail));
})();
