/** A node's client and server of `/galaxy/catalog/1`, which reports and finds tools and reference data. */
import type { z } from 'zod';
import { Catalog, type Fingerprint, fingerprintOf } from '../../protocol/account/catalog.js';
import { type Need, nodeTag } from '../../protocol/account/needs.js';
import {
  ACCOUNT_NEEDS_MAX,
  catalogCalls,
  type DemandReport,
  NEEDS_PER_CALL_MAX,
} from '../../protocol/calls/catalog.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import { answer, type CallDef, call, serveCalls } from '../../protocol/wire/rpc.js';
import { isUpgradedVersion } from '../../protocol/wire/versions.js';
import type { UnservedQuestions } from '../network/drain/unserved.js';
import { canReach, contactsAmong, type Holders } from '../network/replication/holders.js';
import type { Registration } from './registration.js';

export interface CatalogCallsDeps {
  host: Pick<Host, 'peerId' | 'handle' | 'openStream'>;
  coordinator: string;
  registration: Pick<Registration, 'registered' | 'coordinatorVersion'>;
  peers: Pick<Holders, 'list'>;
  catalog(): Catalog;
  newerDigest(need: Need): string | undefined;
  isLeaving(): boolean;
  clock: Clock;
  log: Logger;
}

const RESPONSE_TIMEOUT_MS = 3000;

export class CatalogCalls implements UnservedQuestions, Part {
  constructor(private readonly deps: CatalogCallsDeps) {}

  async start(): Promise<void> {
    const { host, catalog, isLeaving } = this.deps;
    await serveCalls(this.deps, 'catalog', [
      answer(catalogCalls.nodesWith, async ({ needs }) => ({
        nodes: isLeaving() || Catalog.lacking(needs)(catalog()).length > 0 ? [] : [host.peerId],
      })),
      answer(catalogCalls.newerDigests, async ({ needs }) => ({
        digests: needs.map((need) => this.deps.newerDigest(need) ?? null),
      })),
    ]);
  }

  /** Whether the coordinator is connected and supports the catalogue protocol. */
  isAvailable(): boolean {
    const { registered, coordinatorVersion } = this.deps.registration;
    return registered && isUpgradedVersion(coordinatorVersion);
  }

  /**
   * Finds the nodes that have all of `needs`. Queries the coordinator or, if it does not respond, this node's contacts.
   */
  async nodesWith(needs: readonly Need[], signal: AbortSignal): Promise<string[]> {
    const left = needs.map(fingerprintOf);
    let nodes = await this.nodesWithAll(left.splice(0, NEEDS_PER_CALL_MAX), signal);
    while (left.length > 0) {
      const also = new Set(await this.nodesWithAll(left.splice(0, NEEDS_PER_CALL_MAX), signal));
      nodes = nodes.filter((node) => also.has(node));
    }
    return nodes;
  }

  /** Queries the node with this tag for a newer digest of each need. Returns an empty list if it does not respond. */
  async newerDigests(node: string, needs: Need[], signal: AbortSignal): Promise<(string | null)[]> {
    const { host, peers, log } = this.deps;
    const peer = peers.list().find((one) => canReach(one) && nodeTag(one.peer) === node)?.peer;
    try {
      return peer ? (await call(host, peer, catalogCalls.newerDigests, { needs }, signal)).digests : [];
    } catch (err) {
      signal.throwIfAborted();
      log.debug({ peer, err }, 'failed to query a peer for newer digests of the jobs that it accepted');
      return [];
    }
  }

  async advertise({ bytes }: Catalog, signal: AbortSignal): Promise<void> {
    await this.callCoordinator(catalogCalls.advertise, { catalog: bytes.toString('base64') }, signal);
  }

  async report(reports: DemandReport[], signal: AbortSignal): Promise<void> {
    await this.callCoordinator(catalogCalls.report, { reports }, signal);
  }

  async requested(account: string, wanted: readonly Need[], signal: AbortSignal): Promise<boolean> {
    const needs = wanted.slice(0, ACCOUNT_NEEDS_MAX).map(fingerprintOf);
    return (await this.callCoordinator(catalogCalls.requested, { account, needs }, signal)).moves;
  }

  moves(accounts: string[], signal: AbortSignal) {
    return this.callCoordinator(catalogCalls.moves, { accounts }, signal);
  }

  unique(needs: Fingerprint[], signal?: AbortSignal) {
    return this.callCoordinator(catalogCalls.unique, { needs }, signal);
  }

  async unserved(accounts: string[], signal?: AbortSignal) {
    return (await this.callCoordinator(catalogCalls.unserved, { accounts }, signal)).accounts;
  }

  private async nodesWithAll(needs: Fingerprint[], signal: AbortSignal): Promise<string[]> {
    const { host, coordinator, peers, clock, log } = this.deps;
    const queryOne = async (peer: string) => {
      try {
        return (
          await within(clock, RESPONSE_TIMEOUT_MS, signal, (limit) =>
            call(host, peer, catalogCalls.nodesWith, { needs }, limit),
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
    const contacts = contactsAmong(peers.list());
    const responses = await Promise.all(contacts.map(queryOne));
    return contacts.filter((peer, index) => responses[index]?.includes(peer));
  }

  private callCoordinator<Req extends z.ZodType, Res extends z.ZodType>(
    def: CallDef<Req, Res>,
    request: z.input<Req>,
    signal?: AbortSignal,
  ) {
    return call(this.deps.host, this.deps.coordinator, def, request, signal);
  }
}
