/** The node's own scripts in the web client's page. docs/develop/web-client.md says why each is needed. */

export const OWN_FILES_PATH = '/static/galaxy-node';

/** What decides which scripts and style rules a page has. */
export interface PageFacts {
  /** Whether the page is for a visitor without an account, who may only read. */
  isReadOnly?: boolean | undefined;
  /** Whether the user may add tools of her own. */
  hasCustomTools: boolean;
  /** Whether the user's unused histories expire. */
  hasExpiry?: boolean | undefined;
  /** Settings for the scripts of a network's member. Undefined on a standalone node. */
  network?: { url: string; account: string | null; signInSites?: unknown; institution?: unknown } | undefined;
}

const always = () => true;

/** Each script's file in `static/`, with its condition. They run in this order. */
const PAGE_SCRIPTS: Record<string, (page: PageFacts) => unknown> = {
  // First, because the page stops unless the next script has run.
  'chart-guard.js': always,
  'client-hook.js': always,
  // Ahead of the scripts that watch requests, so that they see only the outcome of a repeated one.
  'page-requests.js': (page) => page.network,
  'page-work.js': (page) => page.network,
  'events.js': always,
  'banner.js': (page) => page.network,
  'follow.js': (page) => page.network,
  'sanitize.js': always,
  'html-pages.js': always,
  'run-graph.js': always,
  'run-metrics.js': always,
  'run-samples.js': always,
  'kept-outputs.js': always,
  'visitor.js': (page) => page.isReadOnly,
  'charts.js': always,
  'uploads.js': always,
  'imports.js': always,
  'progress.js': always,
  'upload-recovery.js': (page) => page.network,
  'signed-in.js': always,
  'landing.js': always,
  'api-keys.js': always,
  'lists.js': always,
  'storage.js': always,
  'shared-runs.js': always,
  'sharing.js': always,
  'absent-pages.js': always,
  'manual-links.js': always,
  'sign-in-sites.js': (page) => page.network?.signInSites,
  // The next script removes the fragment that this one reads, and looks up the address that it fills in.
  'sign-up-address.js': always,
  'institutions.js': (page) => page.network?.institution,
  'expiry.js': (page) => page.hasExpiry,
};

export const PAGE_SCRIPT_NAMES = Object.keys(PAGE_SCRIPTS);

export function selectPageScripts(page: PageFacts): string[] {
  return PAGE_SCRIPT_NAMES.filter((name) => PAGE_SCRIPTS[name]?.(page));
}
