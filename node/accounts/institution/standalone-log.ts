/**
 * Copies what a node wrote while it was standalone into the log of the institution that it has joined. The entries have
 * to be written again, because the id of a log and the credential of its writer are part of each segment's hash chain.
 */

import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { deleteAccountRecordsAndIndexes } from '../../../protocol/erasure/log-rows.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { parseSegmentKey } from '../../../protocol/log/namespaces.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import type { InstitutionLogLeaseSource } from './institution-lease.js';
import { isRoleGroupQuotaEntry } from './rights-entries.js';

const KEY = 'standalone-log';
const ENTRIES_PER_BATCH = 200;

/**
 * Progress of migrating the standalone log to the institution's log: the number of entries copied so far, then
 * `copied`, then `retired`. Each value is committed with the work that it records.
 */
type Progress = number | 'copied' | 'retired';

export interface InstitutionLogMigrationDeps {
  self: string;
  store: KeyValueStore;
  log: AccountLog;
  lease: InstitutionLogLeaseSource;
}

/** Copies the standalone log into the institution's log after joining, then retires it. Resumes after a crash. */
export async function migrateStandaloneInstitutionLog(deps: InstitutionLogMigrationDeps): Promise<void> {
  const { store, log, lease } = deps;
  if (lease.id === lease.standaloneId) return;
  const progress = parseStoredJson<Progress>(await store.get(NODE_DATABASE_NAMESPACES.institution, KEY)) ?? 0;
  const isUsed = typeof progress === 'number' ? (await copy(deps, progress)) > 0 : progress === 'copied';
  lease.isStandaloneRetired = true;
  await log.unload?.(lease.standaloneId);
  if (!isUsed) return;
  // Delete only derived rows. The journal still has a position for each entry.
  await deleteAccountRecordsAndIndexes(store, lease.standaloneId);
  await store.commit([progressOp('retired')]);
}

async function copy({ self, log, lease }: InstitutionLogMigrationDeps, copied: number): Promise<number> {
  // Appends that began before the node joined must be on disk before they can be read.
  await log.seal(lease.standaloneId);
  const drafts: DraftLogEntry[] = [];
  const write = (progress: Progress) =>
    log.append(lease.id, () => ({ drafts: drafts.splice(0), also: [progressOp(progress)] }));
  let count = 0;
  for await (const { type, payload } of entriesInOrder(log, lease.standaloneId)) {
    if (++count <= copied) continue;
    // Under its own id, a general clean-up rule would replace the institution's. A user's rule must keep its id, or
    // the general one would reach a user who was exempt from it.
    if (type === 'cleanup_rule.set' && payload.user === undefined)
      drafts.push({ type, payload: { ...payload, id: deriveEntityId(String(payload.id), self) } });
    else drafts.push({ type, payload: isRoleGroupQuotaEntry(type) ? { ...payload, importedFrom: self } : payload });
    if (drafts.length === ENTRIES_PER_BATCH) await write(count);
  }
  if (count > 0) await write('copied');
  return count;
}

/** Yields a standalone log's entries in order. Its segments are sequential, so their first entries give the order. */
async function* entriesInOrder(log: AccountLog, id: string): AsyncIterable<DraftLogEntry> {
  const segments = [];
  for (const [name, { seq: last }] of Object.entries(await log.vector(id))) {
    const key = parseSegmentKey(name);
    if (key) segments.push({ key, last, time: (await log.entry(key, 1))?.time ?? '' });
  }
  for (const { key, last } of segments.sort((a, b) => (a.time < b.time ? -1 : 1))) {
    for (let seq = 1; seq <= last; seq++) {
      const entry = await log.entry(key, seq);
      if (entry === undefined) throw new Error(`entry ${seq} of this node's standalone log is missing`);
      yield entry;
    }
  }
}

function progressOp(progress: Progress) {
  return { ns: NODE_DATABASE_NAMESPACES.institution, key: KEY, value: JSON.stringify(progress) };
}
