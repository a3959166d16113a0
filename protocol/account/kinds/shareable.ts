/** Sharing fields common to histories, pages, visualisations and workflows. */
import { z } from 'zod';
import {
  type ChangedAccountObjectKind,
  defineLogEntryType,
  entityId,
  LIMITED_RECORDS_INDEX_KEY,
  PUBLISHED_RECORDS_INDEX_KEY,
  timestampSchema,
} from '../kind.js';
import type { AccountRecordPatch } from '../patch.js';

export const SHAREABLE_ITEM_KINDS = ['history', 'page', 'visualization', 'workflow'] as const;
export type ShareableItemKind = (typeof SHAREABLE_ITEM_KINDS)[number];

/**
 * The update time of a workflow, page or visualisation on the Galaxy server that it came from. While no other field is
 * newer, the record has it as `finalUpdateTime`. `count` makes each write differ from the last.
 */
export const importedUpdateSchema = z.object({ time: timestampSchema, count: z.number().int() });

export interface SharingFields {
  deleted?: boolean | undefined;
  purged?: boolean | undefined;
  /** Whether the item appears in the public list of published items. */
  published?: boolean | undefined;
  /** Whether anyone with the link can access the item. */
  importable?: boolean | undefined;
  /** If set, `published` and `importable` admit only signed-in users who have this role. */
  audience?: string | null | undefined;
  /** The last path segment of the item's sharing link. */
  slug?: string | null | undefined;
  /** The accounts that may read the item, each mapped to its own id. Before 0.3.0 the value was the e-mail address. */
  sharedWith: { [account: string]: string };
  /** Whether the item has ever been shared with a user, even if it was unshared later. */
  wasShared?: boolean;
}

export function getSharingAudienceIndexKeys({
  deleted,
  purged,
  published,
  audience,
  sharedWith,
}: SharingFields): string[] {
  const readers = audience ? LIMITED_RECORDS_INDEX_KEY : PUBLISHED_RECORDS_INDEX_KEY;
  return deleted || purged ? [] : [...(published ? [readers] : []), ...Object.keys(sharedWith)];
}

/** Defines the `KIND.shared` entry type for a shareable record kind. */
export function defineSharingLogEntryType(kind: string, thing: ChangedAccountObjectKind) {
  return defineLogEntryType({
    said: 'shares an item with the listed accounts; null revokes access',
    schema: z.object({ id: entityId, with: z.record(entityId, z.string().max(255).nullable()) }),
    patches: ({ id, with: sharedWith }): AccountRecordPatch[] => [
      { kind, id, keys: { sharedWith }, once: ['wasShared'] },
    ],
    thing,
    blobs: 'none',
  });
}
