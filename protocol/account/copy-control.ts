/**
 * How the log stores a controlled copy: a copy of restricted data that stays under the control of the original's
 * managers. See docs/design/decisions/127-controlled-copies.md.
 */
import { z } from 'zod';
import type { DatasetContent } from './content.js';
import type { DraftLogEntry, JsonObject } from './entry.js';
import { entityId, ROLES_PER_PERMISSION_MAX } from './kind.js';

/** Roles of which any one suffices. A sharing role is followed by its users, because only one log defines it. */
const alternatives = z.array(entityId).max(1000);

export const copyControlSchema = z.object({
  original: entityId,
  /** The log of the original or of its library. Its user is a manager, and its institution defines the roles. */
  owner: entityId,
  /** PeerId of the node that imported the copy. It names the institution even if the owner is unknown or erased. */
  node: z.string().max(128).optional(),
  /** One list for each access role of the original. A reader must satisfy all of them. */
  access: z.array(alternatives).max(ROLES_PER_PERMISSION_MAX),
  /** The access roles of the original's library. Absent in an imported copy, to which Galaxy did not apply them. */
  library: alternatives.optional(),
  manage: alternatives,
});
export type CopyControl = z.output<typeof copyControlSchema>;

/** `unconfirmed` means that the decision depends on roles which this node has been unable to fetch. */
export type CopyAccess = 'open' | 'closed' | 'unconfirmed';

/** Decides on controlled copies, which depends on other logs than that of their `holder`. */
export interface CopyGuard {
  /** Updates what the decisions on an account's copies depend on. Waits only briefly for other nodes. */
  refresh(holder: string): Promise<void>;
  /** Returns the original's permissions, if this node knows newer ones than the stored. */
  getCurrent(holder: string, stored: CopyControl): CopyControl;
  getAccess(holder: string, control: CopyControl, user: string): CopyAccess;
  isManager(holder: string, control: CopyControl, user: string): boolean;
}

const OLDER_NODE_NOTICE =
  'This is a copy of restricted data, which only a node with version 0.5.0 or later can open. Its content is not lost. Ask your administrator.';

/** Whether a dataset is an older version's copy of the placeholder that `hideControlledContent` wrote. */
export function isPlaceholderCopy(dataset: { copiedFrom?: string | undefined; content?: DatasetContent | undefined }) {
  const { copiedFrom, content } = dataset;
  return copiedFrom !== undefined && content?.state === 'error' && content.info === OLDER_NODE_NOTICE;
}

/**
 * Moves the content of controlled copies into fields that versions up to 0.4.0 ignore, because those would give it to
 * the holder unchecked. They show a failed dataset instead, and retain the files as those of any unknown field.
 */
export function hideControlledContent(
  drafts: readonly DraftLogEntry[],
  isControlled: (dataset: string) => boolean,
): DraftLogEntry[] {
  const stated = new Map<unknown, boolean>();
  return drafts.map((draft) => {
    const { type, payload } = draft;
    if ((type !== 'dataset.created' && type !== 'dataset.files') || payload.guarded !== undefined) return draft;
    if (payload.control !== undefined) stated.set(payload.id, payload.control !== null);
    if (!(stated.get(payload.id) ?? isControlled(String(payload.id)))) return draft;
    if (type === 'dataset.files') return { type, payload: { ...payload, files: [], guarded: payload.files ?? [] } };
    const { content } = payload;
    const placeholder = {
      ...{ state: 'error', extension: 'data', size: (content as DatasetContent | undefined)?.size ?? 0 },
      ...{ files: [], peek: '', blurb: '', info: OLDER_NODE_NOTICE, metadata: {} },
    };
    const guarded: JsonObject = content ? { content } : {};
    return { type, payload: { ...payload, content: placeholder, guarded } };
  });
}
