/** Checks a share before it is made, and tells its recipient afterwards, wherever her home is. */

import { isAddressClaimed } from '../../protocol/account/address-proof.js';
import type { NotificationRecord } from '../../protocol/account/kinds/notification.js';
import type { AccountView } from '../../protocol/account/records.js';
import { homeNodeAccountCalls } from '../../protocol/calls/account.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import {
  createReaderOf,
  isReadBlockedByDataPlacement,
  mayRead,
  type UserDataAccessSettings,
} from '../data/sharing/access.js';
import { type ClosedItem, listClosedEmbeddedItems } from '../data/sharing/embedded-items.js';
import type { HomeCalls } from './home-calls.js';
import type { Notifications } from './notifications/notifications.js';
import {
  buildGuessableLinkNotice,
  buildShareNotice,
  isShareNoticeDue,
  readSharedItem,
  type Share,
  withShareNames,
} from './notifications/share-notices.js';

export interface ShareGrantsDeps {
  log: Pick<AccountLog, 'view'>;
  homeCalls: Pick<HomeCalls, 'serve'>;
  notifications: Pick<Notifications, 'send'>;
  community: UserDataAccessSettings;
  /** Brings this node's copy of an owner's log up to date. */
  fetchOwner(account: string): Promise<AccountView | undefined>;
  clock: Pick<Clock, 'now'>;
  logger: Logger;
}

interface RecipientState {
  isDeleted: boolean;
  isAddressClaimed: boolean;
}

const OTHER_WAYS =
  "Nothing was changed. Replace this entry by the person's public name, or use her course's role or a link.";

function describeRecipient(view: AccountView | undefined): RecipientState | undefined {
  const record = view?.get('account', view.account);
  return record && { isDeleted: record.deleted ?? false, isAddressClaimed: isAddressClaimed(record) };
}

export class ShareGrants {
  private readonly checkAtHome: (request: { account: string }) => Promise<RecipientState>;
  private readonly announceAtHome: (request: Share & { account: string }) => Promise<unknown>;
  /** The accounts whose links this process has looked at. */
  private readonly reviewed = new Set<string>();

  constructor(private readonly deps: ShareGrantsDeps) {
    const { homeCalls, log, notifications, clock } = deps;
    this.checkAtHome = homeCalls.serve(
      homeNodeAccountCalls.checkRecipient,
      async ({ account }) =>
        describeRecipient(await log.view(account, { inPassing: true, kinds: ['account'] })) ?? {
          isDeleted: true,
          isAddressClaimed: true,
        },
    );
    this.announceAtHome = homeCalls.serve(homeNodeAccountCalls.announceShare, async ({ account, ...share }) => {
      const recipient = await log.view(account, { inPassing: true, kinds: ['notification'] });
      if (isShareNoticeDue(recipient, share, clock.now())) await notifications.send(account, buildShareNotice(share));
      await this.attempt('fetch the names of a shared item', deps.fetchOwner(share.owner));
      return {};
    });
  }

  /** Returns why a share with this user would not work, as the end of a sentence about her, or undefined. */
  async findObstacle(owner: string, account: string, isByAddress: boolean): Promise<string | undefined> {
    if (isReadBlockedByDataPlacement(createReaderOf(account), owner, this.deps.community))
      return 'cannot open it, because your account is local-only and that one is not. Ask your administrator to make both local-only.';
    const state =
      (await this.attempt('check the recipient of a share', this.checkAtHome({ account }))) ??
      describeRecipient(await this.attempt('fetch the recipient of a share', this.deps.fetchOwner(account)));
    if (state?.isDeleted) return 'is not a valid Galaxy user.';
    // Otherwise a home that is down does not prevent sharing, because a share gives a deleted user nothing.
    if (!isByAddress) return undefined;
    if (state === undefined)
      return `cannot be checked now, because the node of that account is not responding. ${OTHER_WAYS}`;
    return state.isAddressClaimed
      ? `was registered by somebody who has not proved that address. ${OTHER_WAYS}`
      : undefined;
  }

  listClosedInPage(view: AccountView, id: string): ClosedItem[] {
    const page = view.get('page', id);
    return page === undefined ? [] : listClosedEmbeddedItems(view, page, this.deps.community);
  }

  /** Notifies new recipients. The share stands even if one cannot be reached. */
  async announce(share: Share, recipients: readonly string[]): Promise<void> {
    await Promise.all(
      recipients.map((account) => this.attempt('announce a share', this.announceAtHome({ ...share, account }))),
    );
  }

  /** Returns a notification with the present names of the shared item and its owner, if the user may still read it. */
  async describe(view: AccountView, notification: NotificationRecord): Promise<NotificationRecord> {
    const share = readSharedItem(notification);
    if (share === undefined) return notification;
    const owner = await this.deps.log.view(share.owner, { inPassing: true });
    const record = owner.get(share.kind, share.item);
    if (record === undefined || !mayRead({ view, admin: false }, owner, record, this.deps.community))
      return notification;
    return { ...notification, content: withShareNames(notification.content, owner, record) };
  }

  /** Tells an owner, once, of her links that can be guessed. */
  async reviewLinks(view: AccountView): Promise<void> {
    if (this.reviewed.has(view.account)) return;
    this.reviewed.add(view.account);
    const notice = buildGuessableLinkNotice(view);
    if (notice)
      await this.attempt('report links that can be guessed', this.deps.notifications.send(view.account, notice));
  }

  private async attempt<T>(what: string, work: Promise<T>): Promise<T | undefined> {
    try {
      return await work;
    } catch (error) {
      if (!isDomainError(error)) throw error;
      this.deps.logger.info({ reason: describeError(error) }, `could not ${what}`);
      return undefined;
    }
  }
}
