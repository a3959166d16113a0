/** Schedules the verification of nodes' public URLs, and reports the results to the registry and the node. */

import type { PublicUrlReachability } from '../../protocol/calls/join.js';
import type { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { NodeReachabilityChecker } from './reachability.js';

/** Interval between checks of a verified public URL. Failed checks are retried sooner. */
const URL_AGAIN_MS = 5 * 60_000;
const URL_RETRY_MS = 30_000;

export interface MemberPublicUrlVerifierDeps {
  registry: Pick<MemberNodeRegistry, 'get' | 'urlChecked'>;
  reachability: NodeReachabilityChecker;
  background: BackgroundTasks;
  log: Logger;
  /** Sends a node the result of checking its public URL. */
  tell(peer: string, url: PublicUrlReachability): void;
}

export class MemberPublicUrlVerifier {
  private readonly checking = new Set<string>();

  constructor(private readonly deps: MemberPublicUrlVerifierDeps) {}

  checkIfDue(peer: string, monotonicMs: number): void {
    const url = this.deps.registry.get(peer)?.url;
    if (url && monotonicMs - url.atMs > (url.verified ? URL_AGAIN_MS : URL_RETRY_MS)) this.check(peer);
  }

  check(peer: string): void {
    const publicUrl = this.deps.registry.get(peer)?.record.publicUrl ?? null;
    if (publicUrl === null || this.checking.has(peer)) return;
    this.checking.add(peer);
    this.deps.background.run('fetching a public URL', async (signal) => {
      try {
        const check = await this.deps.reachability.url(publicUrl, peer, signal);
        const before = this.deps.registry.get(peer)?.url;
        this.deps.registry.urlChecked(peer, publicUrl, check);
        const { verified, reason } = check;
        const hasChanged = before?.verified !== verified || before.reason !== reason;
        if (hasChanged) this.deps.log.info({ peer, publicUrl, verified, reason }, 'public URL check result changed');
        // Send the node the result of its URL check even if it is unchanged, because a restarted node has lost the
        // previous one.
        this.deps.tell(peer, { ok: verified, reason: reason.slice(0, 500) });
      } finally {
        this.checking.delete(peer);
      }
    });
  }
}
