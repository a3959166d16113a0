/**
 * What a visitor made, as entries of the account that she signed in to: everything that her own log says of her
 * things, with other ids, because an id is one thing in one account. The new ids follow from the old, so who begins
 * again after a crash finds what is there. Jobs that have not ended start again; the bytes of an upload are with its job
 * alone, so these are waited for.
 */

import type { Draft, Entry, JsonObject } from '../../protocol/account/entry.js';
import { stampOf } from '../../protocol/account/entry.js';
import { KINDS, type RecordKind } from '../../protocol/account/kinds.js';
import { type AccountView, isVisitor } from '../../protocol/account/records.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { parseSegmentKey } from '../../protocol/log/namespaces.js';
import { derivedId } from '../../protocol/wire/ids.js';
import { isUpload } from '../data/datasets/job-state.js';

/** What is about the account itself stays with it; every other kind goes. */
const STAYING: readonly RecordKind[] = [
  'account',
  'key',
  'session',
  'identity',
  'impersonation',
  'upload',
  'jobNotice',
];
const GOING = (Object.keys(KINDS) as RecordKind[]).filter((kind) => !STAYING.includes(kind));
const STAYING_ENTRIES = new Set(STAYING.flatMap((kind) => Object.keys(KINDS[kind].entries)));
const ENTITY_ID = /\b[0-9a-f]{16}\b/g;

export function hasUploadUnderWay(view: AccountView): boolean {
  return view.openJobs().some(isUpload);
}

/** For `AccountLog.append` of `to`: nothing when it is there already. */
export async function takingAlong(
  log: Pick<AccountLog, 'vector' | 'entry' | 'view'>,
  from: string,
  to: string,
): Promise<(now: AccountView) => Draft[]> {
  const entries = (await entriesOf(log, from)).filter(({ type }) => !STAYING_ENTRIES.has(type));
  const view = await log.view(from);
  const ids = new Map<string, string>();
  for (const kind of GOING) for (const { id } of view.list(kind)) ids.set(id, takenId(id, to));
  ids.set(from, to);
  // Ids also stand inside texts: what a form sent is kept as it came.
  const renamed = (payload: JsonObject): JsonObject =>
    JSON.parse(JSON.stringify(payload).replace(ENTITY_ID, (id) => ids.get(id) ?? id));
  const current = view.get('account', from)?.currentHistory ?? [...view.list('history')].at(-1)?.id;
  return (now) => {
    const histories = [...view.list('history')].map(({ id }) => ids.get(id) ?? id);
    if (histories.some((id) => now.get('history', id))) return [];
    const access = now.get('account', to)?.newAccess;
    const drafts = entries.map(({ type, payload }) => ({ type, payload: renamed(payload) }));
    // As in what she makes herself.
    if (access?.length) {
      for (const id of histories) drafts.push({ type: 'history.updated', payload: { id, newAccess: [...access] } });
      for (const { id } of view.list('dataset')) {
        drafts.push({ type: 'dataset.updated', payload: { id: ids.get(id) ?? id, access: [...access] } });
      }
    }
    if (current)
      drafts.push({ type: 'account.updated', payload: { id: to, currentHistory: ids.get(current) ?? null } });
    return drafts;
  };
}

/** The anonymous accounts whose histories were copied into the account of `view`. */
export async function* visitorsTakenAlongBy(
  log: Pick<AccountLog, 'census' | 'view'>,
  view: AccountView,
): AsyncIterable<string> {
  for await (const counted of log.census.all()) {
    const record = await log.census.recordOf(counted);
    if (record === undefined || !isVisitor(record)) continue;
    const histories = [...(await log.view(record.id, { inPassing: true })).list('history')];
    if (histories.some(({ id }) => view.get('history', takenId(id, view.account)))) yield record.id;
  }
}

function takenId(id: string, by: string): string {
  return derivedId(id, 'taken along by', by);
}

async function entriesOf(log: Pick<AccountLog, 'vector' | 'entry'>, account: string): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (const [text, { seq: last }] of Object.entries(await log.vector(account))) {
    const key = parseSegmentKey(text);
    for (let seq = 1; key !== undefined && seq <= last; seq += 1) {
      const entry = await log.entry(key, seq);
      if (entry !== undefined) entries.push(entry);
    }
  }
  return entries.sort((a, b) => (stampOf(a) < stampOf(b) ? -1 : 1));
}
