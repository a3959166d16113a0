/** Sign-in, sign-up and sign-out as Galaxy's client does them: forms outside /api, answered in JSON. */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { getEmailDomain } from '../../../protocol/runtime/text/email-domain.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import type { SignInResult } from '../../accounts/accounts.js';
import { runAdminActionOnUser } from '../../accounts/administration/user-actions.js';
import { SignInThrottle } from '../../accounts/auth/attempts.js';
import { accountErrors } from '../../accounts/errors.js';
import { isNetworkWideUrlUnreachable } from '../entrance/requests.js';
import { isAdminPage, isDirectClientRequest, isRelayedRequest } from '../http/administration.js';
import { completeSignIn } from '../http/auth.js';
import { clearSessionCookie, SHARING_LINKS_COOKIE, setSessionCookie } from '../http/cookies.js';
import { isCsrfTokenValid, rejectCrossSiteForm, rejectCrossSiteRequest } from '../http/cross-site.js';
import { apiErrors, toGalaxyErrorResponse } from '../http/errors.js';
import { beginSignInHandOff, clearHandOffCookies, deferSignInHandOff } from '../http/hand-off.js';
import { requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads, rules } from '../http/route-rules.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';
import { beforeAdmission, sendSignUpVerification } from './admission.js';
import { findAddressSource, INVITATION_COOKIE } from './invitations.js';
import { prepareProxySignOut } from './proxy-sign-in.js';

/** Rejections of a newcomer whom another institution may admit. */
const ADMISSION_REJECTIONS = ['accounts/no-registration', 'accounts/not-invited', 'accounts/email-domain'];

const text = z.string().max(2048);
const loginForm = z.object({
  login: text.min(1, 'is missing: please enter your public name or email'),
  password: text,
  redirect: text.nullish(),
  session_csrf_token: text.nullish(),
});
const createForm = z.object({
  email: text,
  username: text,
  password: text,
  confirm: text.nullish(),
  redirect: text.nullish(),
  session_csrf_token: text.nullish(),
});
const resetForm = z.object({ email: text.trim().min(1, 'is missing: please enter your email or public name') });
const changeForm = z.object({
  token: z.string().max(8192).nullish(),
  current: text.nullish(),
  password: text,
  confirm: text.nullish(),
  revoke_api_keys: booleanParam.nullish(),
});
const logoutQuery = z.object({
  session_csrf_token: text.optional(),
  logout_all: booleanParam.optional(),
  show_login: booleanParam.optional(),
});

export const signInUpAndOutFormRoutes: ApiRouteModuleInstaller = (app, context) => {
  const { accounts, passwords, impersonations, options, server, clock } = context;
  const resetThrottle = new SignInThrottle({ clock });
  const background = new BackgroundTasks({ log: context.log });
  app.addHook('onClose', () => background.stop());

  /**
   * Returns the redirect target after sign-in. On a member node it passes through the network's address, which sets its
   * cookie and leads to the home node. Without a hand-off token the user stays, provided that this node is the home.
   */
  const getRedirect = async (
    request: FastifyRequest,
    reply: FastifyReply,
    { account, here, handOff }: SignInResult,
    target: string | null | undefined,
  ): Promise<string | null> => {
    const to = parseLocalRedirectPath(target);
    if (!here && isAdminPage(to) && accounts.isAdmin(account) && isDirectClientRequest(request)) return to ?? null;
    const network = server.networkUrl?.();
    if (network === undefined || handOff === undefined) {
      if (!here) throw accountErrors('elsewhere');
      return to ?? null;
    }
    if (here && (await isNetworkWideUrlUnreachable(request, context))) return to ?? null;
    const handOffTarget = beginSignInHandOff(request, reply, context, handOff, to ?? '/');
    // Without a verified return address, the user stays on this node or signs in again at the network's address.
    if (handOffTarget === undefined) return here ? (to ?? null) : `${network}/network/go`;
    // When linking an identity, the client ignores the returned redirect.
    const isLinking = request.headers.referer?.includes('connect_external_provider') ?? false;
    if (!handOffTarget.plain || isLinking || !request.url.startsWith('/user/login'))
      deferSignInHandOff(request, reply, options.publicUrl);
    return handOffTarget.plain ? handOffTarget.url : (to ?? null);
  };

  const originOf = (request: FastifyRequest) => ({ from: request.clientAddress, isRelayed: isRelayedRequest(request) });

  app.post('/user/login', beforeAdmission({ administration: true }), async (request, reply) => {
    const form = parseRequestInput(loginForm, request.body);
    rejectCrossSiteForm(request, context, server, form.session_csrf_token);
    const signedIn = await accounts.signIn({ login: form.login, password: form.password, ...originOf(request) });
    const redirect = await getRedirect(request, reply, signedIn, form.redirect);
    await completeSignIn(request, reply, signedIn, context);
    return { message: 'Success.', redirect };
  });

  app.post('/user/create', rules({ administration: true }), async (request, reply) => {
    const form = parseRequestInput(createForm, request.body);
    rejectCrossSiteForm(request, context, server, form.session_csrf_token);
    try {
      return await signUp(request, reply, form);
    } catch (error) {
      if (!isDomainError(error) || !ADMISSION_REJECTIONS.includes(error.code)) throw error;
      const institutions = await server.listAdmitting(getEmailDomain(form.email));
      if (institutions.length === 0) throw error;
      const { status, body } = toGalaxyErrorResponse(error);
      return reply.code(status).send({ ...body, institutions });
    }
  });

  async function signUp(request: FastifyRequest, reply: FastifyReply, form: z.output<typeof createForm>) {
    const byAdmin = request.caller.admin && request.caller.account !== undefined;
    const { source, invitation } = byAdmin
      ? { source: 'admin' as const }
      : await findAddressSource(context, request, form.email);
    const isInvited = source === 'admin' || source === 'invitation';
    // A directory would admit its people although the form is closed.
    if (!isInvited && options.allowRegistration === false) throw accountErrors('no-registration');
    const vouched = isInvited
      ? undefined
      : await accounts.passwordRules.chain?.signUp({ ...form, ...originOf(request) });
    if (vouched !== undefined) {
      await sendSignUpVerification(context, request, vouched.account);
      const redirect = await getRedirect(request, reply, vouched, form.redirect);
      await completeSignIn(request, reply, vouched, context);
      return { message: 'Success.', redirect };
    }
    const { caller } = request;
    const visitor = caller.via === 'visitor' ? caller.account : undefined;
    const signedIn = await accounts.signUp(form, visitor, source);
    if (invitation !== undefined) {
      await accounts.invitations.markUsed(invitation);
      reply.clearCookie(INVITATION_COOKIE, { path: '/' });
    }
    // An administrator who creates an account for another user stays signed in as the administrator.
    if (byAdmin) return { message: `Created new user account (${form.email}).`, status: 'info' };
    await sendSignUpVerification(context, request, signedIn.account);
    const redirect = await getRedirect(request, reply, signedIn, form.redirect);
    setSessionCookie(request, reply, (await accounts.openSession(signedIn.account)).token, context);
    return { message: 'Success.', redirect };
  }

  for (const method of ['GET', 'POST'] as const) {
    app.route({
      method,
      url: '/user/logout',
      ...beforeAdmission({ changesState: true, administration: true }),
      handler: async (request, reply) => {
        const query = parseRequestInput(logoutQuery, {
          ...(request.query as object),
          ...(request.body as object | undefined),
        });
        const { session } = request;
        // Never end an anonymous session, because its cookie is the only access to the user's data.
        if (session?.visitor) return { message: 'Success.' };
        if (session) {
          // A link on another site must not sign anyone out.
          const site = request.headers['sec-fetch-site'];
          const own = site === 'same-origin' || site === 'none';
          if (!own && !isCsrfTokenValid(request, query.session_csrf_token)) throw apiErrors('cross-site');
          await runAdminActionOnUser(context, session.account, {
            type: 'sign-out',
            session: query.logout_all ? undefined : session.id,
          });
          if (session.actor !== undefined) {
            await impersonations.end(session);
            await runAdminActionOnUser(context, session.actor.account, {
              type: 'sign-out',
              session: session.actor.session,
            });
          }
          if (request.caller.links) reply.clearCookie(SHARING_LINKS_COOKIE, { path: '/' });
          context.log.info({ account: session.account, at: clock.now() }, 'signed out');
        }
        clearSessionCookie(request, reply, options.publicUrl);
        clearHandOffCookies(request, reply, options.publicUrl);
        // Also sign out at the network's address, which would otherwise sign the user straight back in.
        const network = server.networkUrl?.();
        const atProxy = session && (await prepareProxySignOut(request, context, (session.actor ?? session).account));
        const next = atProxy ?? (network && `${network}/network/signed-out?to=/`);
        const signedOut = next === undefined ? {} : { redirect_uri: next };
        if (query.show_login) return reply.redirect(signedOut.redirect_uri ?? '/login/start', 303);
        return { message: 'Success.', ...signedOut };
      },
    });
  }

  app.get('/root/login', reads(), async (_request, reply) => reply.redirect('/login/start', 302));

  app.post('/user/reset_password', async (request) => {
    if (options['mail.server'] === null) throw accountErrors('no-mail');
    const { email } = parseRequestInput(resetForm, request.body);
    if (!resetThrottle.allowed(email, request.clientAddress)) throw accountErrors('too-many-attempts');
    resetThrottle.failed(email, request.clientAddress);
    // Send in the background, so that the response time does not reveal whether the account exists.
    background.run('sending a password reset link', () => passwords.ask(email));
    return { message: 'If there is an account with this name or address, a link to reset its password is on its way.' };
  });

  app.post('/user/change_password', async (request, reply) => {
    const { token, current, password, confirm, revoke_api_keys } = parseRequestInput(changeForm, request.body);
    if (token) {
      rejectCrossSiteRequest(request, context, server);
      const signedIn = await passwords.choose(token, password, confirm, revoke_api_keys ?? false);
      await getRedirect(request, reply, signedIn, undefined);
      await completeSignIn(request, reply, signedIn, context);
    } else {
      const { account } = requireSignedInUser(request);
      await accounts.changePassword(account, { current: current ?? '', password, confirm: confirm ?? null });
      if (revoke_api_keys) await accounts.keys.revokeAll(account);
      setSessionCookie(request, reply, (await accounts.openSession(account)).token, context);
    }
    return { message: 'Password has been changed.' };
  });
};

/** Returns the redirect target if it is a path on this server, or else undefined. Prevents open redirects. */
export function parseLocalRedirectPath(target: string | null | undefined): string | undefined {
  if (!target || !/^\/(?![/\\])/.test(target)) return undefined;
  // Browsers drop control characters, and what is left may be another site.
  return target.includes('\\') || hasControlCharacters(target) ? undefined : target;
}
