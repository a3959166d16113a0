/** Builds the services with which a node sponsors volunteers (jobs/volunteers/). Called by services.ts. */

import { createHash } from 'node:crypto';
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { homeNodeAccountCalls } from '../../protocol/calls/account.js';
import { refuseUpgrade } from '../../protocol/runtime/http/web-sockets.js';
import { packageRoot, packageVersion } from '../../protocol/runtime/package.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import type { Notifications } from '../accounts/notifications/notifications.js';
import { watchConsent } from '../accounts/volunteer-choice.js';
import type { PeerSocketAcceptor } from '../api/http/upgrades.js';
import type { JobManager } from '../jobs/manager.js';
import { VolunteerSponsor } from '../jobs/volunteers/sponsor.js';
import { SuspectResults } from '../jobs/volunteers/suspects/suspects.js';
import { VolunteerSupplier } from '../network/bundles/volunteer-supplier.js';
import { VolunteerHost } from '../peers/volunteer-host.js';
import type { NodeCore } from './core.js';
import type { ToolServices } from './tool-services.js';
import { createVolunteerRules } from './volunteer-rules.js';

export async function createVolunteerServices(
  core: NodeCore,
  tools: ToolServices,
  jobs: JobManager,
  notifications: Notifications,
) {
  const { options, live, lifecycle, folder, store, log, blobs, accounts, membership, homeCalls } = core;
  const { clock, logger, random, createHost } = core.runtime;
  // A key of its own keeps a volunteer's connection apart from a member's. Deriving it leaves nothing more to back up.
  const key = await NodeKey.fromSeed(createHash('sha256').update('volunteers').update(core.key.seed()).digest());
  const supplier = lifecycle.add(
    'bundles for volunteers',
    new VolunteerSupplier(
      { local: tools.localTools, programs: tools.programs, store, clock, log: logger },
      { dataFolder: folder.path, channels: options['tools.condaChannels'] },
    ),
  );
  const host = new VolunteerHost({
    supplier,
    key,
    createHost,
    sponsor: (): VolunteerSponsor => volunteers,
    blobs,
    clock,
    log: logger,
  });
  const rules = createVolunteerRules(core);
  const suspects = lifecycle.add(
    'suspect results',
    new SuspectResults({
      accountLog: log,
      store,
      notifications,
      isHome: (account) => accounts.isHome(account),
      isLocalOnly: (account) => core.placement.isLocalOnly(account),
      onHomeChange: (listener) => core.leases.onChange(listener),
      clock,
      logger,
    }),
  );
  const warn = homeCalls.serve(homeNodeAccountCalls.warnOfResults, async (warning) => {
    await suspects.warn(warning);
    return {};
  });
  const volunteers = new VolunteerSponsor(
    {
      ...{ side: jobs.jobSide, store, blobs, client: host, rules, random },
      onRulesChange: (listener) => watchConsent({ rules: core.placement.rules, accountLog: log }, listener),
      groupsOf: (account) => accounts.membershipsOf(account).groups,
      warn: async (warning) => {
        await warn(warning);
        // The home stores the warning outside the account log, so a later home would not know of it.
        await suspects.record(warning);
      },
      nodeName: () => membership.record?.name ?? options.name,
      isDraining: () => core.gate.refusal('accounts') !== undefined,
      isLeaving: () => core.gate.isClosedForGood,
      machine: () => ({
        host: hostname(),
        folders: [
          folder.path,
          packageRoot(),
          options['storage.sharedFolder'] ?? [],
          blobs.folders?.paths ?? [],
          options['tools.folders'],
        ]
          .flat()
          .map((path) => resolve(path)),
      }),
    },
    live.follow(() => ({
      storeId: core.info.storeId,
      release: packageVersion(),
      checkEvery: options['volunteers.checkEvery'],
    })),
  );
  lifecycle.add('volunteers', volunteers);
  lifecycle.add('host for volunteers', host);
  const acceptVolunteer: PeerSocketAcceptor = async (request, socket, head) => {
    const { registry } = volunteers;
    if (registry.list().length + registry.openInvitations().length === 0) refuseUpgrade(socket, 403);
    else (await host.open()).acceptWebSocket?.(request, socket, head);
  };
  return {
    volunteers,
    volunteerRules: rules,
    volunteerHost: host,
    volunteerKey: key,
    acceptVolunteer,
    suspects,
  };
}
