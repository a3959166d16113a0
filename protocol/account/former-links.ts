/** Keeps an account's links working after a change of its public name, which is a part of them. All functions are pure. */
import { deriveEntityId } from '../wire/ids.js';
import { type AccountView, SHAREABLE_ITEM_KINDS, type ShareableItemKind } from './records.js';

/** Returns the id of the alias by which any node finds the owner of a link that has a former name. */
export function deriveFormerLinkId(username: string, kind: ShareableItemKind, slug: string): string {
  return deriveEntityId('former-link', username, kind, slug);
}

/** Lists an alias for each link that works now. The name itself becomes free. */
export function listFormerLinkAliases(view: AccountView, username: string): { id: string; target: string }[] {
  return SHAREABLE_ITEM_KINDS.flatMap((kind) =>
    [...view.list(kind)].flatMap(({ id: target, slug, importable, published, sharedWith, deleted }) => {
      if (!slug || deleted || !(importable || published || Object.keys(sharedWith).length > 0)) return [];
      return { id: deriveFormerLinkId(username, kind, slug), target };
    }),
  );
}
