/** A node's client and server of `/galaxy/catalog/1`, which reports and finds tools and reference data. */
import type { z } from 'zod';
import {
  AdvertisedToolsAndReferenceData,
  fingerprintToolOrReference,
  type ToolOrReferenceFingerprint,
} from '../../protocol/account/catalog.js';
import { getShortNodeHash, type ToolOrDataRequirement } from '../../protocol/account/needs.js';
import {
  ACCOUNT_TOOL_AND_DATA_NEEDS_MAX,
  type AccountToolAndDataNeedsReport,
  TOOLS_AND_REFERENCES_PER_RPC_MAX,
  toolAndReferenceCatalogCalls,
} from '../../protocol/calls/catalog.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { callPeer, defineRpcHandler, type RpcMethodDefinition, serveCalls } from '../../protocol/wire/rpc.js';
import type { DrainToolCoverageQueries } from '../network/drain/unserved.js';
import { isHolderReachable, listConnectedNodeIds, type ReplicaHolderList } from '../network/replication/holders.js';
import type { NodeRegistrationClient } from './registration.js';

export interface ToolCatalogRpcEndpointDeps {
  host: Pick<P2pHost, 'peerId' | 'handle' | 'openStream'>;
  coordinator: string;
  registration: Pick<NodeRegistrationClient, 'registered'>;
  peers: Pick<ReplicaHolderList, 'list'>;
  clock: Clock;
  log: Logger;
}

/** This node's tools and reference data, as peers may query them. */
export interface ServedToolCatalog {
  catalog(): AdvertisedToolsAndReferenceData;
  newerDigest(need: ToolOrDataRequirement): string | undefined;
  isLeaving(): boolean;
}

const RESPONSE_TIMEOUT_MS = 3000;

export class ToolCatalogRpcEndpoint implements DrainToolCoverageQueries {
  constructor(private readonly deps: ToolCatalogRpcEndpointDeps) {}

  async serve({ catalog, newerDigest, isLeaving }: ServedToolCatalog): Promise<void> {
    const { host } = this.deps;
    await serveCalls(this.deps, 'catalog', [
      defineRpcHandler(toolAndReferenceCatalogCalls.nodesWith, async ({ needs }) => ({
        nodes: isLeaving() || AdvertisedToolsAndReferenceData.lacking(needs)(catalog()).length > 0 ? [] : [host.peerId],
      })),
      defineRpcHandler(toolAndReferenceCatalogCalls.newerDigests, async ({ needs }) => ({
        digests: needs.map((need) => newerDigest(need) ?? null),
      })),
    ]);
  }

  /** Whether the coordinator is connected. */
  isAvailable(): boolean {
    return this.deps.registration.registered;
  }

  /**
   * Finds the nodes that have all of `needs`. Queries the coordinator or, if it does not respond, this node's contacts.
   */
  async nodesWith(needs: readonly ToolOrDataRequirement[], signal: AbortSignal): Promise<string[]> {
    const left = needs.map(fingerprintToolOrReference);
    let nodes = await this.nodesWithAll(left.splice(0, TOOLS_AND_REFERENCES_PER_RPC_MAX), signal);
    while (left.length > 0) {
      const also = new Set(await this.nodesWithAll(left.splice(0, TOOLS_AND_REFERENCES_PER_RPC_MAX), signal));
      nodes = nodes.filter((node) => also.has(node));
    }
    return nodes;
  }

  /**
   * Queries a node, given by its short PeerId hash, for a newer digest of each tool or reference data requirement.
   * Returns an empty list if it does not respond.
   */
  async newerDigests(node: string, needs: ToolOrDataRequirement[], signal: AbortSignal): Promise<(string | null)[]> {
    const { host, peers, log } = this.deps;
    const peer = peers.list().find((one) => isHolderReachable(one) && getShortNodeHash(one.peer) === node)?.peer;
    try {
      return peer
        ? (await callPeer(host, peer, toolAndReferenceCatalogCalls.newerDigests, { needs }, signal)).digests
        : [];
    } catch (err) {
      signal.throwIfAborted();
      log.debug({ peer, err }, 'failed to query a peer for newer digests of the jobs that it accepted');
      return [];
    }
  }

  async advertise({ bytes }: AdvertisedToolsAndReferenceData, signal: AbortSignal): Promise<void> {
    await this.callCoordinator(toolAndReferenceCatalogCalls.advertise, { catalog: bytes.toString('base64') }, signal);
  }

  async report(reports: AccountToolAndDataNeedsReport[], signal: AbortSignal): Promise<void> {
    await this.callCoordinator(toolAndReferenceCatalogCalls.report, { reports }, signal);
  }

  async requested(account: string, wanted: readonly ToolOrDataRequirement[], signal: AbortSignal): Promise<boolean> {
    const needs = wanted.slice(0, ACCOUNT_TOOL_AND_DATA_NEEDS_MAX).map(fingerprintToolOrReference);
    return (await this.callCoordinator(toolAndReferenceCatalogCalls.requested, { account, needs }, signal)).moves;
  }

  moves(accounts: string[], signal: AbortSignal, queued?: string[]) {
    return this.callCoordinator(toolAndReferenceCatalogCalls.moves, { accounts, queued }, signal);
  }

  nearer(account: string, address: string, signal: AbortSignal) {
    return this.callCoordinator(toolAndReferenceCatalogCalls.nearer, { account, address }, signal);
  }

  /** Returns none if the coordinator is down or slow, because the list is only a hint. */
  async listAdmitting(domain: string): Promise<{ name: string; node: string }[]> {
    const ask = (limit: AbortSignal) => this.callCoordinator(toolAndReferenceCatalogCalls.admitting, { domain }, limit);
    try {
      return (await runWithTimeout(this.deps.clock, RESPONSE_TIMEOUT_MS, undefined, ask)).institutions;
    } catch (err) {
      this.deps.log.debug({ err }, 'failed to ask the coordinator which institutions admit a newcomer');
      return [];
    }
  }

  unique(needs: ToolOrReferenceFingerprint[], signal?: AbortSignal) {
    return this.callCoordinator(toolAndReferenceCatalogCalls.unique, { needs }, signal);
  }

  async unserved(accounts: string[], signal?: AbortSignal) {
    return (await this.callCoordinator(toolAndReferenceCatalogCalls.unserved, { accounts }, signal)).accounts;
  }

  private async nodesWithAll(needs: ToolOrReferenceFingerprint[], signal: AbortSignal): Promise<string[]> {
    const { host, coordinator, peers, clock, log } = this.deps;
    const queryOne = async (peer: string) => {
      try {
        return (
          await runWithTimeout(clock, RESPONSE_TIMEOUT_MS, signal, (limit) =>
            callPeer(host, peer, toolAndReferenceCatalogCalls.nodesWith, { needs }, limit),
          )
        ).nodes;
      } catch (error) {
        signal.throwIfAborted();
        log.debug({ peer, err: error }, 'failed to query a peer for nodes with the required tools');
        return undefined;
      }
    };
    const known = this.isAvailable() ? await queryOne(coordinator) : undefined;
    if (known !== undefined) return known;
    const contacts = listConnectedNodeIds(peers.list());
    const responses = await Promise.all(contacts.map(queryOne));
    return contacts.filter((peer, index) => responses[index]?.includes(peer));
  }

  private callCoordinator<Req extends z.ZodType, Res extends z.ZodType>(
    def: RpcMethodDefinition<Req, Res>,
    request: z.input<Req>,
    signal?: AbortSignal,
  ) {
    return callPeer(this.deps.host, this.deps.coordinator, def, request, signal);
  }
}
