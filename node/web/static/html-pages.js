/**
 * Shows the content of pages in HTML. Galaxy's client fills such a page only when it changes after loading, which never
 * happens, and would then reduce each heading, list and table to a paragraph. The node has sanitised the content.
 * The client's only editor is for Markdown, so for such a page it is reduced to its text field, and saves HTML.
 */
(() => {
  const EDITOR_CLASS = 'html-page-editor';
  /** The name and address of each class of item that a page can embed. */
  const EMBEDDED_ITEMS = new Map([
    ['History', ['history', '/published/history?id=ID']],
    ['HistoryDatasetAssociation', ['dataset', '/datasets/ID/preview']],
    ['StoredWorkflow', ['workflow', '/published/workflow?id=ID']],
    ['Visualization', ['visualisation', '/published/visualization?id=ID']],
    ['Page', ['page', '/published/page?id=ID']],
  ]);

  function linkEmbeddedItem(element) {
    const [, itemClass, id] = /^(\w+)-(\w+)$/.exec(element.id) ?? [];
    const [name, address] = EMBEDDED_ITEMS.get(itemClass) ?? [];
    // The editor stored the item's name as the title, beside a remark for the author.
    const title = element.querySelector('.title, p')?.textContent.trim();
    const paragraph = document.createElement('p');
    if (address) {
      const link = { href: address.replace('ID', id), textContent: title || `View the ${name}` };
      paragraph.append(Object.assign(document.createElement('a'), link));
    } else {
      paragraph.textContent = `${title || 'An embedded item'} cannot be shown here.`;
    }
    element.replaceWith(paragraph);
  }

  function fill(container, html) {
    container.innerHTML = html ?? '';
    container.classList.add('html-page');
    for (const element of container.querySelectorAll('.embedded-item')) linkEmbeddedItem(element);
  }

  function showContent() {
    // Only the client's PageHtml has these members.
    if (!this.$options.methods?.processHtml || !this.childList) return;
    this.processHtml = (html) => fill(this.$el, html);
    this.processHtml(this.page.content);
  }

  const isHtmlPage = (page) => page?.content_format === 'html';
  const getEditedPage = (partOfEditor) => partOfEditor.$parent._setupProxy?.store?.currentPage;

  function markEditor() {
    if (this.$options.__name !== 'PageEditorView') return;
    const { store } = this._setupProxy;
    const isHtml = () => isHtmlPage(store.currentPage);
    this.$watch(isHtml, (is) => this.$el.classList.toggle(EDITOR_CLASS, is), { immediate: true });
  }

  function explainFormat() {
    if (this.$options.__name !== 'MarkdownEditor' || !isHtmlPage(getEditedPage(this))) return;
    const note = { className: 'my-1', textContent: 'This page is written in HTML. Markdown does not work in it.' };
    this.$el
      .querySelector('.unified-panel-header-inner > div')
      .after(Object.assign(document.createElement('div'), note));
  }

  /** The editor's preview would show HTML as Markdown, which is as its source text. */
  function replacePreview() {
    const page = this.$options.__name === 'PageDisplayOnly' && getEditedPage(this);
    if (!isHtmlPage(page)) return;
    this._setupProxy.Markdown = {
      inheritAttrs: false,
      render: (create) => create('div'),
      mounted() {
        fill(this.$el, page.content);
      },
    };
  }

  // The editor calls whatever it saves or copies Markdown.
  const { fetch } = window;
  window.fetch = async (input, init) => {
    const isSaving =
      ['PUT', 'POST'].includes(input.method) &&
      /^\/api\/pages(\/\w+)?$/.test(new URL(input.url).pathname) &&
      document.querySelector(`.${EDITOR_CLASS}`);
    if (!isSaving) return fetch(input, init);
    const body = JSON.stringify({ ...(await input.clone().json()), content_format: 'html' });
    return fetch(new Request(input, { body }), init);
  };

  window.galaxyClientRoot.then((root) =>
    root.$options._base.mixin({ created: replacePreview, mounted: [showContent, markEditor, explainFormat] }),
  );
})();
