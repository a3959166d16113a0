/** A node's side of `/galaxy/catalog/1`. */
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

const ANSWER_MS = 3000;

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

  /** Whether the coordinator is heard, and knows this protocol. */
  isAvailable(): boolean {
    const { registered, coordinatorVersion } = this.deps.registration;
    return registered && isUpgradedVersion(coordinatorVersion);
  }

  /** Asks the coordinator, or this node's contacts when the coordinator does not answer. */
  async nodesWith(needs: readonly Need[], signal: AbortSignal): Promise<string[]> {
    const left = needs.map(fingerprintOf);
    let nodes = await this.nodesWithAll(left.splice(0, NEEDS_PER_CALL_MAX), signal);
    while (left.length > 0) {
      const also = new Set(await this.nodesWithAll(left.splice(0, NEEDS_PER_CALL_MAX), signal));
      nodes = nodes.filter((node) => also.has(node));
    }
    return nodes;
  }

  /** See `DigestUpdatesDeps.ask`. */
  async newerDigests(node: string, needs: Need[], signal: AbortSignal): Promise<(string | null)[]> {
    const { host, peers, log } = this.deps;
    const peer = peers.list().find((one) => canReach(one) && nodeTag(one.peer) === node)?.peer;
    try {
      return peer ? (await call(host, peer, catalogCalls.newerDigests, { needs }, signal)).digests : [];
    } catch (err) {
      signal.throwIfAborted();
      log.debug({ peer, err }, 'a peer did not give the digests of work that it accepted');
      return [];
    }
  }

  async advertise({ bytes }: Catalog, signal: AbortSignal): Promise<void> {
    await this.ask(catalogCalls.advertise, { catalog: bytes.toString('base64') }, signal);
  }

  async report(reports: DemandReport[], signal: AbortSignal): Promise<void> {
    await this.ask(catalogCalls.report, { reports }, signal);
  }

  async requested(account: string, wanted: readonly Need[], signal: AbortSignal): Promise<boolean> {
    const needs = wanted.slice(0, ACCOUNT_NEEDS_MAX).map(fingerprintOf);
    return (await this.ask(catalogCalls.requested, { account, needs }, signal)).moves;
  }

  moves(accounts: string[], signal: AbortSignal) {
    return this.ask(catalogCalls.moves, { accounts }, signal);
  }

  unique(needs: Fingerprint[], signal?: AbortSignal) {
    return this.ask(catalogCalls.unique, { needs }, signal);
  }

  async unserved(accounts: string[], signal?: AbortSignal) {
    return (await this.ask(catalogCalls.unserved, { accounts }, signal)).accounts;
  }

  private async nodesWithAll(needs: Fingerprint[], signal: AbortSignal): Promise<string[]> {
    const { host, coordinator, peers, clock, log } = this.deps;
    const askOne = async (peer: string) => {
      try {
        return (
          await within(clock, ANSWER_MS, signal, (limit) => call(host, peer, catalogCalls.nodesWith, { needs }, limit))
        ).nodes;
      } catch (error) {
        signal.throwIfAborted();
        log.debug({ peer, err: error }, 'a peer did not say which tools it knows of');
        return undefined;
      }
    };
    const known = this.isAvailable() ? await askOne(coordinator) : undefined;
    if (known !== undefined) return known;
    const contacts = contactsAmong(peers.list());
    const answers = await Promise.all(contacts.map(askOne));
    return contacts.filter((peer, index) => answers[index]?.includes(peer));
  }

  private ask<Req extends z.ZodType, Res extends z.ZodType>(
    def: CallDef<Req, Res>,
    request: z.input<Req>,
    signal?: AbortSignal,
  ) {
    return call(this.deps.host, this.deps.coordinator, def, request, signal);
  }
}
