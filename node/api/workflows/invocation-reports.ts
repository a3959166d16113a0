/** Route that e-mails a user's error report about a workflow invocation to the administrator. */
import { z } from 'zod';
import { buildInvocationErrorReport } from '../../workflows/invocations/error-report.js';
import { invocationErrors } from '../../workflows/invocations/errors.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { entityIdParam, parseRequestInput } from '../http/validation.js';

const body = z.object({ message: z.string().max(16_384).nullish() });
const REPORT_LIFETIME_MS = 7 * 24 * 3_600_000;

export const invocationErrorReportRoutes: ApiRouteRegistrar<
  'invocations' | 'options' | 'mail' | 'clock' | 'siteUrl'
> = (app, deps) => {
  const { invocations, options, mail, clock, siteUrl } = deps;

  app.post('/api/invocations/:invocation/error', async (request, reply) => {
    const { view } = requireSignedInUser(request);
    const invocation = invocations.get(view, entityIdParam(request.params, 'invocation'));
    const { message } = parseRequestInput(body, request.body ?? {});
    const to = options['mail.reportsTo'];
    if (!mail.isOn || to === null) throw invocationErrors('no-reports');
    const report = buildInvocationErrorReport(invocation, { message: message ?? '', url: siteUrl() });
    const replyTo = view.get('account', view.account)?.email;
    const until = clock.now() + REPORT_LIFETIME_MS;
    await mail.send({ id: `report-${invocation.record.id}`, to, until, ...(replyTo ? { replyTo } : {}), ...report });
    return reply.code(204).send();
  });
};
