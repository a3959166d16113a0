/** The last part of a shared thing's address, unique among its owner's of that kind. Settled by the home, in one append. */
import type { AccountView, Shown, ShownKind } from '../../../protocol/account/records.js';

const CHARS_MAX = 200;

export function isSlug(text: string): boolean {
  return /^[a-z0-9]+(-[a-z0-9]+)*$/.test(text);
}

/** From a name, with a number where it is taken. `otherwise`: for a name without a letter that can stand there. */
export function freeSlugFor(name: string, otherwise: string, taken: ReadonlySet<string | null | undefined>): string {
  const words = name.toLowerCase().match(/[a-z0-9]+/g) ?? [otherwise];
  const base = words.join('-').slice(0, CHARS_MAX).replace(/-$/, '');
  for (let n = 1; ; n += 1) {
    const slug = n === 1 ? base : `${base}-${n}`;
    if (!taken.has(slug)) return slug;
  }
}

/** Those of the owner's other things of that kind. */
export function slugsBeside(view: AccountView, kind: ShownKind, id: string): Set<string> {
  const taken = new Set<string>();
  for (const other of view.list(kind)) {
    const { slug, deleted } = other as Shown;
    if (other.id !== id && slug && !deleted) taken.add(slug);
  }
  return taken;
}
