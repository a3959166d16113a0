/**
 * Slugs: the last part of a shared item's URL, unique among the owner's items of that kind. The home node checks and
 * assigns a slug within one append.
 */
import type { AccountView, ShareableItemKind, SharingFields } from '../../../protocol/account/records.js';

const CHARS_MAX = 200;

export function isSlug(text: string): boolean {
  return /^[a-z0-9]+(-[a-z0-9]+)*$/.test(text);
}

/**
 * Derives an unused slug from a name, adding a number if needed. `fallback` is used if the name has no usable
 * characters.
 */
export function generateUniqueSlug(
  name: string,
  fallback: string,
  taken: ReadonlySet<string | null | undefined>,
): string {
  const words = name.toLowerCase().match(/[a-z0-9]+/g) ?? [fallback];
  const base = words.join('-').slice(0, CHARS_MAX).replace(/-$/, '');
  for (let n = 1; ; n += 1) {
    const slug = n === 1 ? base : `${base}-${n}`;
    if (!taken.has(slug)) return slug;
  }
}

/** Returns the slugs used by the owner's other items of this kind. */
export function getOtherItemSlugs(view: AccountView, kind: ShareableItemKind, id: string): Set<string> {
  const taken = new Set<string>();
  for (const other of view.list(kind)) {
    const { slug, deleted } = other as SharingFields;
    if (other.id !== id && slug && !deleted) taken.add(slug);
  }
  return taken;
}
