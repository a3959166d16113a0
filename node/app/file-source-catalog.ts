/** Builds the catalogue of file sources, and keeps it current with a node's options. Part of the composition root. */

import { getRecordedProof } from '../../protocol/account/address-proof.js';
import { isAnonymousAccount } from '../../protocol/account/kinds/account.js';
import { getShortNodeHash } from '../../protocol/account/needs.js';
import type { AccountRecord } from '../../protocol/account/records.js';
import { listAddedFolders } from '../../protocol/blobs/location-file.js';
import { needsEmailVerification } from '../accounts/admission/policy.js';
import type { UserStanding } from '../data/file-sources/catalog.js';
import { EMPTY_SOURCE_CONF, FileSourceCatalog, type FileSourceConf } from '../data/file-sources/catalog.js';
import { type CurrentUserNames, SourceNameRegistry } from '../data/file-sources/configured/name-registry.js';
import { PersonalSources } from '../data/file-sources/configured/personal-sources.js';
import { type FileSource, toLinkedFolderSources } from '../data/file-sources/file-sources.js';
import { getFileSourceDeps } from '../data/file-sources/source-access.js';
import { forgetSourceLogins } from '../data/file-sources/source-logins.js';
import { SourcePlaces } from '../data/file-sources/source-places.js';
import type { AdminFiles } from '../formats/admin-files.js';
import { logConfigProblems } from '../formats/config-problems.js';
import type { NodeOptions } from '../options.js';
import type { NodeCore } from './core.js';

const CONF_OPTIONS = ['uploads.fileSourcesConf', 'uploads.userFolder', 'uploads.fileSources'] as const;
const REGISTERED_AT_ONCE = 1000;

type CoreParts = Omit<NodeCore, 'fileSourceCatalog'>;

/** The catalogue has only `uploads.fileSources` until `followFileSourceConf` has run. */
export function createFileSourceCatalog(core: CoreParts): FileSourceCatalog {
  const { options, live, accounts, log, isOwnUser } = core;
  const { clock, logger } = core.runtime;
  const findRecord = async (account: string) => (await log.view(account)).get('account', account);
  const standingOf = async (account: string): Promise<UserStanding> => {
    const record = await findRecord(account);
    if (record && isAnonymousAccount(record)) return 'anonymous';
    return record && getRecordedProof(record) === 'none' ? 'stranger' : 'known';
  };
  const personal = new PersonalSources({
    registry: new SourceNameRegistry(core.store),
    currentNames: async (account) => getCurrentNames(core, await findRecord(account)),
    ...{ isOwnUser, clock, logger },
  });
  const places = new SourcePlaces({
    self: core.key.peerId,
    name: options.name,
    listMembers: () => core.membership.members?.list() ?? [],
    affiliations: core.institutions.affiliations,
    isOwnUser,
    findNode: (shortHash) => findNodeByHash(core, shortHash),
  });
  return new FileSourceCatalog(
    { membershipsOf: (account) => accounts.membershipsOf(account), standingOf, personal, places },
    live.follow(() => ({
      sources: options['uploads.fileSources'],
      linkedFolders: toLinkedFolderSources(options['uploads.linkedFolders']),
    })),
  );
}

/** The node at which a URI was chosen may have been lost and revoked since. */
export function findNodeByHash({ key, membership: { members } }: CoreParts, shortHash: string): string | undefined {
  if (getShortNodeHash(key.peerId) === shortHash) return key.peerId;
  const known = [...(members?.list() ?? []), ...(members?.revoked() ?? [])];
  return known.find(({ peerId }) => getShortNodeHash(peerId) === shortHash)?.peerId;
}

function getCurrentNames({ accounts }: CoreParts, record: AccountRecord | undefined): CurrentUserNames | undefined {
  if (record === undefined || isAnonymousAccount(record) || record.purged) return undefined;
  // An account whose address is in doubt may be a stranger's, who must not take a name either.
  return accounts.admission.isAddressInDoubt(record) ? {} : { email: record.email, username: record.username };
}

/** Returns the folders in which a node stores its own data. */
export function listOwnFolders(options: NodeOptions): string[] {
  const added = listAddedFolders(options.dataFolder).map(({ path }) => path);
  return [options.dataFolder, options['storage.sharedFolder'] ?? [], added].flat();
}

/** Returns the sources in the options, none of which may overlap the node's own folders. */
export function listOptionSources(options: NodeOptions): FileSource[] {
  return [...options['uploads.fileSources'], ...toLinkedFolderSources(options['uploads.linkedFolders'])];
}

/** Returns undefined if neither option is set. */
export async function readFileSourceConf(
  options: NodeOptions,
  nodeFile?: string,
  adminFiles?: AdminFiles,
): Promise<FileSourceConf | undefined> {
  const { 'uploads.fileSourcesConf': file, 'uploads.userFolder': userFolder } = options;
  if (file === null && userFolder === null) return undefined;
  const { loadFileSourceConf } = await import('../data/file-sources/configured/conf-file.js');
  const confOptions = {
    file,
    userFolder,
    environment: process.env,
    takenIds: options['uploads.fileSources'].map(({ id }) => id),
    ownPaths: [...listOwnFolders(options), ...(nodeFile === undefined ? [] : [nodeFile])],
    // An account without proof gets no folder, but whoever proves any address can choose any name.
    areNamesClaimable:
      options.allowRegistration !== false &&
      !options['accounts.providerOnly'] &&
      needsEmailVerification(options, 'user'),
  };
  return loadFileSourceConf(confOptions, undefined, adminFiles);
}

/** Reads the configuration now, and again whenever it may have changed. */
export async function followFileSourceConf(core: NodeCore): Promise<void> {
  const { options, live, log, fileSourceCatalog: catalog } = core;
  const { clock, logger, sources } = core.runtime;
  const forgetLogins = () =>
    forgetSourceLogins(getFileSourceDeps({ clock, options })).catch((error: unknown) =>
      logger.warn({ err: error }, 'failed to end the connections to file sources'),
    );
  core.lifecycle.add('connections to file sources', { stop: forgetLogins });
  const prepare = (next: NodeOptions) =>
    core.adminFiles.prepareChange(async (adminFiles) => {
      const conf =
        (await readFileSourceConf({ ...next, dataFolder: core.folder.path }, sources.file, adminFiles)) ??
        EMPTY_SOURCE_CONF;
      return () => {
        catalog.conf = conf;
        live.recompute();
        logConfigProblems(logger, conf.problems);
        return Promise.all([registerKnownUsers(core), forgetLogins()]);
      };
    });
  await (await prepare(options))();
  live.prepare(CONF_OPTIONS, prepare);
  live.onChange(['uploads.fileSourceTemplates', 'uploads.privateHosts'], forgetLogins);
  // A name must be registered before its account gives it up, even if the user has never opened a source.
  log.onApplied(({ entries }) => {
    for (const { account, type, payload } of entries) {
      const isNamed =
        type === 'account.created' ||
        (type === 'account.updated' && (payload.email ?? payload.username ?? payload.preferences) !== undefined);
      if (!isNamed || !catalog.needsNames) continue;
      catalog.deps.personal
        ?.namesOf(account)
        .catch((error: unknown) => logger.warn({ err: error, account }, "failed to register a user's names"));
    }
  });
}

/** Registers the names of this institution's users, if a source depends on them. */
export async function registerKnownUsers(core: NodeCore): Promise<void> {
  const registry = core.fileSourceCatalog.deps.personal?.deps.registry;
  if (registry === undefined || !core.fileSourceCatalog.needsNames) return;
  const users: [string, CurrentUserNames][] = [];
  for await (const { record } of core.accounts.homed.users(() => true)) {
    if (core.isOwnUser(record.id) && !registry.isComplete(record.id))
      users.push([record.id, getCurrentNames(core, record) ?? {}]);
    if (users.length >= REGISTERED_AT_ONCE) await registry.register(users.splice(0));
  }
  await registry.register(users);
}
