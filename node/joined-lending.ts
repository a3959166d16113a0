/** Builds what sends jobs to other nodes and takes theirs (jobs/lending/). Part of the composition root, beside joined.ts. */
import type { Part } from '../protocol/runtime/lifecycle.js';
import { checkLeaseFor } from '../protocol/trust/lease.js';
import type { NodeCore } from './core.js';
import type { Domain } from './domain.js';
import type { Elsewhere } from './jobs/elsewhere.js';
import { Lender } from './jobs/lending/lender.js';
import { Offloader } from './jobs/lending/offloader.js';
import type { NetworkRecord } from './network-record.js';
import { LendingCalls } from './peers/lending-calls.js';
import type { Network } from './peers/network.js';

export interface JoinedLendingDeps {
  core: NodeCore;
  domain: Domain;
  record: NetworkRecord;
  network: Network;
  elsewhere: Pick<Elsewhere, 'look'>;
  homeOf: (account: string) => Promise<string | undefined>;
  bytesPerSecond: () => number | undefined;
}

/** The parts with their names, in the order in which they start. None where it is switched off and no lent slot is in use. */
export function createLending(deps: JoinedLendingDeps): [string, Part][] {
  const { options, runtime } = deps.core;
  const side = deps.domain.jobs.jobSide;
  if (!options['jobs.offload'] && !options['jobs.lend'] && side.keeper.loans.size === 0) return [];
  const { host, peers } = deps.network;
  const { coordinator } = deps.record;
  const calls = new LendingCalls({ host, homeOf: deps.homeOf, clock: runtime.clock, log: runtime.logger });
  const slots = options['jobs.lendSlots'] ?? Math.max(1, Math.floor(options['jobs.slots'] / 2));
  const lender = new Lender(
    {
      side,
      renew: (attempt, signal) => calls.renew(attempt, signal),
      nameOf: (peer) => peers.nameOf(peer),
      epochOf: (lease, account, node) => checkLeaseFor(lease, { account, node, coordinator }).epoch,
    },
    { slots: options['jobs.lend'] ? slots : 0, mayHoldFrom: options['replication.mayHoldFrom'] },
  );
  const parts: [string, Part][] = [
    ['lent slots', lender],
    // The host stops answering when the network stops.
    ['calls on lending', { start: () => calls.serve(lender), stop: async () => {} }],
  ];
  if (!options['jobs.offload']) return parts;
  const offloader = new Offloader(
    {
      side,
      line: calls,
      peers: {
        list: () => peers.statuses().map((status) => ({ ...status, name: peers.nameOf(status.peerId) })),
        onChange: (listener) => peers.onChange(listener),
      },
      bytesPerSecond: deps.bytesPerSecond,
      onLent: () => deps.elsewhere.look(),
    },
    { maySendTo: options['replication.maySendTo'] },
  );
  return [...parts, ['offloading of jobs', offloader]];
}
