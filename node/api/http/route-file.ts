/** Types shared by the API server, the route list and the route modules. */

import type { FastifyInstance } from 'fastify';
import type { HealthAndMetricsHttpHooks } from '../../../protocol/ops/monitor/monitor.js';
import type { HttpConnectionLimits } from '../../../protocol/runtime/http/connection-limiter.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import type { NodeToNodeHttpProxyServices } from '../../network/failover/fallback-router.js';
import type { UnreachableNodeItemDetector } from '../../network/homes/waiting-ids.js';
import type { NodeDeparture } from '../../network/own-state.js';
import type { WriteReplicationWaiter } from '../../network/replication/second-holder.js';
import type { AuthOptions } from './auth.js';
import type { ApiDeps } from './context.js';

export interface ApiServerOptions extends AuthOptions {
  /** Address to listen on, as HOST:PORT. */
  listen: string;
  /** Limits on the server's open connections. */
  room?: HttpConnectionLimits;
  /**
   * Returns the network's URL without a trailing slash, or undefined on a standalone node. Browsers are redirected
   * there after sign-in and when their account moves.
   */
  networkUrl?: () => string | undefined;
  /** Returns why this node is no longer a member of its network. Called for each request. */
  findDeparture: () => NodeDeparture | undefined;
  /** Whether a browser redirected to `networkUrl` would get no response. */
  isNetworkUrlDown?: () => Promise<boolean>;
  /** Lists other institutions that admit an address at this domain. */
  listAdmitting: (domain: string) => Promise<{ name: string; url: string }[]>;
  /** Returns a link to a path at a serving node of the institution that has this log. */
  findInstitutionUrl: (log: string, path: string) => string | undefined;
  /** Returns the services for proxying requests to other nodes. Undefined on a standalone node. */
  detour?: () => NodeToNodeHttpProxyServices | undefined;
  /** This node's key, used to sign its return address in the sign-in hand-off. */
  signer?: Signer;
  /** Resolves when startup is complete. Requests wait for it, because the server listens before all services are up. */
  opening?: Promise<void>;
  /** Answers /healthz, /readyz and /metrics. */
  monitor?: HealthAndMetricsHttpHooks | undefined;
  /** Delays responses until their writes are replicated to a second holder. If undefined, responses do not wait. */
  secondHolder: Pick<WriteReplicationWaiter, 'mark' | 'wait' | 'noteUpload'> | undefined;
  /** Explains errors for ids whose data is still only on an unreachable node. Undefined on a standalone node. */
  waitingIds?: () => Pick<UnreachableNodeItemDetector, 'explain'> | undefined;
  /** Additional route modules to register besides `API_ROUTE_MODULES`. */
  routes?: readonly ApiRouteModuleInstaller[];
}

/** The dependencies and server options passed to each route module. */
export interface ApiRouteDepsAndOptions extends ApiDeps {
  server: ApiServerOptions;
}

export type ApiRouteModuleInstaller = (app: FastifyInstance, context: ApiRouteDepsAndOptions) => void;
