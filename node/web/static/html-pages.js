/**
 * Shows the content of pages in HTML. Galaxy's client fills such a page only when it changes after loading, which never
 * happens, and would then reduce each heading, list and table to a paragraph. The node has sanitised the content.
 * The client's only editor is for Markdown, so for such a page it is reduced to its text field, and saves HTML.
 */
(() => {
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

  /** The store of the client's page editor. It has no current page while the editor is closed. */
  let editorStore;
  const isEditingHtml = () => editorStore?.currentPage?.content_format === 'html';

  /** Whether `component` is the named part of the editor, and the page is in HTML. */
  function isPartOfHtmlEditor(component, name) {
    if (component.$options.__name !== name || component.$parent.$options.__name !== 'PageEditorView') return false;
    editorStore = component.$parent._setupProxy.store;
    return isEditingHtml();
  }

  /** The style rules of client-style.ts hide the controls for Markdown in an editor that has this note. */
  function explainFormat() {
    if (!isPartOfHtmlEditor(this, 'MarkdownEditor')) return;
    const note = document.createElement('div');
    note.className = 'html-page-note my-1';
    note.textContent = 'This page is written in HTML. Markdown does not work in it.';
    this.$el.querySelector('.unified-panel-header-inner > div').after(note);
  }

  /** The editor's preview would show HTML as Markdown, which is as its source text. */
  function replacePreview() {
    if (!isPartOfHtmlEditor(this, 'PageDisplayOnly')) return;
    this._setupProxy.Markdown = {
      inheritAttrs: false,
      render: (create) => create('div'),
      mounted() {
        fill(this.$el, editorStore.currentPage.content);
      },
    };
  }

  // The editor calls whatever it saves or copies Markdown.
  const { fetch } = window;
  window.fetch = async (input, init) => {
    const isSaving =
      ['PUT', 'POST'].includes(input.method) &&
      /^\/api\/pages(\/\w+)?$/.test(new URL(input.url).pathname) &&
      isEditingHtml();
    if (!isSaving) return fetch(input, init);
    const body = JSON.stringify({ ...(await input.clone().json()), content_format: 'html' });
    return fetch(new Request(input, { body }), init);
  };

  window.galaxyClientRoot.then((root) =>
    root.$options._base.mixin({ created: replacePreview, mounted: [showContent, explainFormat] }),
  );
})();
