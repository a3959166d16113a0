/** Routes for OpenID Connect sign-in and for managing an account's linked identities: /authnz. */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { SignInResult } from '../../accounts/accounts.js';
import { listLinkedIdentities } from '../../accounts/auth/identities.js';
import { accountErrors } from '../../accounts/errors.js';
import { cookieOptions } from '../http/cookies.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { readForm, releaseUploadedFiles } from '../http/form-body.js';
import { getVerifiedOwnUrl } from '../http/hand-off.js';
import { isAnonymousCaller, requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';
import { sendSignUpVerification } from './admission.js';
import { finishRedirectedSignIn } from './redirected-sign-in.js';
import { parseLocalRedirectPath } from './user-legacy.js';

const COOKIE = 'galaxyopenid';
const COOKIE_SECONDS = 600;
const loginForm = z.object({ next: z.string().max(2048).nullish() });
const confirmationForm = z.object({ confirmation_id: z.string().max(64) });
const loginQuery = z.object({ idphint: z.string().max(1024).optional() });

export const openIdRoutes: ApiRouteModuleInstaller = (parent, context) => {
  const app = withRules(parent, { ids: { provider: null, email: null } });
  const { entrance, identities, options, server, siteUrl, uploads, log } = context;
  const providerOf = (request: FastifyRequest) => (request.params as { provider: string }).provider;
  const cookie = (request: FastifyRequest) => ({ ...cookieOptions(request, options.publicUrl), path: '/authnz' });
  const setStateCookie = (request: FastifyRequest, reply: FastifyReply, value: string) =>
    reply.setCookie(COOKIE, value, { ...cookie(request), maxAge: COOKIE_SECONDS });

  /** Returns the signed-in account to link an identity to. Anonymous accounts are excluded, because they expire. */
  const userOf = ({ caller }: FastifyRequest) => (isAnonymousCaller(caller) ? undefined : caller.account);

  const readFields = async (request: FastifyRequest) => {
    if (!request.body && !request.isMultipart()) return {};
    const { fields, files } = await readForm(request, uploads);
    await releaseUploadedFiles(files.values());
    return fields;
  };

  const finishSignIn = (request: FastifyRequest, reply: FastifyReply, signedIn: SignInResult, to: string) =>
    finishRedirectedSignIn(request, reply, context, signedIn, to);

  app.get('/authnz', reads(), async (request) =>
    listLinkedIdentities(requireSignedInUser(request).view).map(({ id, provider, email }) => ({
      id,
      provider,
      email,
      provider_label: labelOf(provider),
    })),
  );

  app.get('/authnz/get_cilogon_idps', reads(), () => entrance.listInstitutions());

  app.post('/authnz/:provider/login', async (request, reply) => {
    const to = parseLocalRedirectPath(parseRequestInput(loginForm, await readFields(request)).next);
    const provider = providerOf(request);
    const here = getVerifiedOwnUrl(request, server.networkUrl?.() ?? siteUrl(), options.publicUrl) ?? siteUrl();
    const redirectUri = `${here.replace(/\/$/, '')}/authnz/${provider}/callback`;
    const { idphint } = parseRequestInput(loginQuery, request.query);
    const begun = await entrance.begin(provider, redirectUri, { account: userOf(request), to, idphint });
    setStateCookie(request, reply, begun.keep);
    return { redirect_uri: begun.url };
  });

  const fromProvider = { ...rules({ changesState: 'by-link' }), exposeHeadRoute: false };
  app.get('/authnz/:provider/callback', fromProvider, async (request, reply) => {
    const provider = providerOf(request);
    reply.headers({ 'cache-control': 'no-store', 'referrer-policy': 'no-referrer' });
    try {
      const query = request.url.split('?').slice(1).join('?');
      const outcome = await entrance.finish(provider, request.cookies[COOKIE] ?? '', query, userOf(request));
      reply.clearCookie(COOKIE, cookie(request));
      switch (outcome.what) {
        case 'signed-in':
          return reply.redirect(await finishSignIn(request, reply, outcome.signedIn, outcome.to ?? '/'), 303);
        case 'migrated': {
          const to = `/user/external_ids?${new URLSearchParams({ notification: MIGRATED })}`;
          return reply.redirect(await finishSignIn(request, reply, outcome.signedIn, to), 303);
        }
        case 'linked':
          return reply.redirect(`/user/external_ids?${new URLSearchParams({ notification: LINKED })}`, 303);
        case 'has-account':
          return reply.redirect(
            `/login/start?${new URLSearchParams({
              connect_external_provider: provider,
              connect_external_email: outcome.email,
              connect_external_label: labelOf(provider),
            })}`,
            303,
          );
        case 'new': {
          if (options.allowRegistration === false) throw accountErrors('no-registration');
          setStateCookie(request, reply, outcome.keep);
          const search = new URLSearchParams({ confirm: 'true', provider, confirmation_id: outcome.token });
          return reply.redirect(`/login/start?${search}`, 303);
        }
      }
    } catch (error) {
      if (!isDomainError(error)) throw error;
      log.info({ request: request.id, provider, reason: describeError(error) }, 'rejected an OpenID Connect sign-in');
      // This route is unauthenticated and cheap to call, so identical failures are recorded only once.
      const details = { reason: error.code };
      await context.audit?.record({ type: 'sign-in-failed', via: 'provider', details }, { fold: true });
      const text = [error.message, error.mend].filter((sentence) => sentence !== '');
      const link = { url: '/login/start', text: 'Go to the sign-in page' };
      const page = renderInterstitialPage({ title: 'You are not signed in', text, link, request: request.id });
      return reply.code(403).type('text/html; charset=utf-8').send(page);
    }
  });

  app.post('/authnz/:provider/create_user', async (request, reply) => {
    if (options.allowRegistration === false) throw accountErrors('no-registration');
    const { confirmation_id: token } = parseRequestInput(confirmationForm, await readFields(request));
    const { caller } = request;
    const visitor = caller.via === 'visitor' ? caller.account : undefined;
    const signedIn = await entrance.create(providerOf(request), request.cookies[COOKIE] ?? '', token, visitor);
    await sendSignUpVerification(context, request, signedIn.account);
    reply.clearCookie(COOKIE, cookie(request));
    return { redirect_uri: await finishSignIn(request, reply, signedIn, '/') };
  });

  // The cookie is all that the node keeps of an identity without an account.
  app.post('/authnz/:provider/cancel_user_creation', async (request, reply) => {
    reply.clearCookie(COOKIE, cookie(request));
    return {};
  });

  for (const url of ['/authnz/:provider/disconnect', '/authnz/:provider/disconnect/:email']) {
    app.delete(url, async (request) => {
      const { account } = requireSignedInUser(request);
      const provider = providerOf(request);
      context.accounts.admission.require({ action: 'unlink-identity' }, account);
      if ((await identities.unlink(account, provider)) === 0) throw accountErrors('no-identity', { provider });
      return { message: 'The identity has been disconnected from this account.' };
    });
  }

  // The client calls this after sign-out. The provider's session is left intact, because other services share it.
  app.get('/authnz/logout', reads(), async () => {
    const network = server.networkUrl?.();
    return network === undefined ? {} : { redirect_uri: `${network}/network/signed-out?to=/` };
  });

  const labelOf = (id: string) => options['openid.providers'].find((one) => one.id === id)?.label ?? id;
};

const LINKED = 'You can now sign in to your account with this identity.';
const MIGRATED = `${LINKED} Any earlier API keys were revoked, so create a new one for your scripts.`;
