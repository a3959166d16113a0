/**
 * This folder applies placement rules on a member node. This file keeps the node's own signed rule in sync with its
 * options. A node that has never restricted placement signs no rule.
 */
import type { NodeDataPlacementRule, SignedDataPlacementRules } from '../../../protocol/placement/rules.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Signer } from '../../../protocol/trust/identity.js';

export class OwnDataPlacementRulePublisher implements LifecycleService {
  private readonly background: BackgroundTasks;
  private release: (() => void) | undefined;
  private hasCorrected = false;

  constructor(
    private readonly deps: { rules: SignedDataPlacementRules; signer: Signer; clock: Clock; logger: Logger },
    private readonly options: Omit<NodeDataPlacementRule, 'serial'>,
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    await this.publish();
    // After a restore from backup, peers may have a newer placement rule signed by this node. Override it only once, or
    // two clones would override each other forever.
    this.release = this.deps.rules.onChange(() => {
      if (this.hasCorrected || this.isPublished()) return;
      this.hasCorrected = true;
      this.background.retry('sign the placement rule again', { clock: this.deps.clock, attempt: () => this.publish() });
    });
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
  }

  async publish(): Promise<void> {
    const { rules, signer, clock } = this.deps;
    if (!this.isPublished()) await rules.issue(signer, pickAllowLists(this.options), clock.now());
  }

  private isPublished(): boolean {
    const signed = this.deps.rules.nodes.get(this.deps.signer.peerId);
    return JSON.stringify(pickAllowLists(signed)) === JSON.stringify(pickAllowLists(this.options));
  }
}

function pickAllowLists(rule: Partial<NodeDataPlacementRule> = {}) {
  const { maySendTo = null, mayHoldFrom = null, hosts = null, volunteersOf } = rule;
  return { maySendTo, mayHoldFrom, hosts, ...(volunteersOf && { volunteersOf }) };
}
