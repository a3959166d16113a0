// The frame around each page of the manual. Its ids have capitals, which the id of a heading never has.
import { escapeHtml } from './markdown.mjs';
import { findNavigationLink } from './navigation.mjs';
import { MANUAL_URL } from './sources.mjs';

const OUTLINE_HEADINGS_MIN = 3;

/** `site` has the product's `version`, the navigation's `sections` and the addresses of the `assets`. */
export function renderManualPage(page, site) {
  const { assets, sections, version } = site;
  return `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<title>${escapeHtml(page.title)} · Distributed Galaxy</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<link rel="icon" href="${assets.icon}" type="image/svg+xml">
<link rel="stylesheet" href="${assets.style}">
<script src="${assets.script}" type="module"></script>
</head>
<body>
<header>
<a class="skip" href="#manualMain">Skip to the content</a>
<a class="brand" href="${MANUAL_URL}"><img src="${assets.icon}" alt="" width="28" height="28"><span><b>Manual</b> <span class="product">Distributed Galaxy ${version}</span></span></a>
<form id="manualSearch" role="search" data-entries="${assets.entries}" hidden>
<input type="search" name="q" aria-label="Search the manual" placeholder="Search tasks, options and errors" autocomplete="off" autocapitalize="off" spellcheck="false" maxlength="300">
</form>
<a class="to-contents" href="#manualContents">Contents</a>
<a class="leave" href="/">Leave the manual</a>
</header>
<div class="columns">
<main id="manualMain" tabindex="-1">
<div id="manualResults" hidden><h1>Search</h1><p role="status"></p><ol></ol></div>
<div id="manualPage">
<article>
${page.html}</article>
${renderOutline(page)}</div>
</main>
<nav id="manualContents" aria-label="Contents">
${renderContents(sections, page.source)}
</nav>
</div>
</body>
</html>
`;
}

function renderContents(sections, source) {
  const current = findNavigationLink(sections, source);
  const renderLink = (link) => {
    const mark = link === current ? ` aria-current="${link.source === source ? 'page' : 'true'}"` : '';
    return `<li><a href="${link.url}"${mark}>${escapeHtml(link.label)}</a></li>`;
  };
  const renderSection = ({ title, isShort, links }) => {
    const open = isShort || links.includes(current) ? ' open' : '';
    return `<details${open}><summary>${escapeHtml(title)}</summary><ul>${links.map(renderLink).join('')}</ul></details>`;
  };
  return sections.map(renderSection).join('\n');
}

function renderOutline({ passages }) {
  const headings = passages.filter(({ level }) => level === 2);
  if (headings.length < OUTLINE_HEADINGS_MIN) return '';
  const items = headings.map(({ id, title }) => `<li><a href="#${id}">${escapeHtml(title)}</a></li>`);
  return `<nav class="outline" aria-label="On this page"><p>On this page</p><ul>${items.join('')}</ul></nav>\n`;
}
