/** Schedules the verification of nodes' public URLs, and reports the results to the registry and the node. */

import type { PublicUrlReachability } from '../../protocol/calls/join.js';
import type { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { NodeReachabilityChecker } from './reachability.js';

/** Interval between checks of a verified URL. With two time-outs, redirects to a broken one end within 30 s. */
const URL_AGAIN_MS = 15_000;
const URL_RETRY_MS = 30_000;

export interface MemberPublicUrlVerifierDeps {
  registry: Pick<MemberNodeRegistry, 'get' | 'urlChecked'>;
  reachability: Pick<NodeReachabilityChecker, 'url'>;
  background: BackgroundTasks;
  log: Logger;
  /** Sends a node the result of checking its public URL. */
  tell(peer: string, url: PublicUrlReachability): void;
}

export class MemberPublicUrlVerifier {
  private readonly checking = new Set<string>();
  /** The nodes that get the next result in any case. */
  private readonly untold = new Set<string>();

  constructor(private readonly deps: MemberPublicUrlVerifierDeps) {}

  checkIfDue(peer: string, monotonicMs: number): void {
    const url = this.deps.registry.get(peer)?.url;
    if (url && monotonicMs - url.atMs > (url.verified ? URL_AGAIN_MS : URL_RETRY_MS)) this.check(peer, false);
  }

  /** With `alwaysTells`, the node also gets an unchanged result, because a restarted node has lost the previous one. */
  check(peer: string, alwaysTells = true): void {
    const publicUrl = this.deps.registry.get(peer)?.record.publicUrl ?? null;
    if (publicUrl === null) return;
    if (alwaysTells) this.untold.add(peer);
    if (this.checking.has(peer)) return;
    this.checking.add(peer);
    this.deps.background.run('fetching a public URL', async (signal) => {
      try {
        const before = this.deps.registry.get(peer)?.url;
        let check = await this.deps.reachability.url(publicUrl, peer, signal);
        // One late response of a busy node must not send all its users through the coordinator.
        if (before?.verified && !check.verified) check = await this.deps.reachability.url(publicUrl, peer, signal);
        this.deps.registry.urlChecked(peer, publicUrl, check);
        const { verified, reason } = check;
        const hasChanged = before?.verified !== verified || before.reason !== reason;
        if (hasChanged) this.deps.log.info({ peer, publicUrl, verified, reason }, 'public URL check result changed');
        if (this.untold.delete(peer) || hasChanged)
          this.deps.tell(peer, { ok: verified, reason: reason.slice(0, 500) });
      } finally {
        this.checking.delete(peer);
      }
    });
  }
}
