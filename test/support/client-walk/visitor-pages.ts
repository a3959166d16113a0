/** What a visitor without an account sees. published-items.ts creates the items. */
import { PLOT_IMAGE } from './published-items.js';
import type { PageContent, PageExpectation, PageTable } from './walker.js';

/** A reader arrives by a link, so the node decides whether the page opens. */
const byLink = (...shows: PageContent[]): PageExpectation => ({ shows, isLoaded: true });

export const PUBLISHED_HISTORY = byLink('Phage history', '1: genes.csv', '2: plot.png');
const MARKDOWN_PAGE = byLink('Phage notes', 'The genome has two genes of interest.', 'lysozyme 477', PLOT_IMAGE);
export const HTML_PAGE = byLink('Methods Plaques were counted by hand.');
const WORKFLOW = byLink('Phage workflow', 'Joins the tables of genes', '1: table of genes', '2: Concatenate datasets');
const VISUALIZATION = byLink(/lysozyme ?477/);

/** Opens the plot of a published history with the eye. */
const PUBLISHED_PLOT: PageExpectation = {
  ...byLink(PLOT_IMAGE),
  act: (page) => page.locator('#center .content-item[data-hid="2"] .display-btn').click(),
};

export const PUBLISHED_PAGES: PageTable = {
  '/published/history?id={history}': PUBLISHED_HISTORY,
  '/published/page?id={page}': MARKDOWN_PAGE,
  '/published/page?id={htmlPage}': HTML_PAGE,
  '/published/workflow?id={workflow}': WORKFLOW,
  '/published/visualization?id={visualization}': VISUALIZATION,
};

/** The links that the sharing pages offer. The node redirects them, so they are not routes of the client. */
export const PUBLISHED_LINKS: PageTable = {
  '/u/ada/h/phage-history': PUBLISHED_PLOT,
  '/u/ada/p/phage-notes': MARKDOWN_PAGE,
  '/u/ada/p/phage-methods': HTML_PAGE,
  '/u/ada/w/phage-workflow': WORKFLOW,
  '/u/ada/v/phage-table': VISUALIZATION,
};

export const PUBLISHED_LISTS: PageTable = {
  '/histories/list_published': [/Phage history ada/],
  '/pages/list_published': ['Phage notes', 'Phage methods'],
  '/visualizations/list_published': [/Phage table - ada/],
  '/workflows/list_published': [/Phage workflow ada/, 'Joins the tables of genes'],
};

export const SIGN_IN_PAGES: PageTable = {
  '/login/start': byLink('Public Name or Email Address', 'Forgot password?'),
  '/register/start': ['Create a Galaxy account', 'Confirm password'],
};
