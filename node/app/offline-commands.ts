/** Builds the user commands that work on the data folder of a stopped node. */

import { PasswordLinks } from '../accounts/auth/password-links.js';
import { Mail } from '../accounts/mail/mail.js';
import { type UserAdminCommands, userAdminCommands } from '../commands/user-admin.js';
import { type LinkCommands, linkCommands, type UserCommands, userCommands } from '../commands/users.js';
import type { NodeCore } from './core.js';

export function offlineCommands(core: NodeCore): UserCommands & LinkCommands & UserAdminCommands {
  const { options, accounts, leases, key, membership } = core;
  const { clock, logger } = core.runtime;
  const own =
    options.publicUrl === null || options.publicUrl === 'listen' ? `http://${options.listen}` : options.publicUrl;
  const passwords = new PasswordLinks({
    accounts,
    leases,
    signer: key,
    trust: core.sessionTrust,
    clock,
    log: logger,
    mail: new Mail({ store: core.store, clock, log: logger, carrier: undefined }),
    elsewhere: () => core.neighbours.now.accountCalls,
    url: () => membership.record?.networkUrl ?? own,
  });
  return {
    ...userCommands(accounts),
    ...linkCommands(accounts, passwords),
    ...userAdminCommands({ accounts, mayHaveMoved: membership.record !== undefined }),
  };
}
