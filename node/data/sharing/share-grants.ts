/** Checks a share before it is made, and tells its recipient afterwards, wherever her home is. */

import type { NotificationRecord } from '../../../protocol/account/kinds/notification.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { homeNodeAccountCalls } from '../../../protocol/calls/account.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { HomeCalls } from '../../accounts/home-calls.js';
import type { Notifications } from '../../accounts/notifications/notifications.js';
import { createReaderOf, isReadBlockedByDataPlacement, mayRead, type UserDataAccessSettings } from './access.js';
import { type ClosedItem, listClosedEmbeddedItems } from './embedded-items.js';
import {
  buildGuessableLinkNotice,
  buildShareNotice,
  readSharedItem,
  type Share,
  withShareNames,
} from './share-notices.js';

export interface ShareGrantsDeps {
  log: Pick<AccountLog, 'view'>;
  homeCalls: Pick<HomeCalls, 'serve'>;
  notifications: Pick<Notifications, 'send'>;
  community: UserDataAccessSettings;
  /** Brings this node's copy of an owner's log up to date. */
  fetchOwner(account: string): Promise<unknown>;
  logger: Logger;
}

export class ShareGrants {
  private readonly checkAtHome: (request: { account: string }) => Promise<{ isDeleted: boolean }>;
  private readonly announceAtHome: (request: Share & { account: string }) => Promise<unknown>;
  /** The accounts whose links this process has looked at. */
  private readonly reviewed = new Set<string>();

  constructor(private readonly deps: ShareGrantsDeps) {
    const { homeCalls, log, notifications } = deps;
    this.checkAtHome = homeCalls.serve(homeNodeAccountCalls.checkRecipient, async ({ account }) => ({
      isDeleted:
        (await log.view(account, { inPassing: true, kinds: ['account'] })).get('account', account)?.deleted ?? false,
    }));
    this.announceAtHome = homeCalls.serve(homeNodeAccountCalls.announceShare, async ({ account, ...share }) => {
      await notifications.send(account, buildShareNotice(share));
      await this.attempt('fetch the names of a shared item', deps.fetchOwner(share.owner));
      return {};
    });
  }

  /** Returns why a share with this user would not work, as the end of a sentence about her, or undefined. */
  async findObstacle(owner: string, account: string): Promise<string | undefined> {
    if (isReadBlockedByDataPlacement(createReaderOf(account), owner, this.deps.community))
      return 'cannot open it, because your account is local-only and that one is not. Ask your administrator to make both local-only.';
    // A home that is down must not prevent sharing, and a share gives a deleted user nothing.
    const checked = await this.attempt('check the recipient of a share', this.checkAtHome({ account }));
    return checked?.isDeleted ? 'is not a valid Galaxy user.' : undefined;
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
