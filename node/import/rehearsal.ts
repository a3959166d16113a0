/**
 * Keeps a node with the option `rehearsal` from changing anything outside its own folders. Such a node has the old
 * server's users and tools, so it would otherwise write to the same people, folders and clusters.
 */
import type { ToolContainerConfig } from '../toolbox/requirements/requirements.js';
import { importRunErrors } from './errors.js';

/** What each option would allow. */
const REHEARSAL_RISKS = {
  'mail.server': 'send mail to the real users',
  'jobs.conf': "use the real cluster and its jobs' folders",
  'jobs.tpv': "use the real cluster and its jobs' folders",
  'jobs.writable': 'let jobs write outside their folders',
  'storage.sharedFolder': "write to the cluster's storage",
  'uploads.fileSourcesConf': 'export to the real file sources',
  'uploads.fileSourceTemplates': "export to users' own servers",
  'uploads.userFolder': "write to the users' real folders",
  'tools.conda': 'change a shared conda installation',
  'tools.dataManagerFolder': 'change shared reference data',
  'tools.dataTables': "edit another server's data tables",
  'tools.container': 'give containers a network or further arguments',
  'interactive.enabled': 'run containers that have a network',
};

/** PostgreSQL commonly trusts the system user behind these sockets, which a job reaches without a network. */
export const SOCKETS_HIDDEN_IN_REHEARSAL = ['/run/postgresql', '/var/run/postgresql'];

/** Returns what a rehearsal could do with this value, or undefined if it is harmless. */
export function findRehearsalRisk(option: string, value: unknown): string | undefined {
  if (!value || (Array.isArray(value) && value.length === 0)) return undefined;
  if (option === 'tools.container') {
    const container = value as ToolContainerConfig;
    if (!container.network && !container.networkFor?.length && !container.arguments?.length) return undefined;
  }
  return REHEARSAL_RISKS[option as RiskyOption];
}

/** @throws `import/rehearsal-option` */
function assertHarmlessRehearsal(options: { rehearsal: boolean }): void {
  if (!options.rehearsal) return;
  for (const [option, value] of Object.entries<unknown>(options)) {
    const isUnisolated = option === 'jobs.isolation' && value === 'off';
    const risk = isUnisolated ? "let jobs change the old server's files" : findRehearsalRisk(option, value);
    if (risk !== undefined) throw importRunErrors('rehearsal-option', { option, risk });
  }
}

type RiskyOption = keyof typeof REHEARSAL_RISKS;

interface ReloadedOptions {
  prepare(names: RiskyOption[], check: (next: { rehearsal: boolean }) => Promise<() => void>): unknown;
}

/** Checks the options of a starting node, and those of every later reload. */
export function guardRehearsal(live: ReloadedOptions, options: { rehearsal: boolean }): void {
  if (!options.rehearsal) return;
  assertHarmlessRehearsal(options);
  live.prepare(Object.keys(REHEARSAL_RISKS) as RiskyOption[], async (next) => {
    assertHarmlessRehearsal(next);
    return () => {};
  });
}
