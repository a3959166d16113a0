/**
 * Slugs: the last part of a shared item's URL, unique among the owner's items of that kind. The home node checks and
 * assigns a slug within one append.
 */
import { listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import {
  type AccountView,
  SHAREABLE_ITEM_KINDS,
  type ShareableItemKind,
  type SharingFields,
} from '../../../protocol/account/records.js';

export const SLUG_CHARS_MAX = 255;
const CHARS_MAX = 200;
const SINGLE_STEPS_MAX = 100;
const BY_SLUG = Object.fromEntries(
  SHAREABLE_ITEM_KINDS.map((kind): [ShareableItemKind, RecordGrouping<ShareableItemKind>] => [
    kind,
    { kind, keyOf: ({ slug, deleted }) => (slug && !deleted ? slug : undefined) },
  ]),
) as Record<ShareableItemKind, RecordGrouping<ShareableItemKind>>;

/** The length of the random end of a link that must not be guessed, in hexadecimal digits. */
export const SLUG_SECRET_CHARS = 20;

export function isSecretSlug(slug: string | null | undefined): boolean {
  const end = slug?.split('-').at(-1) ?? '';
  return end.length >= SLUG_SECRET_CHARS && /^[0-9a-f]+$/.test(end);
}

/**
 * Whether a change of an item's sharing needs a new secret slug. A link that is being opened must be neither guessable nor one
 * that was withdrawn, and everybody knows that of an item which was published.
 */
export function needsSecretSlug(
  before: Pick<SharingFields, 'importable' | 'published'>,
  change: { importable?: boolean | undefined; published?: boolean | undefined },
): boolean {
  if (change.published ?? before.published) return false;
  return Boolean(before.published || (change.importable && !before.importable));
}

/** Letters of any script are allowed, but only in one spelling, so that two slugs do not merely look equal. */
export function isSlug(text: string): boolean {
  return /^[\p{L}\p{N}]+(-[\p{L}\p{N}]+)*$/u.test(text) && text === text.normalize('NFKC').toLowerCase();
}

/**
 * Derives an unused slug from a name, adding a number if needed. `fallback` is used if the name has no usable
 * characters.
 */
export function generateUniqueSlug(name: string, fallback: string, taken: Pick<ReadonlySet<string>, 'has'>): string {
  const words = name.toLowerCase().match(/[a-z0-9]+/g) ?? [fallback];
  const base = words.join('-').slice(0, CHARS_MAX).replace(/-$/, '');
  const slugOf = (number: number) => (number === 1 ? base : `${base}-${number}`);
  return slugOf(findFreeNumber((number) => taken.has(slugOf(number))));
}

/** All titles without Latin letters share one base, so a long series is bisected. Gaps in it may then stay unused. */
function findFreeNumber(isTaken: (number: number) => boolean): number {
  let used = 0;
  let free = 1;
  while (isTaken(free)) {
    used = free;
    free = free < SINGLE_STEPS_MAX ? free + 1 : free * 2;
  }
  while (free - used > 1) {
    const middle = Math.floor((used + free) / 2);
    if (isTaken(middle)) used = middle;
    else free = middle;
  }
  return free;
}

/** Returns the owner's undeleted items of this kind that have the slug. */
export function listItemsWithSlug(view: AccountView, kind: ShareableItemKind, slug: string) {
  return listRecordGroup(view, BY_SLUG[kind], slug);
}

/** Returns a lookup of the slugs used by the owner's other items of this kind, which reads only items that match. */
export function createSlugLookup(
  view: AccountView,
  kind: ShareableItemKind,
  id: string,
): { has(slug: string): boolean } {
  return { has: (slug) => listItemsWithSlug(view, kind, slug).some((other) => other.id !== id) };
}
