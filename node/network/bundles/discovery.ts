/**
 * Discovers which members have which bundles. Members are queried directly, so this works while the coordinator is
 * down.
 */
import type { ToolOrDataBundleOfferMode, ToolOrDataBundleOfferResponse } from '../../../protocol/calls/bundles.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import {
  type PublishedToolOrDataBundle,
  type SignedToolOrDataBundle,
  verifyBundleSignature,
} from '../../../protocol/trust/bundle.js';
import type { NodeMembershipList } from '../../../protocol/trust/members.js';
import {
  TOOL_AND_DATA_BUNDLES_PER_MESSAGE,
  TOOL_AND_DATA_BUNDLES_PER_NODE_MAX,
} from '../../../protocol/wire/limits.js';
import type { StoredToolOrDataBundle, ToolAndDataBundleStore } from './held.js';

const CONCURRENT_PEERS_MAX = 32;

export interface BundleDiscoveryPeerInfo {
  peer: string;
  institution: string;
  addresses: readonly string[];
  /** Whether the member is serving, as opposed to draining. */
  isServing: boolean;
  isConnected: boolean;
}

export interface ToolAndDataBundleListRequest {
  institution?: string | undefined;
  after?: string | undefined;
}

export interface ToolAndDataBundleListPage {
  bundles: SignedToolOrDataBundle[];
  next?: string | undefined;
}

export interface ToolAndDataBundlePeerClient {
  /** Returns the other members that are online and whose version supports bundles. */
  list(): BundleDiscoveryPeerInfo[];
  onChange(listener: () => void): () => void;
  bundlesOf(
    peer: string,
    request: ToolAndDataBundleListRequest,
    signal: AbortSignal,
  ): Promise<ToolAndDataBundleListPage>;
  offer(
    peer: string,
    bundles: SignedToolOrDataBundle[],
    mode: ToolOrDataBundleOfferMode,
    signal: AbortSignal,
  ): Promise<ToolOrDataBundleOfferResponse>;
}

export interface ToolOrDataBundleWithHolders extends PublishedToolOrDataBundle {
  /** The PeerIds of the members that have the bundle. */
  holders: Set<string>;
}

export interface ToolAndDataBundleDiscoveryDeps {
  peers: ToolAndDataBundlePeerClient;
  held: Pick<ToolAndDataBundleStore, 'servable'>;
  members: Pick<NodeMembershipList, 'network' | 'coordinator' | 'revocationOf'>;
  log: Logger;
}

export class ToolAndDataBundleDiscovery {
  /** Cache of verified signatures. Many members list the same bundles, and a drain repeats its offer. */
  private readonly verified = new LruCache<string, PublishedToolOrDataBundle>(TOOL_AND_DATA_BUNDLES_PER_NODE_MAX);

  constructor(private readonly deps: ToolAndDataBundleDiscoveryDeps) {}

  /** Returns one page of this node's bundles, in response to a member's list request. */
  page({ institution, after = '' }: ToolAndDataBundleListRequest): ToolAndDataBundleListPage {
    const rest = this.deps.held
      .servable()
      .flatMap(({ id, signatures }) => signatures.map((one) => ({ ...one, cursor: `${id}/${one.publisher}` })))
      .filter((one) => one.cursor > after && (institution === undefined || one.institution === institution))
      .sort((a, b) => (a.cursor < b.cursor ? -1 : 1));
    const page = rest.slice(0, TOOL_AND_DATA_BUNDLES_PER_MESSAGE);
    return {
      bundles: page.map(({ signed }) => signed),
      next: rest.length > page.length ? page.at(-1)?.cursor : undefined,
    };
  }

  /**
   * Whether a bundle's publisher has been revoked. Its key may have been stolen, so nothing that it signed is
   * installed.
   */
  isRevoked({ publisher }: { publisher: string }): boolean {
    return this.deps.members.revocationOf(publisher) !== undefined;
  }

  /** Returns the bundles that have a valid signature from a publisher that is not revoked. */
  verify(bundles: readonly SignedToolOrDataBundle[], peer: string): PublishedToolOrDataBundle[] {
    const { members, log } = this.deps;
    return bundles.flatMap((signed) => {
      try {
        const found = this.verified.getOrMake(`${signed.statement} ${signed.credential}`, () =>
          verifyBundleSignature(signed, members),
        );
        return this.isRevoked(found) ? [] : [found];
      } catch (error) {
        if (!isDomainError(error)) throw error;
        log.warn({ peer, code: error.code }, 'a member listed a bundle with an invalid signature');
        return [];
      }
    });
  }

  /** Queries the members for their bundles. A bundle appears once for each institution that signed it. */
  async search(institution: string | undefined, signal: AbortSignal, peers = this.deps.peers.list()) {
    const found = new Map<string, ToolOrDataBundleWithHolders>();
    const silent = await this.queryEach(peers, signal, async (peer) => {
      let after: string | undefined;
      // A held bundle has at most two signatures: the publisher's and the holder's.
      for (
        let listed = 0;
        listed < 2 * TOOL_AND_DATA_BUNDLES_PER_NODE_MAX;
        listed += TOOL_AND_DATA_BUNDLES_PER_MESSAGE
      ) {
        const page = await this.deps.peers.bundlesOf(peer, { institution, after }, signal);
        for (const one of this.verify(page.bundles, peer)) {
          if (institution !== undefined && one.institution !== institution) continue;
          const key = `${one.id} ${one.institution}`;
          found.set(key, { ...one, holders: (found.get(key)?.holders ?? new Set<string>()).add(peer) });
        }
        after = page.next;
        if (after === undefined) return;
      }
    });
    return { bundles: [...found.values()], silent };
  }

  /** Offers bundles to members, and returns their responses by PeerId. Members that did not respond are omitted. */
  async offer(
    bundles: readonly StoredToolOrDataBundle[],
    mode: ToolOrDataBundleOfferMode,
    peers: readonly BundleDiscoveryPeerInfo[],
    signal: AbortSignal,
  ) {
    const signed = bundles.flatMap(({ signatures }) => signatures.map((one) => one.signed));
    const responses = new Map<string, ToolOrDataBundleOfferResponse>();
    await this.queryEach(peers, signal, async (peer) => {
      const whole: ToolOrDataBundleOfferResponse = { bundles: [], receivedBytes: 0 };
      for (let start = 0; start < signed.length; start += TOOL_AND_DATA_BUNDLES_PER_MESSAGE) {
        const part = await this.deps.peers.offer(
          peer,
          signed.slice(start, start + TOOL_AND_DATA_BUNDLES_PER_MESSAGE),
          mode,
          signal,
        );
        whole.bundles.push(...part.bundles);
        whole.receivedBytes = part.receivedBytes;
      }
      responses.set(peer, whole);
    });
    return responses;
  }

  /** Runs `ask` for each member with limited concurrency, and returns the members for which it failed. */
  private async queryEach(
    peers: readonly BundleDiscoveryPeerInfo[],
    signal: AbortSignal,
    ask: (peer: string) => Promise<void>,
  ) {
    const limit = new Semaphore(CONCURRENT_PEERS_MAX);
    const silent: BundleDiscoveryPeerInfo[] = [];
    const queryOne = (member: BundleDiscoveryPeerInfo) =>
      ask(member.peer).catch((error: unknown) => {
        this.deps.log.debug({ peer: member.peer, err: error }, 'bundle request to a member failed');
        silent.push(member);
      });
    await Promise.all(peers.map((member) => limit.run(() => queryOne(member))));
    signal.throwIfAborted();
    return silent;
  }
}
