/**
 * Handler of `galaxy-node user erase`: starts an erasure, or reports the progress of an earlier one. See
 * docs/operate/erasure.md.
 */
import { z } from 'zod';
import type { AccountView } from '../../protocol/account/records.js';
import type { ErasureKeptFiles, HolderAccountErasureStatus } from '../../protocol/calls/erasure.js';
import type { AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { defineErrors, isDomainError } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { entityIdSchema } from '../../protocol/wire/ids.js';
import type { Accounts } from '../accounts/accounts.js';
import { findMergedAnonymousAccounts } from '../accounts/anonymous-data-copy.js';
import type { AuditLog } from '../accounts/audit-log.js';
import type { MultiAccountLibraryServices } from '../data/libraries/library-finder.js';
import { moveLibrariesBeforeErasure } from '../data/libraries/rescue.js';
import type { AccountErasureAuthority } from '../network/erasure/authority.js';
import { nodeCliCommandErrors, parseControlCommandArguments } from './users.js';

const eraseErrors = defineErrors('erase', {
  'not-confirmed': {
    kind: 'bad-request',
    say: 'This would erase {login} (id {account}) and all data of the account at every holder; nothing was changed.',
    mend: 'Add --yes to confirm. An erasure cannot be undone.',
  },
  'has-libraries': {
    kind: 'conflict',
    say: '{login} owns {libraries}, which must get a new owner first; nothing was changed.',
    mend: 'Add --libraries-to with the e-mail address of another active user of the institution whose home is this node.',
  },
  'log-incomplete': {
    kind: 'unavailable',
    say: "The libraries of {login} cannot be transferred, because the user's home node did not send them; nothing was changed.",
    mend: 'Try again, or move the account to this node with `galaxy-coordinator rehome`.',
  },
});

const login = z.string().max(320);
const eraseArgs = z.object({
  login,
  yes: z.boolean().default(false),
  wait: z.boolean().default(false),
  librariesTo: login.optional(),
});
const WAIT_MS = 30_000;
const POLL_MS = 500;

export interface AccountErasureReport {
  id: string;
  /** Whether every holder has confirmed the erasure. Copies in backups and `upgrade/` folders are not covered. */
  complete: boolean;
  holders: HolderAccountErasureStatus[];
  /** Absent on a single node, and null if the coordinator did not report them. They do not affect `complete`. */
  keptFiles?: ErasureKeptFiles | null | undefined;
  /** Number of data libraries that this run of the command transferred to a new owner. */
  librariesTransferred: number;
}

export interface UserEraseDeps {
  accounts: Pick<Accounts, 'byLogin' | 'heldByLogin' | 'isHome' | 'record'>;
  log: AccountLog;
  audit: Pick<AuditLog, 'record'>;
  clock: Clock;
  tombstones: Pick<AccountTombstoneStore, 'has'>;
  isInDirectory: (account: string) => Promise<boolean>;
  authorityFor: (account: string) => AccountErasureAuthority;
  /** Fetches the newest log entries of an account whose home is another node. */
  refresh: (account: string) => Promise<void>;
  /** Disables or enables the account at its home. */
  setDisabled: (account: string, disabled: boolean) => Promise<unknown>;
  libraryHost: MultiAccountLibraryServices;
}

export function createUserEraseHandler(deps: UserEraseDeps): ControlCommandHandler {
  // Two erasures at once could give libraries to a user who is being erased.
  const oneAtATime = new Semaphore(1);
  return async (args, _progress, signal): Promise<AccountErasureReport> => {
    const { tombstones, clock } = deps;
    const request = parseControlCommandArguments(eraseArgs, args);
    const id = await findAccount(deps, request.login);
    const librariesTransferred = await oneAtATime.run(async () => (tombstones.has(id) ? 0 : order(deps, id, request)));
    const authority = deps.authorityFor(id);
    const deadline = clock.monotonic() + WAIT_MS;
    let holders = await authority.holders(id);
    while (request.wait && isAdvancing(holders) && clock.monotonic() < deadline) {
      await sleep(clock, POLL_MS, signal);
      // Ignore a coordinator outage: the erasure order remains valid, and the account id must still be printed.
      holders = await authority.holders(id).catch(() => holders);
    }
    const keptFiles = await authority.countKeptFiles?.(id).catch(() => null);
    const complete = holders.every(({ state }) => state === 'erased');
    return { id, complete, holders, keptFiles, librariesTransferred };
  };
}

function isAdvancing(holders: readonly HolderAccountErasureStatus[]): boolean {
  const states = new Set(holders.map(({ state }) => state));
  const areFilesHeldUp = states.has('unreachable') || states.has('older-version');
  return states.has('pending') || (states.has('records-erased') && !areFilesHeldUp);
}

/**
 * Resolves an id or login to an account, preferring an id over a similar name. Replicated logs are ignored, because
 * their names may be outdated.
 */
async function findAccount({ accounts, log, tombstones, isInDirectory }: UserEraseDeps, name: string): Promise<string> {
  if (entityIdSchema.safeParse(name).success) {
    if (tombstones.has(name) || (await entryCount(log, name)) > 0 || (await isInDirectory(name))) return name;
  }
  const held = await accounts.heldByLogin(name);
  const account = held !== undefined && accounts.isHome(held) ? held : (await accounts.byLogin(name))?.account;
  if (account === undefined) throw nodeCliCommandErrors('no-user', { login: name });
  return account;
}

/**
 * Validates everything, then transfers the libraries and orders the erasure. Returns the number of libraries
 * transferred.
 */
async function order(deps: UserEraseDeps, account: string, request: z.output<typeof eraseArgs>): Promise<number> {
  const { log, accounts } = deps;
  const authority = deps.authorityFor(account);
  const inRepository = await authority.check(account);
  await deps.refresh(account);
  if (inRepository.libraries > 0 && (await entryCount(log, account)) < inRepository.entries) {
    throw eraseErrors('log-incomplete', { login: request.login });
  }
  const view = await log.view(account);
  const libraries = [...view.list('library')].length;
  const newOwner = request.librariesTo === undefined ? undefined : await findAccount(deps, request.librariesTo);
  // The new owner must be in the same institution, because a library's permissions refer to that institution's roles.
  const isColleague = (user: string) =>
    deps.libraryHost.institutionOf(user) === deps.libraryHost.institutionOf(account);
  const isOrphan = deps.libraryHost.institutionOf(account) !== deps.libraryHost.ownInstitution();
  const canInherit =
    newOwner !== undefined &&
    newOwner !== account &&
    accounts.isHome(newOwner) &&
    (isColleague(newOwner) || isOrphan) &&
    !(await accounts.record(newOwner)).deleted;
  if (libraries > 0 && !canInherit) {
    throw eraseErrors('has-libraries', {
      login: request.login,
      libraries: pluralise(libraries, 'library', 'libraries'),
    });
  }
  if (!request.yes) throw eraseErrors('not-confirmed', { login: request.login, account });

  if (libraries > 0 || [...view.list('libraryLink')].length > 0) await saveLibraries(deps, view, newOwner);
  // Work that the user did before signing in is also in the log of an anonymous account.
  for await (const visitor of findMergedAnonymousAccounts(log, view)) {
    if (accounts.isHome(visitor)) await authority.order(visitor);
  }
  await authority.order(account);
  await deps.audit.record({ type: 'account', action: 'erased', owner: account, via: 'command' });
  return libraries;
}

/**
 * Disables the user, which stops other users from adding to the libraries, then waits for running uploads and transfers
 * the libraries.
 */
async function saveLibraries(deps: UserEraseDeps, view: AccountView, newOwner: string | undefined): Promise<void> {
  const { account } = view;
  const deadline = deps.clock.monotonic() + WAIT_MS;
  const wasDisabled = view.get('account', account)?.deleted ?? false;
  await deps.setDisabled(account, true);
  // Transfer the libraries twice, to pick up items that were submitted just before the user was disabled and arrived
  // during the first transfer.
  for (let passes = 0; passes < 2;) {
    try {
      await sleep(deps.clock, POLL_MS);
      await deps.refresh(account);
      await moveLibrariesBeforeErasure(deps, account, newOwner);
      passes += 1;
    } catch (error) {
      if (isDomainError(error, 'libraries/not-ready') && deps.clock.monotonic() < deadline) continue;
      await deps.setDisabled(account, wasDisabled);
      throw error;
    }
  }
}

async function entryCount(log: AccountLog, account: string): Promise<number> {
  return Object.values(await log.vector(account)).reduce((sum, { seq }) => sum + seq, 0);
}
