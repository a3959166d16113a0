/**
 * Shows the content of pages in HTML. Galaxy's client fills such a page only when it changes after loading, which never
 * happens, and would then reduce each heading, list and table to a paragraph. The node has sanitised the content.
 * The client's only editor is for Markdown, so for such a page it is reduced to its text field.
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

  function showContent() {
    // Only the client's PageHtml has these members. Another client version is left as it is.
    if (!this.$options.methods?.processHtml || !this.childList) return;
    this.processHtml = (html) => {
      this.$el.innerHTML = html ?? '';
      this.$el.classList.add('html-page');
      for (const element of this.$el.querySelectorAll('.embedded-item')) linkEmbeddedItem(element);
    };
    this.processHtml(this.page.content);
  }

  /** Hides the controls that insert or explain Markdown, which a page in HTML would show as plain text. */
  function adaptEditor() {
    if (!this.$options.methods?.saveContent || this.contentData?.content_format !== 'html') return;
    this.$el.classList.add('html-page-editor');
    const note = { className: 'my-1', textContent: 'This page is written in HTML. Markdown does not work in it.' };
    this.$el
      .querySelector('.unified-panel-header-inner > div')
      ?.after(Object.assign(document.createElement('div'), note));
  }

  window.galaxyClientRoot.then((root) => root.$options._base.mixin({ mounted: [showContent, adaptEditor] }));
})();
