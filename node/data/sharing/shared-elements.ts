/**
 * Finds elements of other users' collections. An element's id is a hash that names no owner, so the accounts that share
 * something with the reader are searched.
 */

import { PUBLISHED_RECORDS_INDEX_KEY } from '../../../protocol/account/kind.js';
import { type AccountView, isAccountPurged } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { searchCollectionElement } from '../collections/lookup.js';
import type { CollectionElementAtPosition } from '../collections/traversal.js';
import { isReadBlockedByDataPlacement, type UserDataAccessSettings, type UserRequestingDataAccess } from './access.js';
import type { SharedItemOwnerLookup } from './owners.js';
import { getReaderView } from './reader-view.js';
import { getSignedInAccount, isInAudience } from './role-checks.js';

/** Limits what one unknown id costs. The accounts that share with the reader are searched before those that publish. */
const OWNERS_MAX = 100;

export type ElementOwnerLookup = Pick<SharedItemOwnerLookup, 'viewWith' | 'listed' | 'audienceOf'>;

/** Returns those of the elements whose content the reader may read, by id. */
export async function findSharedElements(
  owners: ElementOwnerLookup,
  policy: UserDataAccessSettings,
  reader: UserRequestingDataAccess,
  ids: Iterable<string>,
): Promise<Map<string, CollectionElementAtPosition>> {
  const found = new Map<string, CollectionElementAtPosition>();
  const wanted = new Set(ids);
  const slices = new EventLoopYielder('finding the elements of shared collections');
  for await (const owner of wanted.size > 0 ? iterateSharingAccounts(owners, policy, reader) : []) {
    const view = getReaderView(reader, owner, policy);
    for (const id of wanted) {
      if (slices.isDue()) await slices.pause();
      const place = (await slices.run(searchCollectionElement(view, id)))?.place;
      if (place === undefined) continue;
      wanted.delete(id);
      if (place.collection ?? (place.dataset && !place.dataset.isWithheld)) found.set(id, place);
    }
    if (wanted.size === 0) break;
  }
  return found;
}

async function* iterateSharingAccounts(
  owners: ElementOwnerLookup,
  policy: UserDataAccessSettings,
  reader: UserRequestingDataAccess,
): AsyncIterable<AccountView> {
  const seen = new Set([reader.view?.account]);
  const open = async (item: string) => {
    // An owner who is unreachable must not hide the elements of the others.
    const view = await owners.viewWith(item).catch((error: unknown) => {
      if (!isDomainError(error)) throw error;
    });
    const isNew = view && !seen.has(view.account) && !isAccountPurged(view);
    if (view) seen.add(view.account);
    return isNew ? [view] : [];
  };
  // The key of a sharing link begins with its item's id.
  for (const key of reader.links ?? []) yield* await open(key.slice(0, 16));
  let isUnconfirmed = false;
  const markIncomplete = () => {
    isUnconfirmed = true;
  };
  for (const audience of [getSignedInAccount(reader) ?? [], PUBLISHED_RECORDS_INDEX_KEY].flat()) {
    const maySee = async ({ account, id }: { account: string; id?: string }) => {
      if (isReadBlockedByDataPlacement(reader, account, policy)) return false;
      if (id === undefined || reader.admin || audience !== PUBLISHED_RECORDS_INDEX_KEY) return true;
      return isInAudience(reader, account, await owners.audienceOf(account, id), policy);
    };
    for (const { id, account } of await owners.listed('history', audience, { isPart: true, markIncomplete, maySee })) {
      if (seen.has(account) || !(await maySee({ account, id }))) continue;
      if (seen.size > OWNERS_MAX) return reader.markIncomplete?.('limit');
      yield* await open(id);
      seen.add(account);
    }
  }
  // A search that has found all its elements does not get here.
  if (isUnconfirmed) reader.markIncomplete?.('unconfirmed');
}
