// Derives the manual's navigation from the sections of its front page, and each page's rank in the search from that.
import { posix } from 'node:path';
import { isPage } from './sources.mjs';

/** The first sections of the front page are the short manual. */
const SHORT_SECTIONS = 4;
/** These pages mention nearly every subject, but do not say what to do. */
const BACKGROUND_PAGES = /^(docs\/(design\/(decisions|protocol)|develop)\/|CHANGELOG|NOTICE|LICENSE)/;

/** Returns a section for each `##` heading that has links to pages. */
export function buildNavigation(front) {
  const sections = [];
  for (const { level, title, links } of front.passages) {
    if (level === 2) sections.push({ title, isShort: sections.length < SHORT_SECTIONS, links: [] });
    const listed = sections.at(-1)?.links ?? [];
    for (const link of links) {
      if (!isPage(link.source) || listed.some(({ url }) => url === link.url)) continue;
      listed.push({ ...link, label: link.label.charAt(0).toUpperCase() + link.label.slice(1) });
    }
  }
  return sections.filter(({ links }) => links.length > 0);
}

/** Returns the first link to a page. A decision, for example, has none, and is represented by its folder's index. */
export function findNavigationLink(sections, source) {
  const links = sections.flatMap((section) => section.links);
  const find = (wanted) => links.find((link) => link.source === wanted);
  return find(source) ?? (source.includes('/') ? find(posix.join(posix.dirname(source), 'README.md')) : undefined);
}

/** Returns one of the keys of `TIER_WEIGHTS` in browser/search.js. */
export function getSearchTier(sections, source) {
  const isShort = sections.some(({ isShort, links }) => isShort && links.some((link) => link.source === source));
  if (isShort) return 'short';
  return BACKGROUND_PAGES.test(source) ? 'background' : 'other';
}
