/** What histories, pages, visualisations and workflows have in common: their owner shows them to others. */
import { z } from 'zod';
import { EVERYBODY, entityId, entry, type ThingKind } from '../kind.js';
import type { Patch } from '../patch.js';

export const SHOWN_KINDS = ['history', 'page', 'visualization', 'workflow'] as const;
export type ShownKind = (typeof SHOWN_KINDS)[number];

export interface Shown {
  deleted?: boolean | undefined;
  purged?: boolean | undefined;
  /** In the lists of everybody. */
  published?: boolean | undefined;
  /** Open to who has its link. */
  importable?: boolean | undefined;
  /** The last part of that link. */
  slug?: string | null | undefined;
  /** Accounts that may read it → the same id. Versions before 0.3.0 stored the user's address. */
  sharedWith: { [account: string]: string };
  /** True once it has been shared with a user, even if that was undone. */
  wasShared?: boolean;
}

export function shownTo({ deleted, purged, published, sharedWith }: Shown): string[] {
  return deleted || purged ? [] : [...(published ? [EVERYBODY] : []), ...Object.keys(sharedWith)];
}

/** The entry `KIND.shared`. */
export function sharedEntry(kind: string, thing: ThingKind) {
  return entry({
    said: 'who may read it, by account; null takes that right away',
    schema: z.object({ id: entityId, with: z.record(entityId, z.string().max(255).nullable()) }),
    patches: ({ id, with: sharedWith }): Patch[] => [{ kind, id, keys: { sharedWith }, once: ['wasShared'] }],
    thing,
    blobs: 'none',
  });
}
