/**
 * Copies an anonymous user's data into the account that the user signs in to, by replaying the log entries with new ids
 * (an id belongs to only one account). The new ids derive from the old ones, so the copy can be repeated after a crash.
 * Unfinished jobs restart, except uploads: only the upload job has the file, so callers wait for it.
 */

import type { AccountLogEntry, DraftLogEntry, JsonObject } from '../../protocol/account/entry.js';
import { getWriteStamp } from '../../protocol/account/entry.js';
import { ACCOUNT_RECORD_KIND_DEFINITIONS, type AccountRecordKind } from '../../protocol/account/kinds.js';
import { type AccountView, isAnonymousAccount } from '../../protocol/account/records.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { LOG_JOINED_TYPE, LOG_PART_TYPE } from '../../protocol/log/long-entries.js';
import { parseSegmentKey } from '../../protocol/log/namespaces.js';
import { deriveEntityId } from '../../protocol/wire/ids.js';
import { isUploadJob } from '../data/datasets/job-state.js';
import { deriveDatasetAccess } from '../data/sharing/derivation.js';
import type { UrlSecrets } from './url-secrets/url-secrets.js';

/** Record kinds that describe the account itself and are not copied. */
const EXCLUDED_KINDS: readonly AccountRecordKind[] = [
  'account',
  'key',
  'session',
  'identity',
  'impersonation',
  'upload',
  'jobNotice',
  'toolCredential',
  'fileSource',
  'institutionKey',
  'secret',
];
const COPIED_KINDS = (Object.keys(ACCOUNT_RECORD_KIND_DEFINITIONS) as AccountRecordKind[]).filter(
  (kind) => !EXCLUDED_KINDS.includes(kind),
);
const EXCLUDED_ENTRY_TYPES = new Set([
  ...EXCLUDED_KINDS.flatMap((kind) => Object.keys(ACCOUNT_RECORD_KIND_DEFINITIONS[kind].entries)),
  // A long entry is read whole, and split again when it is appended.
  LOG_PART_TYPE,
  LOG_JOINED_TYPE,
]);
const ENTITY_ID = /\b[0-9a-f]{16}\b/g;

export function hasUploadInProgress(view: AccountView): boolean {
  return view.openJobs().some(isUploadJob);
}

/** Prepares an `AccountLog.append` callback that copies the data of `from` into `to`, unless already copied. */
export async function prepareAnonymousDataCopy(
  log: Pick<AccountLog, 'vector' | 'entry' | 'view'>,
  from: string,
  to: string,
  secrets?: Pick<UrlSecrets, 'buildTransferDrafts'>,
): Promise<(now: AccountView) => DraftLogEntry[]> {
  const entries = (await readAllEntries(log, from)).filter(({ type }) => !EXCLUDED_ENTRY_TYPES.has(type));
  const view = await log.view(from);
  const ids = new Map<string, string>();
  for (const kind of COPIED_KINDS) for (const { id } of view.list(kind)) ids.set(id, deriveCopyId(id, to));
  ids.set(from, to);
  // Replace ids inside strings too, because form input is stored verbatim.
  const renamed = (payload: JsonObject): JsonObject =>
    JSON.parse(JSON.stringify(payload).replace(ENTITY_ID, (id) => ids.get(id) ?? id));
  const current = view.get('account', from)?.currentHistory ?? [...view.list('history')].at(-1)?.id;
  return (now) => {
    const histories = [...view.list('history')].map(({ id }) => ids.get(id) ?? id);
    if (histories.some((id) => now.get('history', id))) return [];
    const access = now.get('account', to)?.newAccess;
    const copied = entries.map(({ type, payload }) => ({ type, payload: renamed(payload) }));
    const drafts = (secrets?.buildTransferDrafts(view, now) ?? []).concat(copied);
    // Apply the target account's default access roles, as for data that its user creates.
    if (access?.length) {
      for (const id of histories) drafts.push({ type: 'history.updated', payload: { id, newAccess: [...access] } });
      const derivation = { kind: 'anonymous-takeover', user: to, defaults: access } as const;
      for (const record of view.list('dataset')) {
        const roles = deriveDatasetAccess(derivation, [{ view, record }], record.history) ?? [];
        const payload = { id: record.id, access: roles.filter((role) => role !== from || !roles.includes(to)) };
        drafts.push({ type: 'dataset.updated', payload: renamed(payload) });
      }
    }
    if (current)
      drafts.push({ type: 'account.updated', payload: { id: to, currentHistory: ids.get(current) ?? null } });
    return drafts;
  };
}

/** The anonymous accounts whose histories were copied into the account of `view`. */
export async function* findMergedAnonymousAccounts(
  log: Pick<AccountLog, 'census' | 'view'>,
  view: AccountView,
): AsyncIterable<string> {
  for await (const counted of log.census.all()) {
    const record = await log.census.recordOf(counted);
    if (record === undefined || !isAnonymousAccount(record)) continue;
    const histories = [...(await log.view(record.id, { inPassing: true, kinds: ['history'] })).list('history')];
    if (histories.some(({ id }) => view.get('history', deriveCopyId(id, view.account)))) yield record.id;
  }
}

function deriveCopyId(id: string, by: string): string {
  return deriveEntityId(id, 'taken along by', by);
}

async function readAllEntries(log: Pick<AccountLog, 'vector' | 'entry'>, account: string): Promise<AccountLogEntry[]> {
  const entries: AccountLogEntry[] = [];
  for (const [text, { seq: last }] of Object.entries(await log.vector(account))) {
    const key = parseSegmentKey(text);
    for (let seq = 1; key !== undefined && seq <= last; seq += 1) {
      const entry = await log.entry(key, seq);
      if (entry !== undefined) entries.push(entry);
    }
  }
  return entries.sort((a, b) => (getWriteStamp(a) < getWriteStamp(b) ? -1 : 1));
}
