/** Routes behind the administrator's view of the /node page and its settings: /api/node/admin. */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { ConfigOptionChangeResult } from '../../../protocol/runtime/config/live-options.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { UserStorageSummary } from '../../accounts/user-summary.js';
import { type NodeAdminOverviewService, WEB_EDITABLE_OPTIONS } from '../../status/overview.js';
import { requireAdmin } from '../http/auth.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads, withRules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';

export interface NodeAdminRoutesDeps {
  overview: Pick<NodeAdminOverviewService, 'report'>;
  /** Returns the result of `galaxy-node can-stop`. */
  canStop: (signal: AbortSignal) => Promise<unknown>;
  clock: Clock;
  users: () => Promise<UserStorageSummary[]>;
  /** The result of `galaxy-node workflow missing`. */
  missingTools?: () => Promise<unknown>;
  /** Validates an option's value, saves it in the configuration file and applies it. */
  setOption: (
    name: (typeof WEB_EDITABLE_OPTIONS)[number],
    value: unknown,
    by: string,
  ) => Promise<Pick<ConfigOptionChangeResult, 'overruledBy'>>;
}

const switchBody = z.object({
  option: z.enum(WEB_EDITABLE_OPTIONS),
  value: z.union([z.string(), z.number(), z.boolean(), z.null()]),
});
const CAN_STOP_MS = 60_000;
const USERS_SHOWN = 25;

export function nodeAdminRoutes({
  overview,
  canStop,
  users,
  missingTools,
  setOption,
  clock,
}: NodeAdminRoutesDeps): ApiRouteModuleInstaller {
  return (parent) => {
    const app = withRules(parent, { administration: true });
    const handlers = {
      '/api/node/admin': async () => overview.report(),
      '/api/node/admin/can-stop': () => runWithTimeout(clock, CAN_STOP_MS, undefined, canStop),
      '/api/node/admin/users': async () => {
        const all = (await users()).filter(({ state }) => state !== 'deleted');
        return { largest: all.slice(0, USERS_SHOWN), total: all.length };
      },
      ...(missingTools && { '/api/node/admin/missing-tools': missingTools }),
    };
    for (const [path, handler] of Object.entries(handlers)) {
      app.get(path, reads(), async (request, reply) => {
        requireAdmin(request);
        reply.header('cache-control', 'no-store');
        return handler();
      });
    }

    app.put('/api/node/admin/switches', async (request) => {
      requireAdmin(request);
      const { option, value } = parseRequestInput(switchBody, request.body);
      const by = `the page /node, as ${request.caller.account ?? 'the master key'}`;
      const { overruledBy = null } = await setOption(option, value, by);
      return { switches: overview.report().switches, overruledBy };
    });
  };
}
