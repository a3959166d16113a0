/**
 * The drain step that offers this node's bundles to the remaining members. It runs before the accounts move, so that
 * their new homes are chosen knowing which nodes installed which tools and genomes, and before jobs stop, so that users
 * can work while it waits. A bundle that no member installs is reported but does not block the drain, because it is not
 * user data.
 */
import type { ToolOrDataBundleOfferResponse } from '../../../protocol/calls/bundles.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { formatBytes, pluralise } from '../../../protocol/runtime/text/amounts.js';
import type {
  BundleDiscoveryPeerInfo,
  ToolAndDataBundleDiscovery,
  ToolAndDataBundlePeerClient,
} from '../bundles/discovery.js';
import type { StoredToolOrDataBundle, ToolAndDataBundleStore } from '../bundles/held.js';
import {
  getDrainStepDeadline,
  type NodeDrainStep,
  type NodeDrainStepContext,
  type NodeDrainStepResult,
} from './step.js';

const POLL_MS = 1000;
/** How long to keep polling a member that does not respond. Long enough to cover a restart. */
const SILENCE_MS = 30_000;
/**
 * How long a drain waits for a node that is installing a bundle but reports no progress. A node reports none while it
 * hashes a genome or creates a tool's environment.
 */
const STALL_MS = 20 * 60_000;
const LISTED_MAX = 20;

export interface ToolAndDataBundleDrainDeps {
  held: Pick<ToolAndDataBundleStore, 'all'>;
  discovery: Pick<ToolAndDataBundleDiscovery, 'offer'>;
  peers: Pick<ToolAndDataBundlePeerClient, 'list'>;
}

/** A bundle that no serving member has. */
export interface UnreplicatedToolOrDataBundle {
  id: string;
  name: string;
  bytes: number;
  /** The institutions that would install the bundle, or were still fetching it. */
  wantedBy: string[];
  refusals: { institution: string; reason: string }[];
}

type Responses = ReadonlyMap<string, ToolOrDataBundleOfferResponse>;

export class ToolAndDataBundleDrainStep implements NodeDrainStep {
  readonly name = 'bundles';
  readonly say = 'offering tools and reference data to subscribers';
  notTaken: UnreplicatedToolOrDataBundle[] = [];
  private endMs: number | undefined;

  constructor(
    private readonly deps: ToolAndDataBundleDrainDeps & { clock: Clock; logger: Logger },
    private readonly options: { bundlesMs: number },
  ) {}

  async preview(signal: AbortSignal = new AbortController().signal): Promise<UnreplicatedToolOrDataBundle[]> {
    const [bundles, members] = [this.bundles(), this.members()];
    return findUnreplicated(bundles, members, await this.deps.discovery.offer(bundles, 'preview', members, signal));
  }

  async run({ since, signal, report }: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    const { discovery, clock, logger } = this.deps;
    this.endMs ??= getDrainStepDeadline(clock, since, this.options.bundlesMs);
    const [all, members] = [this.bundles(), this.members()];
    const responses = await discovery.offer(all, 'offer', members, signal);
    const unique = new Set(findUnreplicated(all, members, responses).map(({ id }) => id));
    const offered = all.filter(({ id }) => unique.has(id));
    const times = new Map(
      members.map(({ peer }) => [peer, { heardAt: clock.monotonic(), movedAt: clock.monotonic() }]),
    );
    // Every subscriber is awaited, not only the first, because a user's work needs its tool and its genome on one node.
    const isAwaited = ({ peer }: BundleDiscoveryPeerInfo) => {
      const { heardAt = 0, movedAt = 0 } = times.get(peer) ?? {};
      const wants = responses.get(peer)?.bundles.some(({ id, state }) => state === 'wanted' && unique.has(id)) ?? true;
      return wants && clock.monotonic() < Math.min(heardAt + SILENCE_MS, movedAt + STALL_MS);
    };
    while (offered.length > 0 && members.some(isAwaited) && clock.monotonic() < this.endMs) {
      const awaited = members.filter(isAwaited);
      const names = [...new Set(awaited.map(({ institution }) => institution))].slice(0, LISTED_MAX).join(', ');
      report({
        objects: offered.length,
        say: `waiting for ${names} to install ${pluralise(offered.length, 'bundle')}`,
      });
      await sleep(clock, POLL_MS, signal);
      for (const [peer, response] of await discovery.offer(offered, 'poll', awaited, signal)) {
        const isSame = JSON.stringify(response) === JSON.stringify(responses.get(peer));
        const now = clock.monotonic();
        times.set(peer, { heardAt: now, movedAt: isSame ? (times.get(peer)?.movedAt ?? now) : now });
        responses.set(peer, response);
      }
    }
    this.notTaken = findUnreplicated(offered, members, responses);
    if (this.notTaken.length > 0)
      logger.warn({ bundles: this.notTaken.slice(0, 100) }, 'no other node installed these bundles during the drain');
    return undefined;
  }

  async undo(): Promise<void> {
    this.endMs = undefined;
    this.notTaken = [];
  }

  private bundles(): StoredToolOrDataBundle[] {
    return this.deps.held.all().filter(({ state }) => state === 'ready');
  }

  private members(): BundleDiscoveryPeerInfo[] {
    return this.deps.peers.list().filter(({ isServing }) => isServing);
  }
}

function findUnreplicated(
  bundles: readonly StoredToolOrDataBundle[],
  members: readonly BundleDiscoveryPeerInfo[],
  responses: Responses,
): UnreplicatedToolOrDataBundle[] {
  const unique = new Map(
    bundles.map(({ id, name, bytes }): [string, UnreplicatedToolOrDataBundle] => [
      id,
      { id, name, bytes, wantedBy: [], refusals: [] },
    ]),
  );
  for (const { peer, institution } of members) {
    for (const { id, state, reason = '' } of responses.get(peer)?.bundles ?? []) {
      if (state === 'held') unique.delete(id);
      else if (state === 'wanted') unique.get(id)?.wantedBy.push(institution);
      else unique.get(id)?.refusals.push({ institution, reason: sanitiseForDisplay(reason) });
    }
  }
  return [...unique.values()];
}

export function formatUnreplicatedBundles(
  bundles: readonly UnreplicatedToolOrDataBundle[],
  when: 'before' | 'after',
): string[] {
  if (bundles.length === 0) return [];
  const count = pluralise(bundles.length, 'bundle');
  const lines = bundles.slice(0, LISTED_MAX).map(({ name, bytes, wantedBy, refusals }) => {
    const responses = [
      ...wantedBy.map(
        (institution) => `${institution} ${when === 'before' ? 'would install it' : 'had not finished fetching it'}.`,
      ),
      ...refusals.map(({ institution, reason }) => `${institution}: ${reason}`),
    ];
    return `  ${name} (${formatBytes(bytes)}). ${responses.join(' ') || 'No member that responded subscribes to its publisher.'}`;
  });
  return [
    when === 'before'
      ? `Only this node has ${count}:`
      : `${count} could not be transferred to any other node. Keep the files if they are still needed:`,
    ...lines,
    ...(bundles.length > LISTED_MAX ? [`  … and ${bundles.length - LISTED_MAX} more (--json lists all)`] : []),
  ];
}
