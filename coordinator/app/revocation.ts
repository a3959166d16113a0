/** The operator's commands that revoke a node. They are documented on `Coordinator` (coordinator.ts). */
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';
import { getNodeRevocationDbKey } from '../../protocol/trust/members.js';
import { issueRevocation } from '../../protocol/trust/revocation.js';
import { coordinatorErrors } from '../errors.js';
import { getMemberRiskInputs } from '../members/peer.js';
import { assessRevocation, dependsOnFewCopies, type RevocationLosses } from '../members/risk.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { CoordinatorCore } from './core.js';

/** How long a revocation waits for a newer report from a node that is up. */
const REPORT_WAIT_MS = 3000;
const DEPENDANTS_NAMED_MAX = 5;

export interface RevocationPreview extends RevocationLosses {
  peerId: string;
  name: string;
}

export function previewRevocation(
  { registry, directory, clock }: Pick<CoordinatorCore, 'registry' | 'directory' | 'clock'>,
  selector: string,
): RevocationPreview {
  const peer = registry.find(selector);
  const { peerId, name, state } = peer.record;
  const accounts = directory.homes(peerId);
  const others = registry
    .list()
    .filter(({ record }) => record.peerId !== peerId && !['drained', 'revoked'].includes(record.state));
  const dependants = others
    .filter((other) => dependsOnFewCopies(getMemberRiskInputs(other, directory.homes(other.record.peerId) > 0)))
    .map(({ record }) => record.name);
  const losses = assessRevocation({
    ...getMemberRiskInputs(peer, accounts > 0),
    isDraining: state === 'draining',
    accounts,
    isLastOfInstitution: !others.some(({ record }) => record.name === name),
    dependants: dependants.slice(0, DEPENDANTS_NAMED_MAX),
    now: clock.now(),
  });
  return { peerId, name, ...losses };
}

export async function revokeNode(
  core: CoordinatorCore,
  selector: string,
  reason: string,
  acceptsLoss: boolean,
): Promise<RevocationPreview> {
  const { key, clock, store, counters, members, registry } = core;
  const { peerId, name } = registry.find(selector).record;
  // A heartbeat that follows a write at once counts changes that are copied a moment later.
  if (!acceptsLoss && previewRevocation(core, peerId).needsConfirmation) await awaitNextReport(core, peerId);
  const preview = previewRevocation(core, peerId);
  if (preview.needsConfirmation && !acceptsLoss)
    throw coordinatorErrors('loss-not-accepted', { name, losses: preview.losses.join(' ').replace(/\.$/, '') });
  if (members.revocationOf(peerId) === undefined) {
    // The node can never report again, so what it had must be on disk first.
    await registry.saveLastReport(peerId);
    await core.strandedHeads.save(peerId);
    const { number, op } = counters.nextRevocation();
    await store.commit([op]);
    const network = core.options.networkName;
    await members.merge([issueRevocation(key, { network, number, peerId, name, reason }, clock.now())]);
  }
  await core.secondMachine.secure(
    [{ ns: COORDINATOR_STORE_NAMESPACES.members, key: getNodeRevocationDbKey(peerId) }],
    'mergeable',
  );
  return preview;
}

async function awaitNextReport({ registry, clock }: CoordinatorCore, peerId: string): Promise<void> {
  const before = registry.get(peerId);
  if (!before?.routable) return;
  const reported = new WakeupSignal(clock);
  const release = registry.onChange(({ record, load }) => {
    if (record.peerId === peerId && load !== before.load) reported.wake();
  });
  await reported.wait(new AbortController().signal, REPORT_WAIT_MS).finally(release);
}

export async function dismissLoss(
  { registry, heads }: Pick<CoordinatorCore, 'registry' | 'heads'>,
  selector: string,
): Promise<{ name: string }> {
  const revoked = registry
    .list()
    .filter(({ record }) => record.state === 'revoked' && [record.peerId, record.name].includes(selector));
  const [first] = revoked;
  if (first === undefined) throw coordinatorErrors('not-revoked', { peer: selector });
  for (const { record } of revoked) {
    heads.forget(record.peerId);
    await registry.dismissLoss(record.peerId);
  }
  return { name: first.record.name };
}
