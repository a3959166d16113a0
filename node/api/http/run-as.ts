/** Lets an administrator's script act as the user whom the header `run-as`, or `run_as` in the query or body, names. */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { refreshCopyControls } from '../../data/sharing/copy-control.js';
import type { ApiCaller, ApiDeps } from './context.js';
import { apiErrors } from './errors.js';
import { createIdTranslator } from './id-translator.js';

type RunAsDeps = Pick<ApiDeps, 'accounts' | 'importedIds'>;

const switchedByBody = new WeakSet<FastifyRequest>();

/**
 * Returns the caller who acts as `user`, or `caller` if no user is named.
 * @throws `api/cannot-run-as`, `api/bad-run-as`, `api/malformed-id`
 */
export async function runAs(
  deps: RunAsDeps,
  { query, headers }: FastifyRequest,
  caller: ApiCaller,
  user = headers['run-as'] ?? (query as Record<string, unknown>).run_as,
): Promise<ApiCaller> {
  if (user === undefined || user === '') return caller;
  if (!caller.admin) throw apiErrors('cannot-run-as');
  const translator = createIdTranslator(deps.importedIds, { query, headers, caller });
  const isId = typeof user === 'string' && /^([0-9a-f]{16}){1,2}$/.test(user);
  const named = (isId && (await translator?.translate(user, 'galaxy_user'))) || user;
  if (typeof named !== 'string' || !/^[0-9a-f]{16}$/.test(named))
    throw apiErrors('malformed-id', { id: (typeof named === 'string' ? named : JSON.stringify(named)).slice(0, 200) });
  const view = await deps.accounts.servedViewOf(named).catch((error: unknown) => {
    if (isDomainError(error, 'accounts/not-found')) throw apiErrors('bad-run-as', { id: named });
    throw error;
  });
  if (named !== caller.account) await deps.accounts.remote.requireInCharge(named);
  const admin = caller.via === 'master-key' || deps.accounts.isAdmin(named);
  return { account: named, view, admin, via: caller.via, actingAdmin: { account: caller.account } };
}

/** Returns a body's `run_as` if it would change the caller. As in Galaxy, the header takes precedence. */
export function findBodyRunAs({ caller, routeOptions }: FastifyRequest, body: unknown): unknown {
  const user = (body as Record<string, unknown> | undefined)?.run_as;
  if (user == null || user === '' || user === caller.account || caller.actingAdmin) return undefined;
  const hasKey = caller.via === 'api-key' || caller.via === 'master-key';
  return hasKey && routeOptions.url?.startsWith('/api/') ? user : undefined;
}

/** Like `findBodyRunAs`, but removes the field from an administrator's body, because some routes reject unknown ones. */
export function takeBodyRunAs(request: FastifyRequest): unknown {
  const user = findBodyRunAs(request, request.body);
  if (user !== undefined || request.caller?.actingAdmin) Reflect.deleteProperty(Object(request.body), 'run_as');
  return user;
}

/** Changes the caller of a request that was authenticated before its body arrived. */
export async function applyBodyRunAs(
  deps: RunAsDeps,
  request: FastifyRequest,
  user: unknown,
  linksCookie: string | undefined,
): Promise<void> {
  const { isAway: _isAway, links: _links, ...before } = request.caller;
  const acting = await runAs(deps, request, before, user);
  await deps.accounts.refreshRights(acting.account);
  await refreshCopyControls(acting.view);
  const links = deps.accounts.links.of(linksCookie, acting.account);
  request.caller = { ...before, ...acting, ...(links && { links }) };
  switchedByBody.add(request);
}

/** Adds a hook that runs after authentication, and again if the body changes the caller. */
export function addCallerHook(
  app: FastifyInstance,
  hook: (request: FastifyRequest, reply: FastifyReply, done: (error?: Error) => void) => void,
): void {
  app.addHook('onRequest', hook);
  app.addHook('preValidation', (request, reply, done) =>
    switchedByBody.has(request) ? hook(request, reply, done) : done(),
  );
}
