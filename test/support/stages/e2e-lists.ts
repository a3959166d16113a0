/**
 * The fixed lists of end-to-end test files, by name. Every file is in exactly one list. Selecting files by the code
 * that changed would not work, because they all run the same bundle.
 */

/**
 * The files that run for every change, with the area that each stands for. They start in this order, the slowest first,
 * so that no worker runs alone at the end.
 */
export const CORE_E2E_FILES = {
  'failover, in the web client': ['follow'],
  standby: ['standby'],
  erasure: ['erase'],
  membership: ['members'],
  privacy: ['private-routes', 'isolation'],
  compatibility: ['replay', 'replay-tools', 'upgrade-features'],
  backup: ['backup-drill'],
  drain: ['drain-signals'],
  results: ['workflow-semantics'],
  placement: ['local-only'],
  tools: ['tool-shed'],
  uploads: ['uploads'],
  sharing: ['sharing'],
};

/** The other files that test a single node, or a program without a network. */
export const NODE_E2E_FILES = [
  'api-shapes',
  'bad-input',
  'campus-network',
  'client-pages',
  'client-results',
  'client',
  'completion',
  'compute',
  'data-in',
  'every-route',
  'input-limits',
  'interactive',
  'large-uploads',
  'links',
  'phage',
  'post-link',
  'privacy-twins',
  'process',
  'proxies',
  'shared-runs',
  'tool-requests',
  'upgrade-privacy',
  'users-text',
  'visualize',
  'volunteers',
  'volunteer-proxy',
  'workflow-editor',
  'workflow-install',
  'workflow-run',
  'workflows',
];

/** The other files that test a network. */
export const NETWORK_E2E_FILES = [
  'account-migration',
  'administer',
  'admission',
  'bad-machine',
  'bundles',
  'coordinator-lost',
  'dashboard',
  'entrances',
  'fallback-routing',
  'follow-proxied',
  'https',
  'institution',
  'lent-job',
  'namespaces',
  'nearest',
  'node-page',
  'passwordless-sign-in',
  'provenance',
  'recent-changes',
  'relays',
  'reload-and-logs',
  'second-client',
  'tool-credentials',
  'tutorial',
  'upgrade-derived',
  'upgrade-large-account',
  'upgrade-rights',
  'upgrade',
  'url-secrets-moves',
  'url-secrets',
  'usage',
  'volunteer-rights',
];
