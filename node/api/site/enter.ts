/**
 * Signs in a browser that the network redirects to this node. The first visit sets a nonce cookie and sends its hash to
 * the network. The second carries a ticket bound to that nonce, so a leaked ticket URL is useless.
 * The flow also works through the network's gateway, where the cookies belong to the network's host. The nonce is
 * reused for a few minutes, so that concurrent tabs do not invalidate each other's tickets.
 */

import { z } from 'zod';
import { type DomainError, describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { randomHex } from '../../../protocol/runtime/random.js';
import { hashSignInTicketNonce, type SignInTicket } from '../../../protocol/trust/ticket.js';
import type { Accounts } from '../../accounts/accounts.js';
import type { SignInTicketRedeemer } from '../../accounts/auth/tickets.js';
import { accountErrors } from '../../accounts/errors.js';
import { type AccountServedHereGate, waitForAccountArrival } from '../../network/homes/home-gate.js';
import { ACCOUNT_ARRIVAL_WAIT_MS } from '../../network/homes/homes.js';
import { completeSignIn } from '../http/auth.js';
import { cookieOptions, SESSION_COOKIE } from '../http/cookies.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { clearHandOffCookies } from '../http/hand-off.js';
import { clearRedirectCounter, toSafeRedirectPath } from '../http/moved.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { parseRequestInput } from '../http/validation.js';

export const TICKET_SIGN_IN_PATH = '/galaxy-node/enter';
const NONCE_COOKIE = 'galaxynonce';
const NONCE_SECONDS = 300;
const RETRY_SECONDS = 3;

const query = z.object({
  to: z.string().max(4096).optional(),
  node: z.string().max(128).optional(),
  ticket: z.string().max(8192).optional(),
});

export interface TicketSignInDeps {
  tickets: Pick<SignInTicketRedeemer, 'accept'>;
  homes: AccountServedHereGate;
  /** How long to wait for an account that is moving to this node. */
  arrivalWaitMs?: number;
}

export function ticketSignInRoutes({
  tickets,
  homes,
  arrivalWaitMs = ACCOUNT_ARRIVAL_WAIT_MS,
}: TicketSignInDeps): ApiRouteModuleInstaller {
  return (app, { accounts, audit, identity, options, random, clock, log, server }) => {
    app.get(TICKET_SIGN_IN_PATH, { exposeHeadRoute: false, config: { public: true } }, async (request, reply) => {
      const params = parseRequestInput(query, request.query);
      const to = toSafeRedirectPath(params.to);
      const network = server.networkUrl?.();
      reply.headers({ 'cache-control': 'no-store', 'referrer-policy': 'no-referrer' });
      if (network === undefined) return reply.redirect(to, 303);
      const retryUrl = `${network}/network/go?to=${encodeURIComponent(to)}`;
      if (params.node !== undefined && params.node !== identity.peerId) return reply.redirect(retryUrl, 303);
      const cookie = cookieOptions(request, options.publicUrl);
      const known = request.cookies[NONCE_COOKIE];

      if (params.ticket === undefined) {
        const nonce = known !== undefined && /^[0-9a-f]{32}$/.test(known) ? known : randomHex(random, 16);
        reply.setCookie(NONCE_COOKIE, nonce, { ...cookie, path: TICKET_SIGN_IN_PATH, maxAge: NONCE_SECONDS });
        const search = new URLSearchParams({ node: identity.peerId, nonce: hashSignInTicketNonce(nonce), to });
        return reply.redirect(`${network}/network/ticket?${search}`, 303);
      }

      let ticket: SignInTicket;
      try {
        ticket = await tickets.accept(params.ticket, known);
      } catch (error) {
        if (!isDomainError(error, 'trust/ticket-refused')) throw error;
        // A signed-in browser may have reloaded the URL, with the back button or from its history.
        const session = accounts.sessions.open(request.cookies[SESSION_COOKIE] ?? '');
        if (session !== undefined && homes.status(session.account).at === 'here') return reply.redirect(to, 303);
        log.info({ request: request.id, reason: describeError(error) }, 'rejected a sign-in ticket');
        return reply
          .code(403)
          .type('text/html; charset=utf-8')
          .send(
            renderInterstitialPage({
              title: 'This sign-in link is no longer valid',
              text: [error.message, 'A sign-in link works once, for one minute, in one browser, and requires cookies.'],
              link: { url: retryUrl, text: 'Return to Galaxy' },
              request: request.id,
            }),
          );
      }
      const { account, byPassword } = ticket;
      if (!(await waitForAccountArrival({ homes, clock }, account, arrivalWaitMs))) {
        // The ticket is used up, so retry through the network, which knows the current home node.
        return reply
          .code(503)
          .header('retry-after', String(RETRY_SECONDS))
          .type('text/html; charset=utf-8')
          .send(
            renderInterstitialPage({
              title: 'Your account is moving to this node',
              text: ['Your histories are being transferred. This page will continue automatically.'],
              link: { url: retryUrl, text: 'Try again now' },
              retrySeconds: RETRY_SECONDS,
            }),
          );
      }
      const rejection = byPassword ? await findPasswordRejection(accounts, account) : undefined;
      if (rejection !== undefined) {
        const { code, message, mend } = rejection;
        await audit?.record({ type: 'sign-in-failed', owner: account, via: 'network', details: { reason: code } });
        const link = { url: `${network}/network/signed-out?to=/`, text: 'Go to the sign-in page' };
        const page = renderInterstitialPage({ title: 'You are not signed in', text: [message, mend], link });
        return reply.code(403).type('text/html; charset=utf-8').send(page);
      }
      await audit?.record({ type: 'sign-in', actor: account, via: 'network' });
      await completeSignIn(request, reply, { account, here: true }, { accounts, options });
      clearHandOffCookies(request, reply, options.publicUrl);
      clearRedirectCounter(request, reply, cookie);
      return reply.redirect(to, 303);
    });
  };
}

/** Returns why the account may not use a password, which the node that accepted it may not have known. */
async function findPasswordRejection(accounts: Accounts, account: string): Promise<DomainError | undefined> {
  if (!accounts.admission.allowsPassword(account)) return accountErrors('provider-only');
  try {
    await accounts.passwordRules?.require(account, 'use');
    return undefined;
  } catch (error) {
    if (isDomainError(error) && error.kind === 'forbidden') return error;
    throw error;
  }
}
