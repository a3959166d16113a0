/**
 * Builds the node's services for erasing accounts. Any service that stores user data outside the account log must be
 * added to `eraseLocalState`.
 */
import { accountErasureErrors } from '../../protocol/calls/erasure.js';
import { ErasedAccountBlobList } from '../../protocol/erasure/erased-files.js';
import { AccountEraser, type AccountErasureHooks, getUnerasedBackupInfo } from '../../protocol/erasure/eraser.js';
import { readEmailFromLog } from '../../protocol/erasure/log-rows.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { deleteRows, keyRangeForId } from '../../protocol/runtime/store/delete-rows.js';
import { raceWithAbortSignal, runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { runAdminActionOnUser } from '../accounts/administration/user-actions.js';
import { LOGIN_NAME_DB_NAMESPACES } from '../accounts/local-directory.js';
import { createUserEraseHandler } from '../commands/user-erase.js';
import { forgetSourceLogins } from '../data/file-sources/source-logins.js';
import { eraseHostKeys, getFileSourceDeps } from '../data/file-sources/sources.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';
import { createSingleNodeErasureAuthority } from '../network/erasure/authority.js';
import { removeErasedAccountFromShares } from '../network/erasure/shares.js';
import type { NodeCore } from './core.js';
import type { NodeFeatureServices } from './services.js';

/** How long one erasure attempt waits for the account's uploads, jobs and bulk changes to stop. */
const WORK_WAIT_MS = 30_000;

export type AccountErasureServices = ReturnType<typeof createNodeAccountErasureServices>;

export function createNodeAccountErasureServices(core: NodeCore, domain: NodeFeatureServices, isPaused: () => boolean) {
  const { store, log, blobs, tombstones, accounts, neighbours, membership, lifecycle } = core;
  const { clock, logger } = core.runtime;
  const files = new ErasedAccountBlobList({ store, log: () => log });
  const untouched = () => getUnerasedBackupInfo(core.folder);
  const self = () => ({ peerId: core.key.peerId, name: 'this node', untouched: untouched() });
  const local = createSingleNodeErasureAuthority({ tombstones, files, self, clock });
  const authorityFor = (account: string) => {
    const known = tombstones.get(account);
    const isLocal = known === undefined ? membership.record === undefined : known.token === undefined;
    const authority = isLocal ? local : neighbours.now.erasures;
    if (authority === undefined)
      throw accountErasureErrors('no-coordinator', { reason: 'this node is still connecting' });
    return authority;
  };
  const holder: AccountErasureHooks = {
    personalKeys: LOGIN_NAME_DB_NAMESPACES,
    forget: (account, signal) => eraseLocalState(core, domain, files, account, signal),
    finishRecords: async (account) => {
      if (isPaused()) return false;
      await eraseMemberships(core, domain, account);
      await removeErasedAccountFromShares({ log, leases: core.leases }, account);
      // A drain that began meanwhile may have blocked the writes again.
      return !isPaused();
    },
    unsharedFiles: async (account, ...rest) =>
      isPaused() ? null : authorityFor(account).unsharedFiles(account, ...rest),
    isNeeded: (blob) => domain.judges.isNeeded(blob),
    busySince: () => domain.jobs.busySince(),
    finish: async (account) => {
      // An import's file cache has no owners, but holds the names and checksums of the files that are now gone.
      await deleteRows(store, NODE_DATABASE_NAMESPACES.importedFiles, {}, (_file, value) =>
        (JSON.parse(value) as { blobs: string[] }).blobs.some((blob) => !blobs.has(blob)),
      );
      await files.drop(account);
    },
  };
  const eraser = lifecycle.add(
    'eraser',
    new AccountEraser({
      tombstones,
      files,
      store,
      log: () => log,
      blobs: () => blobs,
      usage: domain.usage,
      holder,
      clock,
      logger,
    }),
  );
  const command = createUserEraseHandler({
    accounts,
    log,
    tombstones,
    authorityFor,
    audit: core.audit,
    clock,
    isInDirectory: async (account) => (await neighbours.directory.byId(account)) !== undefined,
    libraryHost: domain.libraryHost,
    setDisabled: (account, disabled) => runAdminActionOnUser({ accounts }, account, { type: 'disable', disabled }),
    refresh: (account) => neighbours.now.otherHomes.refresh(account, 0),
  });
  return { eraser, files, untouched, isPaused, command };
}

async function eraseMemberships({ accounts }: NodeCore, { courses }: NodeFeatureServices, account: string) {
  await accounts.administration.erase(account);
  await courses.erase(account);
}

async function eraseLocalState(
  core: NodeCore,
  domain: NodeFeatureServices,
  files: ErasedAccountBlobList,
  account: string,
  signal: AbortSignal,
) {
  const { store, log } = core;
  await core.leases.erase(account);
  await core.guests.forget(account);
  await core.localDirectory.erase(account);
  await eraseMemberships(core, domain, account);
  domain.scheduler.release(account);
  await runWithTimeout(core.runtime.clock, WORK_WAIT_MS, signal, async (limit) => {
    await raceWithAbortSignal(domain.archiveExports.release(account), limit);
    await raceWithAbortSignal(domain.uploads.erase(account), limit);
    await domain.jobs.erase(account, (outputs) => files.add(account, outputs), limit);
    // Another user's import may still be writing references to the erased account's files.
    await raceWithAbortSignal(domain.changes.whenAllWritten(), limit);
  });
  await runWithTimeout(core.runtime.clock, WORK_WAIT_MS, signal, (limit) =>
    raceWithAbortSignal(core.fileSourceCatalog.erase(account), limit),
  );
  const sourceDeps = getFileSourceDeps({ clock: core.runtime.clock, options: core.options });
  await eraseHostKeys(sourceDeps, account);
  await forgetSourceLogins(sourceDeps, account);
  domain.datasets.peeks.clear();
  await domain.landings.erase(account);
  await domain.volunteers.erase(account);
  await domain.suspects.erase(account);
  const address = await readEmailFromLog(store, account);
  if (address) await domain.mail.erase(address);
  await domain.imports.erase(account, address);
  await deleteRows(store, NODE_DATABASE_NAMESPACES.changes, keyRangeForId(account));
  await deleteRows(store, NODE_DATABASE_NAMESPACES.unmerged, keyRangeForId(account));
  await deleteRows(store, NODE_DATABASE_NAMESPACES.jobNotices, {}, (_notice, owner) => owner === account);
  await store.commit([{ ns: NODE_DATABASE_NAMESPACES.repairedRoles, key: account, delete: true }]);
  await removeErasedAccountFromShares({ log, leases: core.leases }, account).catch((error: unknown) => {
    // A drain can leave the log of a shared item's owner read-only. The erased user's records must still be deleted,
    // so `finishRecords` retries the removal from the sharing lists later.
    if (!isDomainError(error, 'log/sealed')) throw error;
  });
  for await (const page of files.pages(account)) await domain.judges.release(page);
}
