/** Decides whether a visitor without an account gets the timing page, and which nodes it names. */
import { hash } from 'node:crypto';
import { timingPage, wantsTiming } from '../../protocol/runtime/http/timing-page.js';
import type { Homes } from '../homes/homes.js';
import { chooseCandidates } from '../members/candidates.js';
import { isFromTable, type Located } from '../members/location.js';
import { isMixedContent } from '../members/redirects.js';
import type { Registry } from '../members/registry.js';
import type { RequestFacts } from './request-kind.js';

/** The gateway relays this path to `HEALTH_PATH` of a node, so that a browser can time a node without a URL of its own. */
export const PING_PATH = '/network/ping';
export const HEALTH_PATH = '/healthz';
/**
 * Browsers time this file, which every release serves. `HEALTH_PATH` would not do: Chromium closes the connection after a JSON
 * response from another origin, so every sample would include the TCP and TLS handshakes.
 */
const SCRIPT_PATH = '/static/galaxy-node/follow.js';

export interface FirstVisitDeps {
  homes: Pick<Homes, 'nearest'>;
  registry: Pick<Registry, 'get'>;
  locate(address: string): Located;
  /** Whether the location database is the one whose licence asks for a link. */
  usesDbIp(): boolean;
}

export class FirstVisits {
  constructor(
    private readonly deps: FirstVisitDeps,
    private readonly options: { networkUrl(): string },
  ) {}

  /** Undefined when the visitor is routed without a measurement. */
  pageFor(facts: RequestFacts, client: string): ReturnType<typeof timingPage> | undefined {
    if (!wantsTiming(facts)) return undefined;
    const { homes, registry, locate, usesDbIp } = this.deps;
    const located = locate(client);
    const { location } = located;
    const peers = homes.nearest(location).ranked.flatMap(({ peerId }) => registry.get(peerId) ?? []);
    // An operator who has placed both the visitor and the nodes has decided where she goes.
    const isDecided = isFromTable(located) && peers.every((peer) => peer.location !== undefined);
    if (peers.length < 2 || isDecided) return undefined;

    const networkUrl = this.options.networkUrl();
    const nodes = peers.map(({ record: { peerId, name, publicUrl }, location, url: check }) => {
      const isRelayed = !check.verified || publicUrl === null || isMixedContent(publicUrl, networkUrl);
      const url = isRelayed ? `${PING_PATH}?node=${peerId}` : publicUrl.replace(/\/$/, '') + SCRIPT_PATH;
      return { peerId, name, location, isRelayed, url };
    });
    const seed = hash('sha256', client, 'buffer').readUInt32BE();
    const candidates = chooseCandidates(nodes, { isLocated: location !== undefined, seed });
    return timingPage(facts.url, candidates, { isSecure: networkUrl.startsWith('https:'), creditsDbIp: usesDbIp() });
  }
}
