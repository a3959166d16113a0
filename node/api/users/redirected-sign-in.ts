/** Completes a sign-in that ends in a redirect, rather than in a response to Galaxy's client. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { SignInResult } from '../../accounts/accounts.js';
import { accountErrors } from '../../accounts/errors.js';
import { isNetworkWideUrlUnreachable } from '../entrance/requests.js';
import { isAdminPage, isDirectClientRequest } from '../http/administration.js';
import { completeSignIn } from '../http/auth.js';
import { beginSignInHandOff } from '../http/hand-off.js';
import type { ApiRouteDepsAndOptions } from '../http/route-file.js';

/**
 * Sets the cookies and returns the next URL, which on a member node passes through the network's address.
 * @throws `accounts/elsewhere`
 */
export async function finishRedirectedSignIn(
  request: FastifyRequest,
  reply: FastifyReply,
  context: ApiRouteDepsAndOptions,
  signedIn: SignInResult,
  to: string,
): Promise<string> {
  const { account, here, handOff } = signedIn;
  const administers = !here && isAdminPage(to) && context.accounts.isAdmin(account) && isDirectClientRequest(request);
  const staysHere =
    administers || handOff === undefined || (here && (await isNetworkWideUrlUnreachable(request, context)));
  const handOffTarget = staysHere ? undefined : beginSignInHandOff(request, reply, context, handOff, to);
  if (!here && !administers && handOffTarget === undefined) throw accountErrors('elsewhere');
  await completeSignIn(request, reply, signedIn, context);
  return handOffTarget?.url ?? to;
}
