/**
 * Enforces e-mail confirmation and acceptance of the terms of use. Until both are done, a hook rejects every route not
 * marked `beforeAdmission`, and redirects browsers to the page for the next step.
 */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { PendingSignUpRequirement } from '../../accounts/admission/admission.js';
import { EMAIL_VERIFICATION_PATH } from '../../accounts/admission/email-verification.js';
import { accountErrors } from '../../accounts/errors.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { rejectCrossSiteForm } from '../http/cross-site.js';
import { sendFormPage } from '../http/form-page.js';
import { isPageLoad, toSafeRedirectPath } from '../http/moved.js';
import { isAnonymousCaller, requireAdmin, requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteDepsAndOptions, ApiRouteModuleInstaller } from '../http/route-file.js';
import { type RouteRules, rules } from '../http/route-rules.js';
import { entityIdParam, parseRequestInput } from '../http/validation.js';
import {
  RESEND_VERIFICATION_PATH,
  renderEmailVerificationPage,
  renderMessagePage,
  renderTermsPage,
  TERMS_PATH,
} from './admission-pages.js';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The route also serves users who have not confirmed their address or accepted the terms. */
    beforeAdmission?: boolean;
  }
}

const STEP_PATH = '/user/admission';

/** Returns the options of a route that skips the check of the e-mail address and the terms. */
export function beforeAdmission(stated: RouteRules = {}) {
  return { config: { ...stated, beforeAdmission: true }, exposeHeadRoute: false };
}

const text = z.string().max(4096);
const stepQuery = z.object({ to: text.optional() });
const activateQuery = z.object({ token: text.default('') });
const termsForm = z.object({ terms_url: text, to: text.optional(), session_csrf_token: text });

export function installEmailAndTermsCheck(app: FastifyInstance, deps: Pick<ApiDeps, 'accounts'>): void {
  app.addHook('onRequest', (request, reply, done) => {
    const step = pendingStep(deps, request.caller);
    if (step === undefined || request.routeOptions.config?.beforeAdmission) done();
    else if (request.session && isPageLoad(request)) reply.redirect(stepUrl(request.url), 303);
    else done(accountErrors(step));
  });
}

/** Sends the verification e-mail after sign-up. A failure is only logged, because the user can request another. */
export async function sendSignUpVerification(
  context: ApiRouteDepsAndOptions,
  request: FastifyRequest,
  account: string,
): Promise<void> {
  if (!context.accounts.admission.awaitsVerification(await context.accounts.record(account))) return;
  await context.verification?.send(account, request.clientAddress).catch((err: unknown) => {
    context.log.warn({ account, err }, 'failed to send the verification e-mail');
  });
}

export const emailAndTermsRoutes: ApiRouteModuleInstaller = (app, context) => {
  const { accounts, verification, options, identity, server } = context;

  app.get(STEP_PATH, beforeAdmission({ changesState: false }), async (request, reply) => {
    const to = toSafeRedirectPath(parseRequestInput(stepQuery, request.query).to);
    const step = pendingStep(context, request.caller);
    if (step === undefined || request.session === undefined) return reply.redirect(encodeNonAscii(to), 303);
    const { account, csrf } = request.session;
    const page =
      step === 'verify-email'
        ? renderEmailVerificationPage({ email: (await accounts.record(account)).email, csrf })
        : renderTermsPage({ institution: identity.name, url: options['accounts.termsUrl'] ?? '', to, csrf });
    return sendFormPage(reply, page);
  });

  app.post(TERMS_PATH, beforeAdmission(), async (request, reply) => {
    const caller = requireSignedInUser(request);
    const form = parseRequestInput(termsForm, request.body);
    rejectCrossSiteForm(request, context, server, form.session_csrf_token);
    // If the terms changed while the page was open, the next page shows the new ones.
    if (pendingStep(context, caller) === 'accept-terms' && form.terms_url === options['accounts.termsUrl']) {
      await accounts.admission.acceptTerms(caller.account, form.terms_url);
    }
    return reply.redirect(stepUrl(form.to), 303);
  });

  app.get(EMAIL_VERIFICATION_PATH, beforeAdmission({ changesState: 'by-link' }), async (request, reply) => {
    if (isAnonymousCaller(request.caller))
      return reply.redirect(`/login/start?redirect=${encodeURIComponent(request.url)}`, 303);
    try {
      if (verification === undefined) throw accountErrors('bad-verification');
      await verification.confirm(
        requireSignedInUser(request).account,
        parseRequestInput(activateQuery, request.query).token,
      );
    } catch (error) {
      if (!isDomainError(error)) throw error;
      return sendFormPage(reply.code(400), renderMessagePage('The address was not confirmed', describeError(error)));
    }
    return sendFormPage(
      reply,
      renderMessagePage('Your address is confirmed', 'Your account now uses this e-mail address.'),
    );
  });

  /**
   * Resends the verification e-mail.
   * @throws `accounts/cannot-verify`, `accounts/already-verified` and the errors of `send`
   */
  const resend = async (request: FastifyRequest, accountOf: () => string) => {
    if (verification === undefined || options['mail.server'] === null) throw accountErrors('cannot-verify');
    const { record } = await accounts.administration.user(accountOf());
    if (!accounts.admission.canVerify(record)) throw accountErrors('already-verified');
    await verification.send(record.id, request.clientAddress);
    return { message: 'A new confirmation link has been sent by e-mail.' };
  };

  app.post(RESEND_VERIFICATION_PATH, beforeAdmission(), async (request, reply) => {
    const sending = resend(request, () => requireSignedInUser(request).account);
    if (!request.headers.accept?.includes('text/html')) return sending;
    try {
      return sendFormPage(reply, renderMessagePage('Check your e-mail', (await sending).message));
    } catch (error) {
      if (!isDomainError(error)) throw error;
      return sendFormPage(reply.code(400), renderMessagePage('No link was sent', describeError(error)));
    }
  });

  app.post(
    '/api/users/:id/send_activation_email',
    rules({ administration: true, revealsUser: false }),
    async (request) => {
      requireAdmin(request);
      return resend(request, () => entityIdParam(request.params));
    },
  );
};

function pendingStep({ accounts }: Pick<ApiDeps, 'accounts'>, caller: ApiCaller): PendingSignUpRequirement | undefined {
  if (isAnonymousCaller(caller) || caller.actingAdmin !== undefined) return undefined;
  const record = caller.view?.get('account', caller.view.account);
  const step = record && accounts.admission.pendingStep(record);
  // API key callers are exempt, so that new terms of use do not break existing scripts.
  return step === 'accept-terms' && caller.via === 'api-key' ? undefined : step;
}

function stepUrl(to: string | undefined): string {
  return `${STEP_PATH}?${new URLSearchParams({ to: toSafeRedirectPath(to) })}`;
}

/** Percent-encodes non-ASCII characters, which a Location header cannot contain. */
function encodeNonAscii(path: string): string {
  return path.replace(/[^ -~]+/g, encodeURIComponent);
}
