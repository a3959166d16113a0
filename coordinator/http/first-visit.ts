/** Decides whether an anonymous user gets the page that measures latency to nodes, and which nodes it measures. */
import { hash } from 'node:crypto';
import { renderLatencyProbePage, shouldMeasureLatency } from '../../protocol/runtime/http/timing-page.js';
import type { HomeNodeAssigner } from '../homes/homes.js';
import { chooseLatencyProbeNodes } from '../members/candidates.js';
import { type GeolocationResult, isFromLocationTable } from '../members/location.js';
import { isMixedContent } from '../members/redirects.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { GatewayRequestInfo } from './request-kind.js';

/**
 * Path that the gateway relays to a node's `HEALTH_PATH`, so that browsers can measure latency to nodes without a
 * public URL.
 */
export const BROWSER_TO_NODE_PING_PATH = '/network/ping';
export const HEALTH_PATH = '/healthz';
/**
 * The file that browsers fetch to measure latency; every release serves it. `HEALTH_PATH` is unsuitable because
 * Chromium closes the connection after a cross-origin JSON response, so every sample would include the TCP and TLS
 * handshakes.
 */
const SCRIPT_PATH = '/static/galaxy-node/follow.js';

export interface BrowserLatencyProbePlannerDeps {
  homes: Pick<HomeNodeAssigner, 'nearestForNewcomer'>;
  registry: Pick<MemberNodeRegistry, 'get'>;
  locate(address: string): GeolocationResult;
  /** Whether the DB-IP location database is in use. Its licence requires an attribution link. */
  usesDbIp(): boolean;
}

export class BrowserLatencyProbePlanner {
  constructor(
    private readonly deps: BrowserLatencyProbePlannerDeps,
    private readonly options: { networkUrl(): string },
  ) {}

  /** Returns the latency measurement page, or undefined if the user is routed without a measurement. */
  pageFor(request: GatewayRequestInfo, client: string): ReturnType<typeof renderLatencyProbePage> | undefined {
    if (!shouldMeasureLatency(request)) return undefined;
    const { homes, registry, locate, usesDbIp } = this.deps;
    const located = locate(client);
    const { location } = located;
    const peers = homes.nearestForNewcomer(location).ranked.flatMap(({ peerId }) => registry.get(peerId) ?? []);
    // Skip the measurement if the operator has configured the locations of both the user and the nodes.
    const isDecided = isFromLocationTable(located) && peers.every((peer) => peer.location !== undefined);
    if (peers.length < 2 || isDecided) return undefined;

    const networkUrl = this.options.networkUrl();
    const nodes = peers.map(({ record: { peerId, name, publicUrl }, location, url: check }) => {
      const isRelayed = !check.verified || publicUrl === null || isMixedContent(publicUrl, networkUrl);
      const url = isRelayed
        ? `${BROWSER_TO_NODE_PING_PATH}?node=${peerId}`
        : publicUrl.replace(/\/$/, '') + SCRIPT_PATH;
      return { peerId, name, location, isRelayed, url };
    });
    const seed = hash('sha256', client, 'buffer').readUInt32BE();
    const candidates = chooseLatencyProbeNodes(nodes, { isLocated: location !== undefined, seed });
    return renderLatencyProbePage(request.url, candidates, {
      isSecure: networkUrl.startsWith('https:'),
      creditsDbIp: usesDbIp(),
    });
  }
}
