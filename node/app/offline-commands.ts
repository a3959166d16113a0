/** Builds the user commands that work on the data folder of a stopped node. */

import { PasswordResetLinks } from '../accounts/auth/password-links.js';
import { OutgoingMailQueue } from '../accounts/mail/mail.js';
import { createUnprovedUserCommands, type UnprovedUserCommands } from '../commands/unproved-users.js';
import { createUserAdminHandlers, type UserAdminCommands } from '../commands/user-admin.js';
import {
  createInvitationCommands,
  createPasswordResetLinkCommands,
  createUserCommandHandlers,
  type InvitationCommands,
  type PasswordResetLinkCommands,
  type UserCreateAndPasswordCommands,
} from '../commands/users.js';
import type { NodeCore } from './core.js';
import { createInvitationLinker } from './invitation-links.js';

export function createOfflineUserCommands(
  core: NodeCore,
): UserCreateAndPasswordCommands &
  PasswordResetLinkCommands &
  InvitationCommands &
  UnprovedUserCommands &
  UserAdminCommands {
  const { options, accounts, leases, key, membership } = core;
  const { clock, logger } = core.runtime;
  const own =
    options.publicUrl === null || options.publicUrl === 'listen' ? `http://${options.listen}` : options.publicUrl;
  const passwords = new PasswordResetLinks({
    accounts,
    leases,
    signer: key,
    trust: core.sessionTrust,
    clock,
    log: logger,
    mail: new OutgoingMailQueue({ store: core.store, clock, log: logger, carrier: undefined }),
    elsewhere: () => core.neighbours.now.accountCalls,
    url: () => membership.record?.networkUrl ?? own,
  });
  return {
    ...createUserCommandHandlers(accounts),
    ...createPasswordResetLinkCommands(accounts, passwords),
    ...createInvitationCommands(
      accounts,
      createInvitationLinker(core, () => own),
    ),
    ...createUnprovedUserCommands(core),
    ...createUserAdminHandlers({
      accounts,
      mayHaveMoved: membership.record !== undefined,
      personalSources: core.fileSourceCatalog.deps.personal,
    }),
  };
}
