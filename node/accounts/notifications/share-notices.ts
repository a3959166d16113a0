/** The notifications about sharing: of a new share to its recipient, and of links that can be guessed to their owner. */
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { NotificationRecord } from '../../../protocol/account/kinds/notification.js';
import { type AccountView, SHAREABLE_ITEM_KINDS, type ShareableItemKind } from '../../../protocol/account/records.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { getItemName } from '../../data/sharing/embedded-items.js';
import { isSecretSlug } from '../../data/sharing/slugs.js';
import type { NewNotification } from './notifications.js';

export interface Share {
  owner: string;
  kind: ShareableItemKind;
  item: string;
}

const shareSchema = z.object({ owner: z.string(), kind: z.enum(SHAREABLE_ITEM_KINDS), item: z.string() });
const LISTED_LINKS_MAX = 30;
export const SHARE_NOTICES_PER_OWNER_DAY_MAX = 50;
const DAY_MS = 86_400_000;

/** The content has Galaxy's fields, but stores no names: the recipient's log outlives their owner's erasure. */
export function buildShareNotice(share: Share): NewNotification {
  const { owner, kind, item } = share;
  const slug = `published/${kind}?id=${item}`;
  const content = { category: 'new_shared_item', item_type: kind, item_name: 'this', slug };
  return {
    source: 'galaxy_sharing_system',
    variant: 'info',
    category: 'new_shared_item',
    content: { ...content, owner_name: '(name unavailable)', share: { owner, kind, item } },
    letter: { subject: `A ${kind} was shared with you`, message: `A colleague has shared a ${kind} with you.` },
  };
}

export function readSharedItem({ category, content }: NotificationRecord): Share | undefined {
  return category === 'new_shared_item' ? shareSchema.safeParse(content.share).data : undefined;
}

/** Whether a share is worth a notice. Anybody can share with a user, but must not fill her log and her mailbox. */
export function isShareNoticeDue(recipient: AccountView, { owner, item }: Share, now: number): boolean {
  const recent = [...recipient.list('notification')]
    .flatMap((notice) => (notice.createdAt > now - DAY_MS && readSharedItem(notice)) || [])
    .filter((share) => share.owner === owner);
  return recent.length < SHARE_NOTICES_PER_OWNER_DAY_MAX && !recent.some((share) => share.item === item);
}

/** Fills the names into a notice's content, from the view of the item's owner. */
export function withShareNames(content: JsonObject, owner: AccountView, record: object): JsonObject {
  return {
    ...content,
    item_name: getItemName(record),
    owner_name: owner.get('account', owner.account)?.username ?? '',
  };
}

/** Builds the one notice about an account's unpublished items whose links can be guessed, if it has any. */
export function buildGuessableLinkNotice(view: AccountView): NewNotification | undefined {
  const id = deriveEntityId(view.account, 'guessable-links');
  if (view.get('notification', id) !== undefined) return undefined;
  const lines = SHAREABLE_ITEM_KINDS.flatMap((kind) =>
    [...view.list(kind)]
      .filter(({ importable, published, deleted, slug }) => importable && !published && !deleted && !isSecretSlug(slug))
      // The client renders Markdown.
      .map(
        (record) =>
          `- ${kind}: ${getItemName(record)
            .slice(0, 200)
            .replace(/[\\`*_[\]<>&~]/g, '\\$&')
            .replace(/\s+/g, ' ')}`,
      ),
  );
  if (lines.length === 0) return undefined;
  const more = lines.splice(LISTED_LINKS_MAX).length;
  const message = [
    'These items are open to anybody who has their link, and their links can be guessed from their titles:',
    [...lines, ...(more > 0 ? [`- ${pluralise(more, 'more item')}`] : [])].join('\n'),
    'The links still work. To replace one with a link that cannot be guessed, open the sharing page of its item, and turn the link off and on again.',
  ].join('\n\n');
  const content = { subject: 'Some of your links can be guessed', message };
  return { id, source: 'galaxy_links', variant: 'warning', category: 'message', content };
}
