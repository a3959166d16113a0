/**
 * The fixed lists of end-to-end test files, by name. Every file is in exactly one list. Selecting files by the code
 * that changed would not work, because they all run the same bundle.
 */

/** The files that run for every change, with the area that each stands for. */
export const CORE_E2E_FILES = {
  compatibility: ['replay', 'replay-tools', 'upgrade-features'],
  privacy: ['private-routes', 'isolation'],
  results: ['workflow-semantics', 'workflow-run'],
  uploads: ['uploads'],
  tools: ['tool-shed'],
  membership: ['members'],
  drain: ['drain-signals'],
  'failover, in the web client': ['follow'],
  sharing: ['sharing'],
  placement: ['local-only'],
  erasure: ['erase'],
  standby: ['standby'],
  backup: ['backup-drill'],
};

/** The other files that test a single node, or a program without a network. */
export const NODE_E2E_FILES = [
  'api-shapes',
  'bad-input',
  'campus-network',
  'client-pages',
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
  'process',
  'proxies',
  'tool-requests',
  'users-text',
  'visualize',
  'workflow-editor',
  'workflow-install',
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
  'https',
  'institution',
  'namespaces',
  'nearest',
  'node-page',
  'passwordless-sign-in',
  'provenance',
  'recent-changes',
  'reload-and-logs',
  'second-client',
  'tool-credentials',
  'tutorial',
  'upgrade-large-account',
  'upgrade-rights',
  'upgrade',
  'usage',
];
