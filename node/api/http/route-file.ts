/**
 * What a route file is and what it gets. Apart from the server that registers route files and from the list that names
 * them, because both need it, and every route file does.
 */

import type { FastifyInstance } from 'fastify';
import type { MonitorDoor } from '../../../protocol/ops/monitor/monitor.js';
import type { RoomLimits } from '../../../protocol/runtime/http/connection-room.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import type { DetourLine } from '../../network/failover/detours.js';
import type { WaitingIds } from '../../network/homes/waiting-ids.js';
import type { SecondHolder } from '../../network/replication/second-holder.js';
import type { AuthOptions } from './auth.js';
import type { ApiDeps } from './context.js';

export interface ApiServerOptions extends AuthOptions {
  /** HOST:PORT. */
  listen: string;
  room?: RoomLimits;
  /**
   * The network's address, without a slash at its end, once this node belongs to one: browsers pass through it after
   * sign-in, and the pages of an account that moved go there.
   */
  networkUrl?: () => string | undefined;
  /** Whether a browser that is sent to `networkUrl` would get no answer. */
  isNetworkUrlDown?: () => Promise<boolean>;
  /** Once this node belongs to a network. */
  detour?: () => DetourLine | undefined;
  /** This node's key, which says where browsers reach it. */
  signer?: Signer;
  /** Requests wait until it resolves: this node listens before everything behind the API is up. */
  opening?: Promise<void>;
  /** Answers /healthz, /readyz and /metrics. */
  monitor?: MonitorDoor | undefined;
  /** Without it, responses do not wait for a second holder. */
  secondHolder?: Pick<SecondHolder, 'mark' | 'wait' | 'noteUpload'> | undefined;
  /** Once this node belongs to a network. */
  waitingIds?: () => Pick<WaitingIds, 'explain'> | undefined;
  /** Further route files: those of other issues, and tests. */
  routes?: readonly RouteFile[];
}

/** What route files get. */
export interface ApiContext extends ApiDeps {
  server: ApiServerOptions;
}

export type RouteFile = (app: FastifyInstance, context: ApiContext) => void;
