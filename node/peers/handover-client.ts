/**
 * The client of `/galaxy/handover/1`, for drains and account moves. An unreachable coordinator is always reported as
 * `drain/away`.
 */

import type { z } from 'zod';
import {
  type AcceptedLeftoverCount,
  type DrainInventoryComparisonResponse,
  type DrainInventoryItem,
  type DrainTerms,
  nodeDrainCalls,
} from '../../protocol/calls/handover.js';
import type { StopReport } from '../../protocol/calls/stop-report.js';
import { DomainError } from '../../protocol/runtime/errors.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { RpcMethodDefinition } from '../../protocol/wire/rpc.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { drainErrors } from '../network/drain/errors.js';
import type { CoordinatorDrainApi } from '../network/drain/handover.js';
import type { AssignedHomeNode } from '../network/homes/hand-over.js';
// Register the error definitions, so that the coordinator's rejections can be rebuilt from their codes.
import '../../protocol/calls/directory-errors.js';

export class DrainAndAccountMoveClient implements CoordinatorDrainApi {
  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'openStream' | 'isConnected'>;
      coordinator: string;
      /** Whether this node is registered with the coordinator, which rejects handover calls until then. */
      registered: () => boolean;
      /** Sends the accounts' current tool needs to the coordinator before it chooses a new home. */
      beforeMove?: (signal: AbortSignal) => Promise<unknown>;
    },
  ) {}

  reachable(): boolean {
    return this.deps.registered() && this.deps.host.isConnected(this.deps.coordinator);
  }

  terms(signal: AbortSignal): Promise<DrainTerms> {
    return this.callCoordinator(nodeDrainCalls.terms, {}, signal);
  }

  announce(
    acceptCopies: number | undefined,
    signal: AbortSignal,
  ): Promise<{ copies: number; domains: number; accounts: number }> {
    return this.callCoordinator(nodeDrainCalls.announce, acceptCopies === undefined ? {} : { acceptCopies }, signal);
  }

  async away(forMs: number, signal: AbortSignal): Promise<number> {
    return (await this.callCoordinator(nodeDrainCalls.away, { forMs }, signal)).until;
  }

  async stopped(boot: number, waiting: StopReport, signal: AbortSignal): Promise<void> {
    await this.callCoordinator(nodeDrainCalls.stopped, { boot, waiting }, signal);
  }

  async prepare(account: string, signal: AbortSignal): Promise<boolean> {
    await this.deps.beforeMove?.(signal);
    return (await this.callCoordinator(nodeDrainCalls.prepare, { account }, signal)).isReady;
  }

  async rehome(account: string, signal: AbortSignal): Promise<AssignedHomeNode> {
    await this.deps.beforeMove?.(signal);
    return this.callCoordinator(nodeDrainCalls.rehome, { account }, signal);
  }

  async mayGoHome(accounts: string[], signal: AbortSignal): Promise<string[]> {
    return (await this.callCoordinator(nodeDrainCalls.mayGoHome, { accounts }, signal)).accounts;
  }

  async goHome(account: string, signal: AbortSignal): Promise<AssignedHomeNode> {
    await this.deps.beforeMove?.(signal);
    return this.callCoordinator(nodeDrainCalls.goHome, { account }, signal);
  }

  async inventory(
    page: number,
    items: readonly DrainInventoryItem[],
    last: boolean,
    signal: AbortSignal,
  ): Promise<number> {
    return (await this.callCoordinator(nodeDrainCalls.inventory, { page, items: [...items], last }, signal)).items;
  }

  compare(root: string, round: number, signal: AbortSignal): Promise<DrainInventoryComparisonResponse> {
    return this.callCoordinator(nodeDrainCalls.compare, { root, round }, signal);
  }

  async receipt(root: string, accepted: AcceptedLeftoverCount[], signal: AbortSignal): Promise<string> {
    return (await this.callCoordinator(nodeDrainCalls.receipt, { root, accepted }, signal)).receipt;
  }

  async cancel(signal: AbortSignal): Promise<void> {
    await this.callCoordinator(nodeDrainCalls.cancel, {}, signal);
  }

  private async callCoordinator<Req extends z.ZodType, Res extends z.ZodType>(
    def: RpcMethodDefinition<Req, Res>,
    request: z.input<Req>,
    signal: AbortSignal,
  ): Promise<z.output<Res>> {
    if (!this.reachable()) throw drainErrors('away');
    try {
      return await callPeer(this.deps.host, this.deps.coordinator, def, request, signal);
    } catch (cause) {
      signal.throwIfAborted();
      // Rethrow rejections, timeouts and internal errors of a reachable coordinator. Only connection failures become
      // `drain/away`.
      const isConnected = cause instanceof DomainError && !/^(host|stream)\/|^wire\/closed$/.test(cause.code);
      if (isConnected && this.reachable()) throw cause;
      throw drainErrors('away', {}, { cause });
    }
  }
}
