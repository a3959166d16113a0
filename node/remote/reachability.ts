/**
 * Decides whether people at other machines can reach this node. A laptop's node trusts whoever uses it; a reachable
 * node must not, so its guards fail closed.
 */
import { isLoopbackHost } from '../../protocol/runtime/addresses.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { splitHostPort } from '../../protocol/runtime/p2p/listen.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';

export interface AddressOptions {
  listen: string;
  publicUrl: string | null;
  trustedProxies: readonly string[];
}

export interface ReachabilityState {
  isMember: boolean;
  wasForwardedTo: boolean;
}

export interface ReachabilityDeps {
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  isMember: () => boolean;
  logger: Pick<Logger, 'info' | 'warn'>;
}

const FORWARDED_ROW = { ns: NODE_DATABASE_NAMESPACES.reachability, key: 'forwarded' };

/** Returns why the node is reachable, as a clause that follows "it", or undefined if only its own machine reaches it. */
export function explainReachability(options: AddressOptions, state: ReachabilityState): string | undefined {
  const { listen, publicUrl, trustedProxies } = options;
  if (state.isMember) return 'is a member of a network';
  if (!isLoopbackHost(splitHostPort(listen).host)) return `listens on ${listen}`;
  if (publicUrl !== null && publicUrl !== 'listen' && !isLoopbackHost(new URL(publicUrl).hostname))
    return 'has a public URL';
  if (trustedProxies.length > 0) return 'has trusted proxies';
  return state.wasForwardedTo ? 'has received a request through a proxy' : undefined;
}

/** Whether a request has a header that proxies and tunnels add. */
export function hasProxyHeader(headers: object): boolean {
  return Object.keys(headers).some((name) => /^(x-forwarded-|x-real-ip$|forwarded$|via$)/.test(name));
}

export class Reachability {
  private isStored: boolean;

  private constructor(
    private readonly deps: ReachabilityDeps,
    private readonly options: AddressOptions,
    private wasForwardedTo: boolean,
  ) {
    this.isStored = wasForwardedTo;
  }

  /** `options` is read at each call. */
  static async open(deps: ReachabilityDeps, options: AddressOptions): Promise<Reachability> {
    return new Reachability(deps, options, (await deps.store.get(FORWARDED_ROW.ns, FORWARDED_ROW.key)) !== undefined);
  }

  get isReachable(): boolean {
    return this.reason !== undefined;
  }

  /** See `explainReachability`. */
  get reason(): string | undefined {
    return explainReachability(this.options, { isMember: this.deps.isMember(), wasForwardedTo: this.wasForwardedTo });
  }

  /**
   * Remembers a request that came through a proxy, which the options may not name. Anybody can send such headers, but
   * they only make the node stricter. Never rejects: a failed write is repeated at the next such request.
   */
  async noteRequest(headers: object): Promise<void> {
    if (this.isStored || !hasProxyHeader(headers)) return;
    if (!this.isReachable) this.deps.logger.info({}, 'a request came through a proxy, so this node is reachable');
    this.wasForwardedTo = true;
    try {
      await this.deps.store.commit([{ ...FORWARDED_ROW, value: '1' }]);
      this.isStored = true;
    } catch (error) {
      this.deps.logger.warn({ err: error }, 'could not store that this node is reachable');
    }
  }
}
