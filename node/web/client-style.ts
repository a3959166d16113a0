/** The style rules that the node adds to the web client's page. */
import { SUSPECT_TAG } from '../data/provenance/suspect-tag.js';
import type { PageFacts } from './page-scripts.js';

/**
 * Admin pages for features that the node lacks. They are hidden with CSS, because the client has no option for that.
 */
const ABSENT_ADMIN_PAGES = ['data_manager', 'forms', 'reset_metadata', 'sanitize_allow'];
/**
 * CSS selectors of web client elements, besides admin page links, that are hidden because they lead to empty or missing
 * pages.
 */
const ABSENT_PARTS = [
  // The job link of a history export. There is no job, because the archive is built during the download.
  'i:has(>.show-job-link)',
  // The editors of tools and of workflows' reports ignore `llm_api_configured`.
  '[data-title="Generate via AI"]',
  '[data-title^="Generate AI"]',
  // So does the list of further activities, whose entries differ only in their icons.
  '.activity-settings-item:has([data-icon=comments])',
  // The node lacks EDAM's names of terms.
  '.g-button[href$="/tools/list/ontologies"]',
];
/** The client offers Custom Tools to everybody whose request for them does not fail. */
const CUSTOM_TOOLS = [
  'li:has(>#activity-user-defined-tools)',
  '.activity-settings-item:has([data-icon=wrench]):has([data-title$="Activity Bar"])',
];
/** CSS that stops the history panel from following a row that new items push beyond those that lists.js renders. */
const NO_SCROLL_ANCHOR = '.listing-layout{overflow-anchor:none}';
/** The client derives a tag's colour from its text, and would show this warning in green. */
const SUSPECT_TAG_STYLE = `.tag[data-option="${SUSPECT_TAG}"]{--color-primary:#ff9d80!important;--color-darker:#a32000!important;--color-dimmed:#f58a6a!important}`;
/** CSS for pages in HTML, whose own styles the node removes. */
const HTML_PAGE_STYLE =
  '.html-page :is(td,th){border:1px solid #dee2e6;padding:.3rem}.html-page img{max-width:100%}' +
  `.page-editor-view:has(.html-page-note) :is(.html-page-note+*,[data-description="page permissions button"],.unified-panel-body>.d-flex>:not(textarea)){display:none!important}`;
/** CSS that hides the tools, the current history and the storage meter from a visitor, who has none of them. */
const READ_ONLY_STYLE =
  '#columns>:not(#center):has(.activity-bar),#center:has(#galaxy_main)~*,.quota-meter{display:none!important}';
const ABSENT_ADMIN_LINKS = ABSENT_ADMIN_PAGES.map((page) => `:is(.toolTitle,li):has(a[href$="/admin/${page}"])`);

export function buildClientStyle({ isReadOnly, hasCustomTools }: PageFacts): string {
  const absent = [...ABSENT_PARTS, ...ABSENT_ADMIN_LINKS, ...(hasCustomTools ? [] : CUSTOM_TOOLS)];
  const hidden = absent.map((part) => `${part}{display:none!important}`).join('');
  return `${hidden}${NO_SCROLL_ANCHOR}${SUSPECT_TAG_STYLE}${HTML_PAGE_STYLE}${isReadOnly ? READ_ONLY_STYLE : ''}`;
}
