/** The coordinator's handlers for `/galaxy/directory/1`. Only an account's home node may change the account. */

import { PUBLISHED_RECORDS_INDEX_KEY } from '../../protocol/account/kind.js';
import { IMPORT_INDEX_SECTIONS } from '../../protocol/account/kinds/imported.js';
import {
  ACCOUNT_LEASES_PER_PAGE_MAX,
  type AccountDirectoryWireRecord,
  accountDirectoryCalls,
  DIRECTORY_ACCOUNTS_PER_CALL_MAX,
  SHARING_OWNERS_LISTED_MAX,
} from '../../protocol/calls/directory.js';
import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import { dataPlacementErrors } from '../../protocol/calls/placement.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { listSharingSections, readOwnerPage } from '../../protocol/log/owner-pages.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { institutionOfAccount } from '../../protocol/trust/institution.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { defineRpcHandler, serveCalls, withCallerCheck } from '../../protocol/wire/rpc.js';
import {
  type AccountDirectoryEntry,
  type CoordinatorAccountDirectory,
  getFailbackTarget,
  getPreferredHome,
} from '../directory/directory.js';
import type { GatewayBrowserSessions } from '../directory/sessions.js';
import { isArgon2idHashWithinCostLimits, type SignInPasswordVerifier } from '../directory/sign-in.js';
import type { HomeNodeAssigner } from '../homes/homes.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { AccountDirectoryRecovery } from '../repository/directory-recovery.js';
import type { UnreplicatedAccountChangeCounts } from '../repository/heads.js';
import type { CoordinatorWriteQuorumGuard } from '../standby/authority.js';
import type { AccountDirectoryChangeReplicator } from '../standby/second-machine.js';
import { FIELDS_FOR_PREVIOUS_RELEASE } from './previous-release.js';

const ACCOUNTS_SCANNED_MAX = 10_000;

export interface AccountDirectoryRpcDeps {
  host: Pick<P2pHost, 'handle'>;
  directory: CoordinatorAccountDirectory;
  registry: Pick<MemberNodeRegistry, 'get'>;
  members: Pick<NodeMembershipList, 'byNumber' | 'institutionOf'>;
  homes: HomeNodeAssigner;
  authority: Pick<CoordinatorWriteQuorumGuard, 'require'>;
  secondMachine: Pick<AccountDirectoryChangeReplicator, 'secure'>;
  /**
   * Whether the coordinator may serve the member's directory calls. False if the member may know a higher election
   * term, or hold changes that the directory lacks.
   */
  mayAnswer: (peer: string) => boolean;
  sessions: GatewayBrowserSessions;
  signIn: SignInPasswordVerifier;
  reminders: AccountDirectoryRecovery;
  /** Returns the account's unreplicated changes that are stranded on other nodes. */
  waiting: (
    account: string,
    except: string,
  ) => Promise<({ name: string; isRevoked?: boolean } & UnreplicatedAccountChangeCounts)[]>;
  /** Returns the repository's account log. Available once the repository has started. */
  logs: () => Pick<AccountLog, 'ownerOf' | 'listedFor'>;
  clock: Clock;
  log: Logger;
}

export async function serveAccountDirectoryRpc(deps: AccountDirectoryRpcDeps): Promise<void> {
  const { directory, sessions } = deps;

  const requireHome = async (account: string, peer: string): Promise<AccountDirectoryEntry> => {
    const found = await directory.byId(account);
    if (found === undefined) throw accountDirectoryErrors('not-found');
    if (found.home !== peer) throw accountDirectoryErrors('not-home', { account });
    return found;
  };
  const message = (account: AccountDirectoryEntry, peer: string): AccountDirectoryWireRecord => ({
    account: account.account,
    email: account.email,
    username: account.username,
    passwordHash: account.home === peer ? account.passwordHash : '',
    home: account.home,
    epoch: account.epoch,
    ...(account.origin === undefined ? {} : { origin: account.origin }),
  });
  const found = (account: AccountDirectoryEntry | undefined, peer: string) => ({
    account: account === undefined ? null : message(account, peer),
  });

  const secure = (ns: string, key: string, isNewName = false) =>
    mapStandbyErrors(deps.secondMachine.secure([{ ns, key }], isNewName ? 'exclusive' : 'mergeable'));
  const calls = [
    defineRpcHandler(accountDirectoryCalls.claim, async (claim, { peer }) => {
      assertHash(claim.passwordHash);
      // A draining node must not create accounts that it would then have to hand over.
      const state = deps.registry.get(peer)?.record.state;
      if (state === 'draining' || state === 'drained') throw accountDirectoryErrors('away');
      await mapStandbyErrors(deps.authority.require('name'));
      const account = await directory.claim(claim, peer);
      await secure(COORDINATOR_STORE_NAMESPACES.accounts, account.account, true);
      return {
        account: message(account, peer),
        lease: directory.lease(account),
        handOff: sessions.issueHandOff(account.account),
      };
    }),
    defineRpcHandler(accountDirectoryCalls.find, async ({ login }, { peer }) =>
      found(await directory.find(login), peer),
    ),
    defineRpcHandler(accountDirectoryCalls.byId, async ({ account }, { peer }) =>
      found(await directory.byId(account), peer),
    ),
    defineRpcHandler(accountDirectoryCalls.byKeyHash, async ({ hash }, { peer }) => ({
      ...found(await directory.byKeyHash(hash), peer),
      revoked: await directory.isKeyRevoked(hash),
    })),
    defineRpcHandler(accountDirectoryCalls.signIn, async ({ login, password }, { peer }) => {
      const account = await deps.signIn.check(login, password, peer);
      return {
        account: message(account, peer),
        handOff: sessions.issueHandOff(account.account, true, account.sessionsAfter),
      };
    }),
    defineRpcHandler(accountDirectoryCalls.handOff, async ({ account }, { peer }) => {
      const { sessionsAfter } = await requireHome(account, peer);
      return { handOff: sessions.issueHandOff(account, undefined, sessionsAfter) };
    }),
    defineRpcHandler(accountDirectoryCalls.pagePass, async ({ claims, lifetimeMs }, { peer }) => {
      await requireHome(claims.account, peer);
      return { pass: sessions.issuePagePass(claims, lifetimeMs) };
    }),
    defineRpcHandler(accountDirectoryCalls.putKey, async ({ isReminder, ...key }, { peer }) => {
      await requireHome(key.account, peer);
      const isKnown = key.revoked ? await directory.isKeyRevoked(key.hash) : await directory.byKeyHash(key.hash);
      await directory.putKey(key);
      // Replicate the API key even if it is already stored, because an earlier request may have failed before
      // replicating it. Skip that only if the home is resending an acknowledged key (`isReminder`).
      if (!isKnown || !isReminder) await secure(COORDINATOR_STORE_NAMESPACES.keys, key.hash);
      return {};
    }),
    defineRpcHandler(accountDirectoryCalls.revocations, async ({ account, hashes }, { peer }) => {
      const { sessionsAfter } = await requireHome(account, peer);
      const revoked = [];
      for (const hash of hashes) if (await directory.isKeyRevoked(hash)) revoked.push(hash);
      return { revoked, sessionsNotBefore: sessionsAfter };
    }),
    defineRpcHandler(accountDirectoryCalls.update, async ({ account, change, endSessions = false }, { peer }) => {
      await requireHome(account, peer);
      if (change.passwordHash !== undefined) assertHash(change.passwordHash);
      const isNewName = change.email !== undefined || change.username !== undefined;
      if (isNewName) await mapStandbyErrors(deps.authority.require('name'));
      const updated = await directory.update(account, change, { endSessions });
      await secure(COORDINATOR_STORE_NAMESPACES.accounts, account, isNewName);
      return { account: message(updated, peer), ...(endSessions && FIELDS_FOR_PREVIOUS_RELEASE.endedSessions) };
    }),
    defineRpcHandler(accountDirectoryCalls.prefer, async ({ account, node }, { peer }) => {
      const before = await requireHome(account, peer);
      if (node === undefined) return { preferred: getPreferredHome(before) ?? peer };
      if (deps.registry.get(node)?.record.state !== 'serving') throw accountDirectoryErrors('no-such-node');
      deps.homes.requireAllowed(before, node);
      await deps.homes.choices.make(node, (choice) => {
        choice.claim(account);
        return choice.apply(account, () => directory.prefer(account, node));
      });
      return { preferred: node };
    }),
    defineRpcHandler(accountDirectoryCalls.recall, async ({ account }, { peer }) => {
      await recall(deps, account, peer);
      return {};
    }),
    defineRpcHandler(accountDirectoryCalls.restore, async ({ lease, ...claim }, { peer }) => {
      assertHash(claim.passwordHash);
      return { account: message(await deps.reminders.held(peer, claim, lease), peer) };
    }),
    defineRpcHandler(accountDirectoryCalls.wentOn, async ({ account, epoch, home }, { peer }) => {
      await deps.reminders.gone(peer, account, { epoch, home });
      return {};
    }),
    defineRpcHandler(accountDirectoryCalls.ownerOf, async ({ id }) => ({
      account: (await deps.logs().ownerOf(id)) ?? null,
    })),
    defineRpcHandler(accountDirectoryCalls.sharedWith, async ({ account, kind, after }, { peer }) => {
      await requireHome(account, peer);
      return readOwnerPage(deps.logs(), listSharingSections(account, kind), SHARING_OWNERS_LISTED_MAX, after);
    }),
    defineRpcHandler(accountDirectoryCalls.published, ({ kind, after }) => {
      const sections = listSharingSections(PUBLISHED_RECORDS_INDEX_KEY, kind);
      return readOwnerPage(deps.logs(), sections, SHARING_OWNERS_LISTED_MAX, after);
    }),
    defineRpcHandler(accountDirectoryCalls.homes, async ({ accounts }) => ({
      homes: await Promise.all(accounts.map(async (id) => (await directory.byId(id))?.home ?? null)),
    })),
    defineRpcHandler(accountDirectoryCalls.importLogs, async ({ after }) => {
      const { owners, next } = await readOwnerPage(
        deps.logs(),
        IMPORT_INDEX_SECTIONS,
        DIRECTORY_ACCOUNTS_PER_CALL_MAX,
        after,
      );
      return { logs: owners, next };
    }),
    defineRpcHandler(accountDirectoryCalls.libraryLogs, async ({ libraries, after }) => {
      const sections = libraries.map((library) => [library, 'libraryLink'] as const);
      const { owners, next } = await readOwnerPage(deps.logs(), sections, DIRECTORY_ACCOUNTS_PER_CALL_MAX, after);
      return { logs: owners, next };
    }),
    defineRpcHandler(accountDirectoryCalls.remoteUsers, async ({ after }, { peer }) => {
      const { members } = deps;
      const institution = members.institutionOf(peer);
      if (institution === undefined) throw accountDirectoryErrors('away');
      const accounts: string[] = [];
      let scanned = 0;
      for await (const one of directory.accounts(after)) {
        if (one.home !== peer && institutionOfAccount(one, members) === institution) accounts.push(one.account);
        scanned += 1;
        if (accounts.length === DIRECTORY_ACCOUNTS_PER_CALL_MAX || scanned === ACCOUNTS_SCANNED_MAX)
          return { accounts, next: one.account };
      }
      return { accounts };
    }),
    defineRpcHandler(accountDirectoryCalls.waiting, async ({ account }, { peer }) => {
      await requireHome(account, peer);
      return { waiting: await deps.waiting(account, peer) };
    }),
    defineRpcHandler(accountDirectoryCalls.leases, async ({ after }, { peer }) => {
      const leases = [];
      for await (const id of directory.homedAt(peer, after)) {
        if (leases.length === ACCOUNT_LEASES_PER_PAGE_MAX) return { leases, more: true };
        const account = await directory.byId(id);
        if (account?.home !== peer) continue;
        const lease = { account: id, epoch: account.epoch, lease: directory.lease(account) };
        leases.push({ ...lease, ...getFailbackTarget(account) });
      }
      return { leases, more: false };
    }),
    defineRpcHandler(accountDirectoryCalls.locate, async ({ account: id }) => {
      const account = await directory.byId(id);
      if (account === undefined) throw accountDirectoryErrors('not-found');
      const { account: now, home, retryAfterMs, reasons } = await deps.homes.resolve(account);
      return {
        home: now.home,
        epoch: now.epoch,
        serves: home !== undefined,
        retryAfterMs,
        reasons: reasons.slice(0, 64).map((reason) => reason.slice(0, 500)),
      };
    }),
  ];
  const checkCaller = (peer: string) => {
    if (!deps.mayAnswer(peer)) throw accountDirectoryErrors('away');
  };
  await serveCalls(deps, 'directory', withCallerCheck(calls, checkCaller));
}

/** Converts standby errors to `directory/away`, which nodes handle like an outage. */
async function mapStandbyErrors(work: Promise<void>): Promise<void> {
  try {
    await work;
  } catch (cause) {
    throw isDomainError(cause) && cause.code.startsWith('standby/')
      ? accountDirectoryErrors('away', {}, { cause })
      : cause;
  }
}

async function recall({ directory, members, registry, homes }: AccountDirectoryRpcDeps, id: string, peer: string) {
  const account = await directory.byId(id);
  if (account === undefined) throw accountDirectoryErrors('not-found');
  const institution = institutionOfAccount(account, members);
  if (institution === undefined || institution !== members.institutionOf(peer)) {
    throw dataPlacementErrors('not-own-user', { login: account.username });
  }
  if (account.home === peer) return;
  const node = registry.get(peer);
  if (node?.record.state !== 'serving' || node.awayUntil !== undefined) {
    throw dataPlacementErrors('forbidden', { reason: 'this node is leaving and cannot accept accounts' });
  }
  await homes.move(account, peer, 'its institution recalled it');
}

function assertHash(passwordHash: string): void {
  if (!isArgon2idHashWithinCostLimits(passwordHash)) throw accountDirectoryErrors('bad-hash');
}
