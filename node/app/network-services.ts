/**
 * Builds replication, the drain and the switch from standalone node to member. Every node has them, because it can join
 * a network while it runs. Called by node.ts.
 */

import { mayShareFolder } from '../../protocol/blobs/shared-folder.js';
import { serveHttpTunnelStream } from '../../protocol/wire/http-tunnel.js';
import { summariseSignUpRules } from '../accounts/admission/policy.js';
import { listAnonymousAccounts } from '../accounts/anonymous-users.js';
import { hasUnsharedKey } from '../accounts/url-secrets/url-secrets.js';
import type { ApiServer } from '../api/server.js';
import { getReaderRefusal } from '../api/site/visitor-pages.js';
import type { JobManager } from '../jobs/manager.js';
import { countUnreplicatedWork } from '../network/away/absence.js';
import { NodeDrainService } from '../network/drain/drain.js';
import type { DrainIncomingDataGate } from '../network/drain/gate.js';
import { waitUntilPagesStopPolling } from '../network/drain/quiet.js';
import { DrainReceiptFile } from '../network/drain/receipt-file.js';
import type { JoinedNetworkRecord } from '../network/network-record.js';
import { ReplicationLedger } from '../network/replication/ledger.js';
import { ReplicationDurabilityTracker } from '../network/replication/replication.js';
import { WriteReplicationWaiter } from '../network/replication/second-holder.js';
import { NodeRiskReporter } from '../status/risk.js';
import { getSignInUrl } from './account-services.js';
import type { NodeCore } from './core.js';
import type { AccountErasureServices } from './erasure.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';
import { isStoredBy } from './missing-files.js';
import type { NodeFeatureServices } from './services.js';
import type { NodeHttpUrlsAndActivity } from './site.js';

export function createReplication(
  core: NodeCore,
  uploadsLeft: () => JobManager['uploadsLeft'],
  missingFiles: () => NodeFeatureServices['missingFiles'],
) {
  const { options, live, lifecycle, store, log, blobs, neighbours } = core;
  const { clock, logger } = core.runtime;
  const ledger = lifecycle.add(
    'ledger',
    new ReplicationLedger({ store, clock, logger }, { storeId: core.info.storeId }),
  );
  const replication = lifecycle.add(
    'replication',
    new ReplicationDurabilityTracker(
      {
        log,
        ledger,
        holders: neighbours.holders,
        blobs,
        clock,
        logger,
        paused: () => neighbours.now.isPaused(),
        placement: core.placement,
        sharesFolder: (peer) => mayShareFolder(core.sharedFolder, core.key.peerId, peer),
        foreignAtRisk: (...args) => neighbours.now.logReplicator.foreignAtRisk(...args),
        isForeignSafe: (...args) => neighbours.now.logReplicator.isForeignSafe(...args),
        uploadsLeft,
        missingFiles,
        countUnlocated: () => neighbours.now.fileCensus.count().unlocated,
        separateLocalOnly: (status) => neighbours.now.separateLocalOnly(status),
      },
      live.follow(() => ({ copies: options['replication.copies'] })),
    ),
  );
  const secondHolder = lifecycle.add(
    'second holder',
    new WriteReplicationWaiter(
      { log, ledger, mayPlace: (account, peer) => core.placement.mayPlace(account, peer), clock },
      live.follow(() => ({ waitMs: options['replication.waitSeconds'] * 1000 })),
    ),
  );
  return { ledger, replication, secondHolder };
}

export function createRiskReporter(
  core: NodeCore,
  { jobs, uploads, missingFiles }: NodeFeatureServices,
  replication: ReplicationDurabilityTracker,
): NodeRiskReporter {
  return new NodeRiskReporter({
    replication,
    countOnlyHere: () => countUnreplicatedWork({ onlyHere: () => replication.onlyHere(), jobs, uploads }),
    missingFiles,
    isAlone: () => core.neighbours.isAlone,
    network: () => core.neighbours.now,
    isStored: isStoredBy(core),
    clock: core.runtime.clock,
  });
}

export function openNodeDrainService(
  core: NodeCore,
  ledger: ReplicationLedger,
  site: Pick<NodeHttpUrlsAndActivity, 'lastPolledAt'>,
  volunteerHost: NodeFeatureServices['volunteerHost'],
): Promise<NodeDrainService> {
  const { options, live, folder, store, neighbours } = core;
  const { clock, random, logger } = core.runtime;
  return NodeDrainService.open(
    {
      store,
      leaving: () => neighbours.now.leaving,
      receipts: new DrainReceiptFile(folder),
      onReturn: () => ledger.forgetCopies(),
      quiet: async (signal) => {
        await volunteerHost.untilDrainAnnounced(signal);
        const lastProxiedAt = () => core.neighbours.now.detour?.routes?.lastProxiedAt ?? -Infinity;
        return waitUntilPagesStopPolling(
          { clock, lastPolledAt: () => Math.max(site.lastPolledAt ?? -Infinity, lastProxiedAt()) },
          signal,
        );
      },
      clock,
      random,
      logger,
    },
    live.follow(() => ({ deadlineMs: options['drain.deadlineMinutes'] * 60_000 })),
  );
}

/** The services of a node that its HTTP, libp2p and control adapters are built on. */
export interface NodeServices {
  core: NodeCore;
  domain: NodeFeatureServices;
  ledger: ReplicationLedger;
  replication: ReplicationDurabilityTracker;
  risk: NodeRiskReporter;
  secondHolder: WriteReplicationWaiter;
  gate: DrainIncomingDataGate;
  drain: NodeDrainService;
  erasure: AccountErasureServices;
}

interface MemberDeps {
  identity: { name: string };
  api: Pick<ApiServer, 'httpServer'>;
  onClone: JoinedNodeServicesDeps['onClone'];
}

/** Starts the network client, when a member starts or a running node joins. */
export async function startMemberNetworkClient(
  services: NodeServices,
  { identity, api, onClone }: MemberDeps,
  record: JoinedNetworkRecord,
): Promise<void> {
  const { core, domain, ledger, replication, gate, drain } = services;
  const { ids, membership, neighbours } = core;
  const { clock } = core.runtime;
  membership.join(record);
  core.keyRing.use(record.networkKey);
  ids.setNodeNumber(record.nodeNumber);
  identity.name = record.name;
  await core.institutions.join();
  await shareStandaloneKeys(core);
  // Imported lazily, so that a standalone node starts faster and uses less memory without libp2p.
  const { MemberNetworkClient } = await import('./member.js');
  const member = await MemberNetworkClient.create({
    core,
    domain,
    record,
    ledger,
    replication,
    gate,
    erasure: services.erasure,
    secondHolder: services.secondHolder,
    digest: () => currentLoad(services),
    onClone,
    acceptTunnel: async (stream) => {
      // A stopping node aborts the tunnel, so that the caller tries another node immediately.
      if (!api.httpServer.listening) stream.abort(new Error('this node is stopping'));
      else await serveHttpTunnelStream(api.httpServer, stream, { clock });
    },
  });
  neighbours.use(member);
  services.secondHolder.use(member.logReplicator);
  membership.members = member.network.members;
  member.network.registration.onChange(() => drain.wake());
  // Resume an unfinished drain before peers can connect, so that the node rejects their new data from the start.
  await drain.start();
  await member.start();
}

function currentLoad({ core, domain: { jobs, volunteers }, risk, drain }: NodeServices) {
  const { options, blobs } = core;
  const helping = volunteers.summary();
  const { queued, running, slots } = jobs.counts();
  return {
    state: drain.state,
    slots,
    queued,
    running,
    slotsUsed: jobs.slotsUsed > running ? jobs.slotsUsed : undefined,
    spareCores: jobs.spareCores() || undefined,
    freeBytes: blobs.usage().freeBytes,
    roomBytes: blobs.room(),
    ...risk.reportToNetwork(),
    volunteers: helping.connected > 0 ? helping : undefined,
    hasFreeVolunteer: volunteers.assigner.hasFreeVolunteer || undefined,
    publicUrl: options.publicUrl,
    signInUrl: getSignInUrl(core),
    signUp: summariseSignUpRules(options, core.accounts.vouched.isOffered),
    refusesReaders: getReaderRefusal(options),
  };
}

/** Lets other members open the secrets that this node sealed before it joined, before any of its accounts can move. */
async function shareStandaloneKeys({ localDirectory, store, log, secrets, runtime }: NodeServices['core']) {
  for (const accounts of [localDirectory.accounts(), listAnonymousAccounts(store)]) {
    for await (const account of accounts) {
      if (!(await hasUnsharedKey(store, account))) continue;
      // After a failure, the account's next entry brings the key with it.
      await log
        .append(account, (view) => secrets.buildSharedKeyDrafts(view), { ignoresReadOnly: true })
        .catch((err: unknown) =>
          runtime.logger.warn({ account, err }, "failed to share the key of an account's secrets"),
        );
    }
  }
}
