// Turns one page into HTML with GitHub's anchors, and into the passages that the search finds.
import { posix } from 'node:path';
import GithubSlugger from 'github-slugger';
import MarkdownIt from 'markdown-it';
import { getManualUrl } from './sources.mjs';

const markdown = new MarkdownIt({ html: true });
const { rules } = markdown.renderer;
export const { escapeHtml } = markdown.utils;

// What can scroll sideways must be reachable by keyboard.
rules.table_open = () => '<div class="table" tabindex="0"><table>\n';
rules.table_close = () => '</table></div>\n';
rules.fence = (tokens, at) => renderPreformatted(tokens[at].content);
rules.code_block = rules.fence;
rules.heading_close = (tokens, at) => {
  const { tag } = tokens[at];
  const id = tokens[at - 2].attrGet('id');
  const anchor = tag === 'h1' ? '' : `<a class="anchor" href="#${id}" aria-hidden="true" tabindex="-1"></a>`;
  return `${anchor}</${tag}>\n`;
};
const renderImage = rules.image;
rules.image = (tokens, at, ...rest) => {
  const image = renderImage(tokens, at, ...rest);
  // On a phone, a diagram is legible only at its own address.
  return tokens[at].level > 0 ? image : `<a href="${escapeHtml(tokens[at].attrGet('src'))}">${image}</a>`;
};

function renderPreformatted(text) {
  return `<pre tabindex="0"><code>${escapeHtml(text)}</code></pre>\n`;
}

/**
 * Renders the page `source`. `shipped` has the paths of all files in the manual. The result's `passages` divide the
 * page's text at its headings, and each lists its links to other files of the manual.
 */
export function renderMarkdownPage(source, text, shipped) {
  if (!source.endsWith('.md')) {
    const passages = [{ level: 1, id: '', title: source, text, links: [] }];
    return { source, title: source, html: `<h1>${source}</h1>\n${renderPreformatted(text)}`, passages };
  }
  const tokens = markdown.parse(text, {});
  for (const token of tokens) if (token.type === 'inline') rewriteLinks(token, source, shipped);
  addAnchors(tokens, source);
  demoteEmptyHeaders(tokens);
  const passages = listPassages(tokens);
  const html = markdown.renderer.render(tokens, markdown.options, {});
  return { source, title: passages[0].title, html, passages };
}

function getPlainText(tokens) {
  const getPart = ({ type, content }) => (type.endsWith('break') ? ' ' : type === 'html_inline' ? '' : content);
  return tokens.map(getPart).join('');
}

/** Points relative links to the manual's addresses. A link to a file that packages lack becomes that file's name. */
function rewriteLinks(inline, source, shipped) {
  const { children } = inline;
  inline.meta = { links: [] };
  for (const [at, token] of children.entries()) {
    const attribute = { link_open: 'href', image: 'src' }[token.type];
    const address = attribute && token.attrGet(attribute);
    if (!address || /^([a-z]+:|[#/])/.test(address)) continue;
    const [path, anchor] = address.split('#');
    const wanted = posix.join(posix.dirname(source), path);
    const target = [wanted, posix.join(wanted, 'README.md')].find((one) => shipped.has(one));
    const url = target && getManualUrl(target) + (anchor ? `#${anchor}` : '');
    if (url) token.attrSet(attribute, url);
    if (token.type === 'image') continue;
    const end = children.findIndex((other, index) => index > at && other.type === 'link_close');
    const label = children.slice(at + 1, end);
    if (url) inline.meta.links.push({ source: target, url, label: getPlainText(label) });
    else showAsCode(token, label, children[end], wanted);
  }
}

function showAsCode(open, label, close, path) {
  const text = getPlainText(label);
  const title = escapeHtml([path, open.attrGet('title')].filter(Boolean).join(': '));
  const isFileName = path.includes(text) && !text.includes(' ');
  if (isFileName) for (const token of label) if (token.type === 'code_inline') token.type = 'text';
  const [before, after] = isFileName
    ? [`<code title="${title}">`, '</code>']
    : ['', ` (<code title="${title}">${escapeHtml(path)}</code>)`];
  Object.assign(open, { type: 'html_inline', content: before });
  Object.assign(close, { type: 'html_inline', content: after });
}

/** Gives an id to each heading, and to each row of the reference that defines a name, such as an option or an error. */
function addAnchors(tokens, source) {
  const slugger = new GithubSlugger();
  for (const [at, token] of tokens.entries()) {
    if (token.type === 'heading_open') token.attrSet('id', slugger.slug(getPlainText(tokens[at + 1].children)));
  }
  // Flags belong to the command above them. Rows come second, so that none takes the id of a heading.
  if (!source.startsWith('docs/reference/') || source.endsWith('/cli.md')) return;
  for (const [at, token] of tokens.entries()) {
    if (token.type !== 'tr_open' || tokens[at + 1].type !== 'td_open') continue;
    const [name, ...more] = tokens[at + 2].children;
    if (name?.type !== 'code_inline' || more.length > 0) continue;
    token.attrSet('id', slugger.slug(`row ${name.content.replace(/\W+/g, ' ').trim()}`));
  }
}

/** A screen reader would announce an empty header with each cell below it. */
function demoteEmptyHeaders(tokens) {
  for (const [at, token] of tokens.entries()) {
    if (token.type !== 'th_open' || tokens[at + 1].content !== '') continue;
    token.tag = 'td';
    tokens[at + 2].tag = 'td';
  }
}

/** Returns a passage for each heading, and one without a level for each row that has an id. */
function listPassages(tokens) {
  const passages = [];
  let section;
  let row;
  const begin = (token, title, level) => {
    passages.push({ level, id: token.attrGet('id'), title: getPlainText(title.children), text: '', links: [] });
    return passages.at(-1);
  };
  let titleToken;
  for (const [at, token] of tokens.entries()) {
    const current = row ?? section;
    if (token.type === 'heading_open') {
      titleToken = tokens[at + 1];
      section = begin(token, titleToken, Number(token.tag.slice(1)));
    } else if (token.type === 'tr_open' && token.attrGet('id')) {
      titleToken = tokens[at + 2];
      row = begin(token, titleToken);
    } else if (token.type === 'tr_close') {
      row = undefined;
    } else if (token.type === 'inline' && token !== titleToken && current) {
      const text = getPlainText(token.children);
      const isCell = /^t[dh]_open$/.test(tokens[at - 1].type) && tokens[at - 2].type !== 'tr_open';
      if (text !== '') current.text += `${isCell && current.text ? ' ·' : ''} ${text}`;
      current.links.push(...token.meta.links);
    } else if (['fence', 'code_block'].includes(token.type) && current) {
      current.text += ` ${token.content}`;
    }
  }
  return passages;
}
