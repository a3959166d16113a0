/**
 * What this node remembers about its imports. Every node loads this file, so it imports nothing of the run.
 * - `import.servers`: server → JSON of an `ImportedServerState`.
 * - `import.units`: `ACCOUNT/SERVER/UNIT` → the unit's digest, findings and records, and `ACCOUNT/SERVER` → the
 *   account's checkpoint (units.ts).
 * - `import.held`: `SERVER/ACCOUNT` → the serial of the placement rule with which the import made it local-only.
 */

import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { formatUtcDateTime } from '../../protocol/runtime/text/amounts.js';

export const IMPORT_NAMESPACES = { servers: 'import.servers', units: 'import.units', held: 'import.held' } as const;
/** The folder in the data folder that has a subfolder with the reports of each server. */
export const IMPORT_REPORTS_FOLDER = 'imports';
/** Holds the copy of an SQLite database during a run. Backups leave it out. */
export const IMPORT_SCRATCH_FOLDER = 'cache/import';

export interface ImportedServerState {
  server: string;
  /** The `galaxy.yml` of the latest run. */
  file: string;
  hosts: string[];
  /** Absent up to 0.4.0. */
  prefixes?: string[];
  /** A digest of an id that the server shows, which changes with its `id_secret`. */
  idCheck: string;
  /** If the import was started again with another `id_secret`: the id that the server had at first. */
  firstServer?: string;
  /** The id of the account for the libraries, which cannot be derived without the old server. */
  libraryAccount: string;
  /** How new the database was when the latest run began. See `measureDatabaseAge`. */
  newest?: Record<string, number>;
  /** The number of runs that were begun. */
  runs: number;
  /** `finishing` lasts while the accounts are made writable. From then on, no rows are imported. */
  stage: 'importing' | 'finishing' | 'finished';
  /** Whether accounts are local-only until `import release`. */
  isHeld: boolean;
  /** Set for a rehearsal. In a network, its ids and names would take the place of the real import's. */
  isRehearsal?: true;
  /** Absent until a run has ended. */
  lastRun?: { run: number; endedAt: number; isMatched: boolean; report: string };
}

export async function listImportStates(store: Pick<KeyValueStore, 'iterate'>): Promise<ImportedServerState[]> {
  const states: ImportedServerState[] = [];
  for await (const [, value] of store.iterate(IMPORT_NAMESPACES.servers))
    states.push(parseStoredJson<ImportedServerState>(value) as ImportedServerState);
  return states;
}

export function saveImportState(store: Pick<KeyValueStore, 'commit'>, state: ImportedServerState): Promise<void> {
  return store.commit([{ ns: IMPORT_NAMESPACES.servers, key: state.server, value: JSON.stringify(state) }]);
}

/** Says what is left to do about an import. Returns undefined if nothing is. */
export function describeOpenImport(state: ImportedServerState): { what: string; remedy: string } | undefined {
  const { file, stage, isHeld } = state;
  if (stage !== 'finished' && state.isRehearsal)
    return { what: `The rehearsal's import of ${file} is unfinished.`, remedy: 'Run it again with --rehearsal.' };
  if (stage !== 'finished') {
    return {
      what: `The import of ${file} is unfinished, so its accounts are read-only.`,
      remedy: `Stop the old server, and run \`galaxy-node import galaxy ${file} --finish\`. If it is gone for good, run \`galaxy-node import finish\`.`,
    };
  }
  const what = `The accounts imported from ${file} are local-only, so no other institution has a copy.`;
  return isHeld ? { what, remedy: 'Run `galaxy-node import release`.' } : undefined;
}

export function formatImportState(state: ImportedServerState): string[] {
  const {
    what = `The import of ${state.file} is finished${state.isRehearsal ? ', as a rehearsal' : ''}.`,
    remedy = '',
  } = describeOpenImport(state) ?? {};
  const { lastRun, runs } = state;
  const lines = [`${what} ${remedy}`.trim()];
  if (lastRun) {
    const outcome = lastRun.isMatched ? 'matched' : 'did not match';
    lines.push(
      `  Run ${lastRun.run} ended at ${formatUtcDateTime(lastRun.endedAt)}, and ${outcome} the old database.`,
      `  Report: ${lastRun.report}`,
    );
  }
  if (lastRun?.run !== runs)
    lines.push(`  Run ${runs} has not ended. If it was interrupted, the next run continues it.`);
  return lines;
}
