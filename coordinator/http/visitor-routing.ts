/** Chooses the node, and with it the institution, for a visitor who has no account. */
import type { FastifyRequest } from 'fastify';
import { type BrowserToNodeLatencies, isBrowserNavigation } from '../../protocol/runtime/http/timing-page.js';
import { NETWORK_VISIT_PATH } from '../../protocol/wire/network-visit.js';
import { getReportLinkNode } from '../../protocol/wire/viewer-links.js';
import { gatewayErrors } from '../errors.js';
import type { HomeNodeAssigner } from '../homes/homes.js';
import type { LatLon } from '../members/location.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import { getDirectBaseUrl } from '../members/redirects.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { rankNodesForReader } from './reader-routing.js';
import { type GatewayRequestInfo, isBrowserSignUp, mayLeadToSignUp, validateRedirectTarget } from './request-kind.js';

export const GATEWAY_NODE_AFFINITY_COOKIE = 'galaxy_network_node';

export interface VisitorRoutingDeps {
  homes: Pick<HomeNodeAssigner, 'nearest' | 'nearestForNewcomer'>;
  registry: Pick<MemberNodeRegistry, 'get' | 'list'>;
}

interface Visitor {
  facts: GatewayRequestInfo;
  location: LatLon | undefined;
  timings: BrowserToNodeLatencies;
}

export class VisitorRouting {
  constructor(private readonly deps: VisitorRoutingDeps) {}

  /** Lists the nodes for a request to `url`, the best first. */
  listNodes(visitor: Visitor, affinity: CoordinatorPeerView | undefined, url: string) {
    const { homes, registry } = this.deps;
    const { ranked } = mayLeadToSignUp(visitor.facts)
      ? homes.nearestForNewcomer(visitor.location, visitor.timings)
      : homes.nearest(visitor.location, [], visitor.timings);
    const others = ranked.map(({ peerId }) => registry.get(peerId)).filter((peer) => peer !== undefined);
    const nodes = affinity ? [affinity, ...others.filter((peer) => peer !== affinity)] : others;
    return rankNodesForReader({ ...visitor.facts, url }, nodes);
  }

  /**
   * Lists the nodes to proxy a request to. A browser's registration goes only to the institution that showed the form.
   * @throws `gateway/institution-away`, `gateway/no-node`
   */
  requireProxyTargets(request: FastifyRequest, visitor: Visitor): [CoordinatorPeerView, ...CoordinatorPeerView[]] {
    const last = this.deps.registry.get(request.cookies[GATEWAY_NODE_AFFINITY_COOKIE] ?? '');
    const promised = isBrowserSignUp(visitor.facts) ? last?.record.name : undefined;
    const [best, ...others] = this.listNodes(visitor, this.findAffinity(request), visitor.facts.url).filter(
      ({ record }) => promised === undefined || record.name === promised,
    );
    if (best !== undefined) return [best, ...others];
    throw promised ? gatewayErrors('institution-away', { name: promised }) : gatewayErrors('no-node');
  }

  /** Returns the node that this client was last proxied to, if it is still serving. A report sends no cookies. */
  findAffinity(request: FastifyRequest): CoordinatorPeerView | undefined {
    return this.findServingNode(getReportLinkNode(request.url) ?? request.cookies[GATEWAY_NODE_AFFINITY_COOKIE]);
  }

  findServingNode(peerId: string | undefined): CoordinatorPeerView | undefined {
    const peer = peerId === undefined ? undefined : this.deps.registry.get(peerId);
    return peer?.routable && peer.record.state === 'serving' ? peer : undefined;
  }

  /** Returns where to send a visitor. A person passes through `NETWORK_VISIT_PATH` if there is a choice to offer. */
  getVisitUrl(node: CoordinatorPeerView, { headers }: Pick<GatewayRequestInfo, 'headers'>, to: string): string {
    const { name } = node.record;
    const hasChoice =
      isBrowserNavigation(headers) &&
      validateRedirectTarget(to) !== undefined &&
      this.deps.registry.list().some(({ record }) => record.name !== name);
    return getDirectBaseUrl(node) + (hasChoice ? `${NETWORK_VISIT_PATH}?to=${encodeURIComponent(to)}` : to);
  }
}
