/** Builds the finders of what a member's drain would leave unreachable. Part of the composition root. */

import { fingerprintToolOrReference, withoutToolCodeFingerprint } from '../../protocol/account/catalog.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { drainErrors } from '../network/drain/errors.js';
import {
  findAnonymousData,
  findInstitutionSecrets,
  findStrandedAccounts,
  findUsedProviders,
} from '../network/drain/leftovers/accounts.js';
import {
  findDeferredDatasets,
  findLinkedFiles,
  findNestedBackups,
  findUserFolders,
} from '../network/drain/leftovers/files.js';
import type { DrainLeftoverFinder, DrainLeftoverFinders } from '../network/drain/leftovers/leftovers.js';
import { findInstitutionExports, findNeededTools } from '../network/drain/leftovers/work.js';
import { registerPreJoinAccounts } from '../network/homes/claims.js';
import type { HolderAbsenceMonitor } from '../network/replication/holder-watch.js';
import { listHoldersWithinInstitution } from '../network/replication/holders.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { ToolReportingServices } from './member-fit.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';

export interface DrainLeftoverServices {
  network: NodePeerNetwork;
  holders: HolderAbsenceMonitor;
  fit: ToolReportingServices;
}

export function createDrainLeftoverFinders(
  deps: JoinedNodeServicesDeps,
  parts: DrainLeftoverServices,
): DrainLeftoverFinders {
  const { core, domain, record } = deps;
  const { log, leases, store, options, fileSourceCatalog: catalog } = core;
  const { network, holders } = parts;
  const willMove = (account: string) => (leases.current(account)?.epoch ?? 0) > 0;
  /** Lists the institution's other nodes that serve. One that is down or draining may never take anything over. */
  const listSuccessors = () =>
    listHoldersWithinInstitution(record.name, holders.list())
      .filter(({ peer, serving }) => serving && network.peers.status(peer)?.routable)
      .map(({ peer }) => peer);
  const unlessSucceeded = (find: DrainLeftoverFinder): DrainLeftoverFinder =>
    async function* (search) {
      if (listSuccessors().length === 0) yield* find(search);
    };
  return {
    async *'stranded-accounts'({ isStarted, signal }) {
      // The user may have chosen a free address since the last attempt, or the node may have joined a moment ago.
      if (!isStarted && network.registration.registered) {
        const { localDirectory: own, runtime } = core;
        const claims = { store, own, network: network.directory, leases, log, logger: runtime.logger };
        await registerPreJoinAccounts(claims, { has: willMove });
      }
      yield* findStrandedAccounts(core, signal);
    },
    'anonymous-data': ({ signal }) => findAnonymousData(core, signal),
    'linked-files': ({ signal }) => findLinkedFiles(log, core.key.peerId, signal),
    'deferred-datasets': unlessSucceeded(async function* ({ signal }) {
      if (catalog.places !== undefined) yield* findDeferredDatasets(log, catalog.places, signal);
    }),
    'user-folders': unlessSucceeded(async function* ({ signal }) {
      const { personal } = catalog.deps;
      const sources = catalog.conf.sources.filter(({ folder, userFields }) => folder && userFields.length > 0);
      if (personal === undefined || sources.length === 0) return;
      yield* findUserFolders(log, (account) => personal.listFilledFolders(account, sources), signal);
    }),
    async *'source-secrets'({ signal }) {
      if (!domain.institutionKeys.areSharedWith(listSuccessors())) yield* findInstitutionSecrets(core, signal);
    },
    async *'sign-in'({ signal }) {
      const successors = listSuccessors();
      const { vouched } = core.accounts;
      if (vouched.isOffered && !successors.some((peer) => network.peers.status(peer)?.signInUrl)) {
        const { length } = (await vouched.list()).filter(({ state }) => state === 'active' || state === 'expected');
        if (length > 0) yield { key: 'directory', text: `${pluralise(length, 'user')} of the LDAP directory or proxy` };
      }
      // Nodes do not announce their providers, so another node of the institution is taken to have the same.
      if (successors.length === 0) yield* findUsedProviders(core, options['openid.providers'], signal);
    },
    exports: unlessSucceeded(({ signal }) => findInstitutionExports({ log, willMove }, signal)),
    'needed-tools': createNeededToolFinder(deps, parts, willMove),
    backups: () => findNestedBackups(core.folder.path),
  };
}

function createNeededToolFinder(
  { core, domain }: JoinedNodeServicesDeps,
  { fit: { calls, reporter }, holders }: DrainLeftoverServices,
  willMove: (account: string) => boolean,
): DrainLeftoverFinder {
  return (search) =>
    findNeededTools(
      {
        log: core.log,
        willMove,
        listRunning: () => domain.jobs.running().map(({ job }) => job),
        isInstalled: (need) => reporter.catalog.has(withoutToolCodeFingerprint(fingerprintToolOrReference(need))),
        findUnique: async (needs) => {
          // Without another node no account moves, and the drain reports that instead.
          if (!holders.list().some(({ kind, serving }) => kind === 'node' && serving)) return [];
          try {
            if (!calls.isAvailable()) throw drainErrors('away');
            const unique = await calls.unique(needs, search.signal);
            return search.isStarted || unique.unknown === 0 ? unique.needs : [];
          } catch (error) {
            if (search.isStarted || !isDomainError(error)) throw error;
            return [];
          }
        },
      },
      search,
    );
}
