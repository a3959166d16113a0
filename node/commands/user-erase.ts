/** `galaxy-node user erase`: orders an erasure, or reports on one that was ordered before. See docs/ERASURE.md. */
import { z } from 'zod';
import type { AccountView } from '../../protocol/account/records.js';
import type { HolderStatus } from '../../protocol/calls/erasure.js';
import type { Tombstones } from '../../protocol/erasure/tombstones.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import type { ControlHandler } from '../../protocol/runtime/control.js';
import { defineErrors, isDomainError } from '../../protocol/runtime/errors.js';
import { counted } from '../../protocol/runtime/text/amounts.js';
import { Limit } from '../../protocol/runtime/waiting/limit.js';
import { entityIdSchema } from '../../protocol/wire/ids.js';
import type { Accounts } from '../accounts/accounts.js';
import type { AuditLog } from '../accounts/audit-log.js';
import { visitorsTakenAlongBy } from '../accounts/taking-along.js';
import type { LibraryHost } from '../data/libraries/library-finder.js';
import { rescueLibraries } from '../data/libraries/rescue.js';
import type { ErasureAuthority } from '../network/erasure/authority.js';
import { commandErrors, parseArguments } from './users.js';

const eraseErrors = defineErrors('erase', {
  'not-confirmed': {
    kind: 'bad-request',
    say: 'This would erase {login} (id {account}) and all data of the account at every holder; nothing was changed.',
    mend: 'Add --yes to do it. It cannot be undone.',
  },
  'has-libraries': {
    kind: 'conflict',
    say: '{login} owns {libraries}, which must get a new owner first; nothing was changed.',
    mend: 'Add --libraries-to with the address of another active user of the institution who is at home on this node.',
  },
  'log-incomplete': {
    kind: 'unavailable',
    say: "The libraries of {login} cannot be transferred, because the user's home did not send them; nothing was changed.",
    mend: 'Try again, or bring the account to this node with `galaxy-coordinator rehome`.',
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

export interface ErasureReport {
  id: string;
  /** Whether every holder has confirmed. Backups and `upgrade/` copies do not count. */
  complete: boolean;
  holders: HolderStatus[];
  /** By this run of the command. */
  librariesTransferred: number;
}

export interface UserEraseDeps {
  accounts: Pick<Accounts, 'byLogin' | 'heldByLogin' | 'isHome' | 'record'>;
  log: AccountLog;
  audit: Pick<AuditLog, 'record'>;
  clock: Clock;
  tombstones: Pick<Tombstones, 'has'>;
  isInDirectory: (account: string) => Promise<boolean>;
  authorityFor: (account: string) => ErasureAuthority;
  /** Fetches the newest entries of an account that is at home elsewhere. */
  refresh: (account: string) => Promise<void>;
  /** Disables or enables the account at its home. */
  setDisabled?: (account: string, disabled: boolean) => Promise<unknown>;
  libraryHost?: LibraryHost;
}

export function userEraseCommand(deps: UserEraseDeps): ControlHandler {
  // Two erasures at once could give libraries to a user who is being erased.
  const oneAtATime = new Limit(1);
  return async (args, _progress, signal): Promise<ErasureReport> => {
    const { tombstones, clock } = deps;
    const asked = parseArguments(eraseArgs, args);
    const id = await findAccount(deps, asked.login);
    const librariesTransferred = await oneAtATime.run(async () => (tombstones.has(id) ? 0 : order(deps, id, asked)));
    const authority = deps.authorityFor(id);
    const deadline = clock.monotonic() + WAIT_MS;
    let holders = await authority.holders(id);
    while (asked.wait && isAdvancing(holders) && clock.monotonic() < deadline) {
      await sleep(clock, POLL_MS, signal);
      // The order stands even if the coordinator goes away now, and the id must still be printed.
      holders = await authority.holders(id).catch(() => holders);
    }
    return { id, complete: holders.every(({ state }) => state === 'erased'), holders, librariesTransferred };
  };
}

function isAdvancing(holders: readonly HolderStatus[]): boolean {
  const states = new Set(holders.map(({ state }) => state));
  const areFilesHeldUp = states.has('unreachable') || states.has('older-version');
  return states.has('pending') || (states.has('records-erased') && !areFilesHeldUp);
}

/** An id wins over a public name that looks like one. Logs held for other homes may have outdated names and are ignored. */
async function findAccount({ accounts, log, tombstones, isInDirectory }: UserEraseDeps, name: string): Promise<string> {
  if (entityIdSchema.safeParse(name).success) {
    if (tombstones.has(name) || (await entryCount(log, name)) > 0 || (await isInDirectory(name))) return name;
  }
  const held = await accounts.heldByLogin(name);
  const account = held !== undefined && accounts.isHome(held) ? held : (await accounts.byLogin(name))?.account;
  if (account === undefined) throw commandErrors('no-user', { login: name });
  return account;
}

/** Makes every check before the first change. Returns the number of transferred libraries. */
async function order(deps: UserEraseDeps, account: string, asked: z.output<typeof eraseArgs>): Promise<number> {
  const { log, accounts } = deps;
  const authority = deps.authorityFor(account);
  const inRepository = await authority.check(account);
  await deps.refresh(account);
  if (inRepository.libraries > 0 && (await entryCount(log, account)) < inRepository.entries) {
    throw eraseErrors('log-incomplete', { login: asked.login });
  }
  const view = await log.view(account);
  const libraries = [...view.list('library')].length;
  const heir = asked.librariesTo === undefined ? undefined : await findAccount(deps, asked.librariesTo);
  // A library belongs to its curator's institution, whose roles its permissions name.
  const isColleague = (user: string) =>
    deps.libraryHost?.institutionOf(user) === deps.libraryHost?.institutionOf(account);
  const isOrphan = deps.libraryHost?.institutionOf(account) !== deps.libraryHost?.ownInstitution();
  const canInherit =
    heir !== undefined &&
    heir !== account &&
    accounts.isHome(heir) &&
    (isColleague(heir) || isOrphan) &&
    !(await accounts.record(heir)).deleted;
  if (libraries > 0 && !canInherit) {
    throw eraseErrors('has-libraries', { login: asked.login, libraries: counted(libraries, 'library', 'libraries') });
  }
  if (!asked.yes) throw eraseErrors('not-confirmed', { login: asked.login, account });

  if (libraries > 0 || [...view.list('libraryLink')].length > 0) await saveLibraries(deps, view, heir);
  // Work that the user did before signing in is also in the log of an anonymous account.
  for await (const visitor of visitorsTakenAlongBy(log, view)) {
    if (accounts.isHome(visitor)) await authority.order(visitor);
  }
  await authority.order(account);
  await deps.audit.record({ type: 'account', action: 'erased', owner: account, via: 'command' });
  return libraries;
}

/** Colleagues add nothing to the log of a disabled user, so only the uploads that already run have to be awaited. */
async function saveLibraries(deps: UserEraseDeps, view: AccountView, heir: string | undefined): Promise<void> {
  const { account } = view;
  const deadline = deps.clock.monotonic() + WAIT_MS;
  const wasDisabled = view.get('account', account)?.deleted ?? false;
  await deps.setDisabled?.(account, true);
  // The second pass takes what was submitted just before the user was disabled, and arrived during the first.
  for (let passes = 0; passes < 2; ) {
    try {
      await sleep(deps.clock, POLL_MS);
      await deps.refresh(account);
      await rescueLibraries(deps, account, heir);
      passes += 1;
    } catch (error) {
      if (isDomainError(error, 'libraries/not-ready') && deps.clock.monotonic() < deadline) continue;
      await deps.setDisabled?.(account, wasDisabled);
      throw error;
    }
  }
}

async function entryCount(log: AccountLog, account: string): Promise<number> {
  return Object.values(await log.vector(account)).reduce((sum, { seq }) => sum + seq, 0);
}
