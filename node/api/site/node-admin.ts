/** Routes behind the administrator's view of the /node page and its settings: /api/node/admin. */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { ConfigOptionChangeResult } from '../../../protocol/runtime/config/live-options.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { UserStorageSummary } from '../../accounts/user-summary.js';
import { type NodeAdminOverviewService, WEB_EDITABLE_OPTIONS } from '../../status/overview.js';
import {
  describeSettingsForm,
  explainSaveFailure,
  parseSettingsForm,
  SETTINGS_FORM_OPTIONS,
} from '../../status/settings-form.js';
import { requireAdmin } from '../http/required-caller.js';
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
  isHome: (account: string) => boolean;
  /** Validates options' values, saves them in the configuration file and applies them: all of them, or none. */
  setOptions: (
    values: Record<string, unknown>,
    by: string,
  ) => Promise<Pick<ConfigOptionChangeResult, 'option' | 'overruledBy'>[]>;
}

const switchBody = z.object({
  option: z.enum(WEB_EDITABLE_OPTIONS),
  value: z.union([z.string(), z.number(), z.boolean(), z.null()]),
});
/** The texts of the form's changed fields, as typed. */
const formBody = z.object({ form: z.partialRecord(z.enum(SETTINGS_FORM_OPTIONS), z.string().max(1000)) });
const CAN_STOP_MS = 60_000;
const USERS_SHOWN = 25;

export function nodeAdminRoutes({
  overview,
  canStop,
  users,
  missingTools,
  isHome,
  setOptions,
  clock,
}: NodeAdminRoutesDeps): ApiRouteModuleInstaller {
  return (parent) => {
    const app = withRules(parent, { administration: true });
    const describeNode = () => {
      const report = overview.report();
      return { ...report, form: describeSettingsForm(report.switches) };
    };
    const handlers = {
      '/api/node/admin': async () => describeNode(),
      '/api/node/admin/can-stop': () => runWithTimeout(clock, CAN_STOP_MS, undefined, canStop),
      '/api/node/admin/users': async () => {
        const all = (await users()).filter(({ state }) => state !== 'deleted');
        const largest = all.slice(0, USERS_SHOWN).map((user) => ({ ...user, isHome: isHome(user.id) }));
        return { largest, total: all.length, homed: all.filter(({ id }) => isHome(id)).length };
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
      const by = `the page /node, as ${request.caller.account ?? 'the master key'}`;
      const results = await setOptions(parseChanges(request.body), by).catch((error: unknown) => {
        throw explainSaveFailure(error);
      });
      const overruled = results.flatMap(({ option, overruledBy }) => (overruledBy ? [[option, overruledBy]] : []));
      const { switches, form } = describeNode();
      return { switches, form, overruled: Object.fromEntries(overruled), overruledBy: overruled[0]?.[1] ?? null };
    });
  };
}

function parseChanges(body: unknown): Record<string, unknown> {
  if (typeof body === 'object' && body !== null && 'form' in body)
    return parseSettingsForm(parseRequestInput(formBody, body).form);
  const { option, value } = parseRequestInput(switchBody, body);
  return { [option]: value };
}
