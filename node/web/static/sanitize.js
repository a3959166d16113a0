/*
 * Galaxy's client and the visualisations insert users' text as HTML in many places. This script loads before them and wraps
 * the DOM functions that they use for it, so that every field is sanitised, whichever node stored it and when.
 *
 * HTML is parsed once, in a document that loads and runs nothing, and the cleaned nodes are moved into the page. They are
 * never serialised and parsed again, because a second parse can give a different tree. See docs/design/decisions/059-users-text.md.
 */
(() => {
  /** These elements run code, act on the whole page, hide content from the cleaner, or change attributes after it. */
  const REMOVED_ELEMENTS = [
    'script, object, embed, frame, frameset, fencedframe',
    'base, link, meta, style',
    'template, noscript',
    'set, animate[attributeName$="href" i]',
  ].join();
  const SCRIPT_ATTRIBUTE = /^(on[a-z]{3,}|srcdoc)$/i;
  const URL_ATTRIBUTE = /^(\w+:)?(href|src|action|formaction|data)$/i;
  /** These attributes attach a button to a form of the page, or redirect that form. */
  const FORM_ATTRIBUTE = /^form(action|method|target|enctype)?$/;
  /** The no-op URL that the Galaxy client uses for links that act as buttons. It is allowed. */
  const PLACEHOLDER_URL = /^javascript:void\(0\);?$/;
  /** The one form that the client builds from text. Any other could send a request with the viewer's session. */
  const DOWNLOAD_ACTION = /^\/api\/libraries\/datasets\/download\/\w+$/;
  const PARENT_SEGMENT = /[/\\](\.|%2e){2}[/\\]/i;

  const inertDocument = document.implementation.createHTMLDocument('');
  const parseInto = Object.getOwnPropertyDescriptor(Element.prototype, 'innerHTML').set;
  // A form's inputs can shadow its methods by their names, so the methods are taken from the prototype.
  const { getAttribute, getAttributeNames, querySelectorAll, remove, removeAttribute } = Element.prototype;
  const protectedRealms = new WeakSet();

  function isScriptUrl(value) {
    // Browsers ignore control characters and white space at several places of a URL.
    const url = String(value).replace(/[\p{Cc} ]/gu, '');
    return /^javascript:/i.test(url) && !PLACEHOLDER_URL.test(url);
  }

  function runsScript(name, value) {
    return SCRIPT_ATTRIBUTE.test(name) || (URL_ATTRIBUTE.test(name) && isScriptUrl(value));
  }

  function clean(root, context) {
    const all = (selector) => querySelectorAll.call(root, selector);
    for (const element of all(REMOVED_ELEMENTS)) element.remove();
    for (const form of all('form')) {
      if (!DOWNLOAD_ACTION.test(getAttribute.call(form, 'action'))) remove.call(form);
    }
    // The client's window manager builds its frames from text. jQuery needs an empty frame to measure styles.
    if (!context.classList.contains('wb-body')) for (const frame of all('iframe')) frame.removeAttribute('src');
    // Remove the `name` attribute, because on these elements it would shadow a property of `document`.
    for (const element of all('img, iframe, form')) removeAttribute.call(element, 'name');
    for (const element of all('*')) {
      for (const name of getAttributeNames.call(element)) {
        const isUnsafe = FORM_ATTRIBUTE.test(name) || runsScript(name, getAttribute.call(element, name));
        if (isUnsafe) removeAttribute.call(element, name);
      }
    }
  }

  /** Parses `html` as the content of `parent`, which matters for table rows, SVG and style sheets. */
  function sanitized(html, parent) {
    const isElement = parent?.nodeType === Node.ELEMENT_NODE && parent.localName !== 'form';
    const context = isElement ? parent : inertDocument.body;
    const parsed = inertDocument.createElementNS(context.namespaceURI, context.localName);
    parseInto.call(parsed, html);
    const root = moveChildren(contentOf(parsed), inertDocument.createElement('div'));
    clean(root, context);
    return moveChildren(root, inertDocument.createDocumentFragment());
  }

  function contentOf(node) {
    return node.localName === 'template' ? (node.content ?? node) : node;
  }

  function moveChildren(from, to) {
    while (from.firstChild) to.appendChild(from.firstChild);
    return to;
  }

  function protectHtml({ Element, Range, ShadowRoot }) {
    for (const { prototype } of [Element, ShadowRoot]) {
      const { set } = Object.getOwnPropertyDescriptor(prototype, 'innerHTML');
      Object.defineProperty(prototype, 'innerHTML', {
        set(value) {
          const html = value === null ? '' : String(value);
          if (html.includes('<')) contentOf(this).replaceChildren(sanitized(html, this));
          else set.call(this, html);
        },
      });
    }
    Object.defineProperty(Element.prototype, 'outerHTML', {
      set(html) {
        this.replaceWith(sanitized(html, this.parentNode));
      },
    });
    Element.prototype.insertAdjacentHTML = function (position, html) {
      const [insert, parent] = {
        beforebegin: [this.before, this.parentNode],
        afterbegin: [this.prepend, this],
        beforeend: [this.append, this],
        afterend: [this.after, this.parentNode],
      }[position.toLowerCase()];
      insert.call(this, sanitized(html, parent));
    };
    Range.prototype.createContextualFragment = function (html) {
      return sanitized(html, this.startContainer);
    };
  }

  /**
   * Blocks script URLs set through attributes. Vue binds user-supplied URLs, such as a workflow creator's home page.
   */
  function protectUrls(realm) {
    const { prototype } = realm.Element;
    const { setAttribute, setAttributeNS } = prototype;
    prototype.setAttribute = function (name, value) {
      if (runsScript(name, value)) this.removeAttribute(name);
      else setAttribute.call(this, name, value);
    };
    prototype.setAttributeNS = function (namespace, name, value) {
      if (runsScript(name, value)) this.removeAttribute(name);
      else setAttributeNS.call(this, namespace, name, value);
    };
    Object.defineProperty(realm.HTMLAnchorElement.prototype, 'href', {
      set(url) {
        this.setAttribute('href', url);
      },
    });
    const { open } = realm;
    realm.open = (url, ...rest) => (isScriptUrl(url) ? null : open.call(realm, url, ...rest));
  }

  /**
   * Rejects a request whose path has a `..` segment. The client puts ids and names from a page's cells into paths without
   * encoding them, so an author could make it take a dataset for a plugin's description, which names the script to run.
   */
  function protectRequestPaths({ XMLHttpRequest: { prototype } }) {
    const { open } = prototype;
    prototype.open = function (method, url, ...rest) {
      const [path] = String(url)
        .replace(/[\t\n\r]/g, '')
        .split(/[?#]/);
      if (PARENT_SEGMENT.test(path)) throw new TypeError(`The address ${path} is not valid.`);
      open.call(this, method, url, ...rest);
    };
  }

  /**
   * Extends the sanitiser to blank iframes, which have their own DOM prototypes. The client writes the name that a page's
   * cell gives for a visualisation into one.
   */
  function protectBlankFrames({ HTMLIFrameElement: { prototype } }) {
    const { get } = Object.getOwnPropertyDescriptor(prototype, 'contentDocument');
    Object.defineProperty(prototype, 'contentDocument', {
      get() {
        const content = get.call(this);
        if (content && !this.hasAttribute('src')) protect(content.defaultView);
        return content;
      },
    });
  }

  function protect(realm) {
    if (protectedRealms.has(realm.Element)) return;
    protectedRealms.add(realm.Element);
    protectHtml(realm);
    protectUrls(realm);
    protectRequestPaths(realm);
    protectBlankFrames(realm);
  }

  /**
   * Cancels clicks on `javascript:` placeholder links, which would only violate the CSP. This happens after the link's
   * own listeners, because the client's router ignores a cancelled click.
   */
  function cancelPlaceholderClick({ target }) {
    const link = target.closest?.('a[href^="javascript:"]');
    link?.addEventListener('click', (event) => event.preventDefault(), { once: true });
  }

  protect(window);
  addEventListener('click', cancelPlaceholderClick, true);
})();
