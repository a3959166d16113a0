/**
 * Searches the sharing index for owners, page by page. The cursor names a row, so that a whole search reads each row
 * once. An owner can therefore appear on several pages.
 */
import { LIMITED_RECORDS_INDEX_KEY, PUBLISHED_RECORDS_INDEX_KEY } from '../account/kind.js';
import { type AccountRecordKind, SHAREABLE_ITEM_KINDS } from '../account/records.js';
import type { AccountLog } from './account-log.js';

export interface OwnerPage {
  owners: string[];
  /** The cursor of the next page, or null on the last one. Undefined from a peer that cannot continue. */
  next?: string | null | undefined;
}

export interface OwnerList {
  owners: string[];
  isComplete: boolean;
}

type IndexSection = readonly [audience: string, kind: AccountRecordKind];

const SCANNED_ROWS_PER_PAGE_MAX = 10_000;
/** Ends a search at a peer whose pages never end. */
const PAGES_MAX = 1000;

/** Returns the parts of the index with the items of an audience. Libraries come first, for peers that read one page. */
export function listSharingSections(audience: string, only?: string): IndexSection[] {
  const isPublic = audience === PUBLISHED_RECORDS_INDEX_KEY;
  const kinds: readonly AccountRecordKind[] = isPublic ? ['library', ...SHAREABLE_ITEM_KINDS] : SHAREABLE_ITEM_KINDS;
  const keys = isPublic ? [audience, LIMITED_RECORDS_INDEX_KEY] : [audience];
  return kinds.filter((kind) => kind === (only ?? kind)).flatMap((kind) => keys.map((key) => [key, kind] as const));
}

export async function readOwnerPage(
  log: Pick<AccountLog, 'listedFor'>,
  sections: readonly IndexSection[],
  ownersMax: number,
  after = '0/',
): Promise<OwnerPage> {
  const [section, lastId = ''] = after.split('/');
  const first = Number(section);
  const owners = new Set<string>();
  let scanned = 0;
  for (const [index, [audience, kind]] of sections.entries()) {
    if (index < first) continue;
    for await (const { id, account } of log.listedFor(audience, kind, index === first ? lastId : '')) {
      owners.add(account);
      scanned += 1;
      if (owners.size >= ownersMax || scanned >= SCANNED_ROWS_PER_PAGE_MAX)
        return { owners: [...owners], next: `${index}/${id}` };
    }
  }
  return { owners: [...owners], next: null };
}

/** Reads all pages of a search. Rejects only if the first one fails. */
export async function collectOwnerPages(
  readPage: (after: string | undefined) => Promise<OwnerPage>,
  ownersMax: number,
): Promise<OwnerList> {
  let page: OwnerPage | undefined = await readPage(undefined);
  if (page.next === undefined) return { owners: page.owners, isComplete: page.owners.length < ownersMax };
  const owners = new Set(page.owners);
  for (let pages = 1; page?.next && pages < PAGES_MAX; pages++) {
    page = await readPage(page.next).catch(() => undefined);
    for (const owner of page?.owners ?? []) owners.add(owner);
  }
  return { owners: [...owners], isComplete: page?.next === null };
}
