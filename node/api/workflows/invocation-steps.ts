/**
 * Routes for one step of an invocation. As in Galaxy, the step's id decides, and the invocation in the path may be
 * another: Planemo names the outermost invocation for the steps of subworkflows.
 */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import {
  flattenInvocations,
  getInvocationStepId,
  type ResolvedWorkflowInvocation,
} from '../../workflows/invocations/progress.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireAuthenticated } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, entityIdParam, parseRequestInput } from '../http/validation.js';
import { serializeInvocationStep } from '../serializers/invocation.js';
import { INVOCATION_PATHS, loadReadableInvocation } from './invocation-links.js';

const reviewBody = z.object({ action: booleanParam });

type Uses = 'invocations' | 'histories' | 'accounts' | 'jobs';

export const invocationStepRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { historyUse: 'progress' });
  const { invocations, jobs } = deps;

  for (const path of ['/api/invocations', ...INVOCATION_PATHS]) {
    app.get(`${path}/steps/:step`, reads(), async (request) => {
      const { invocation, index } = await loadReadableStep(deps, request);
      const step = serializeInvocationStep(invocation, index, jobs);
      if (!step) throw noStep(request);
      return step;
    });
  }

  for (const path of INVOCATION_PATHS) {
    app.put(`${path}/steps/:step`, async (request) => {
      const { invocation, index } = await loadReadableStep(deps, request);
      const { view, record } = invocation;
      if (view.unfiltered) throw apiErrors('not-owner', { what: 'invocation' });
      const { action } = parseRequestInput(reviewBody, request.body);
      await invocations.review(view.account, record.id, index, action);
      return serializeInvocationStep(invocations.get(view, record.id), index, jobs);
    });
  }
};

/**
 * Finds the step in the request path among the invocations that the caller may read.
 * @throws `api/sign-in-needed`, `api/not-found`, `invocations/not-found`
 */
async function loadReadableStep(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
): Promise<{ invocation: ResolvedWorkflowInvocation; index: number }> {
  if (!request.caller.links) requireAuthenticated(request);
  const id = entityIdParam(request.params, 'step');
  for await (const invocation of iterateCandidateInvocations(deps, request, id)) {
    const index = invocation.definition.steps.findIndex((_, at) => getInvocationStepId(invocation.record, at) === id);
    if (index < 0) continue;
    // An administrator's search covers all accounts, including those that placement rules close to this request.
    const holder = await deps.histories.items.invocationHolder(request.caller, invocation.record.id);
    if (holder) return { invocation: deps.invocations.get(holder, invocation.record.id), index };
  }
  requireAuthenticated(request);
  if (namesInvocation(request)) await loadReadableInvocation(deps, request);
  throw noStep(request);
}

/** Yields the invocations to search for the caller, beginning with the one in the path and its subworkflows. */
async function* iterateCandidateInvocations(
  { invocations, histories, accounts }: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  step: string,
): AsyncGenerator<ResolvedWorkflowInvocation> {
  const { caller } = request;
  function* iterateAccount(view: AccountView) {
    for (const { id } of invocations.list(view, { nested: true })) yield invocations.get(view, id);
  }
  if (namesInvocation(request)) {
    const named = entityIdParam(request.params, 'invocation');
    const view = await histories.items.invocationHolder(caller, named);
    if (view) yield* flattenInvocations(invocations.get(view, named));
  }
  if (caller.view) {
    for (const { id } of await invocations.listWithStep(caller.view, step)) yield invocations.get(caller.view, id);
    yield* iterateAccount(caller.view);
  }
  if (caller.admin) {
    for await (const view of accounts.views({ has: (tally) => tally.invocations > 0 })) yield* iterateAccount(view);
    return;
  }
  for await (const { view, record } of histories.items.linkedRuns(caller)) {
    yield* flattenInvocations(invocations.get(view, record.id));
  }
}

function namesInvocation(request: FastifyRequest): boolean {
  return 'invocation' in (request.params as object);
}

function noStep(request: FastifyRequest): Error {
  return apiErrors('not-found', { what: 'invocation step', id: entityIdParam(request.params, 'step') });
}
