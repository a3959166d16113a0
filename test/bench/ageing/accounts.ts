/** Generates accounts that hold one small history, and have run and purged many others. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountGenerator, GeneratedUser } from '../grow/folder.js';
import { generateAccountLogEntries } from '../open/entries.js';

export const LIVE_DATASETS = 50;

const PURGE_TYPES = new Map([
  ['history.created', 'history.purged'],
  ['dataset.created', 'dataset.purged'],
]);

/** Creates a user, and purged histories of fifty jobs until `count` entries of the type `counted` are written. */
export async function generateAgedAccount(
  maker: AccountGenerator,
  counted: 'job.submitted' | 'dataset.created',
  count: number,
): Promise<GeneratedUser> {
  const user = await maker.user(LIVE_DATASETS);
  const options = { seed: 1, entries: Number.POSITIVE_INFINITY, file: maker.content };
  let history: DraftLogEntry[] = [];
  let written = 0;
  for (const draft of generateAccountLogEntries(user.account, options)) {
    if (draft.type === 'history.created' && history.length > 0) {
      maker.signal?.throwIfAborted();
      await maker.core.log.append(user.account, () => [...history, ...listPurges(history)]);
      history = [];
      if (written >= count) break;
    }
    if (draft.type === counted) written += 1;
    if (draft.type !== 'account.created') history.push(draft);
  }
  return user;
}

function listPurges(drafts: readonly DraftLogEntry[]): DraftLogEntry[] {
  return drafts.flatMap(({ type: created, payload }) => {
    const type = PURGE_TYPES.get(created);
    return type === undefined ? [] : { type, payload: { id: String(payload.id) } };
  });
}
