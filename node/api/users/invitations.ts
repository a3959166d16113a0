/** Finds what admits a newcomer: an invitation or a course link, which her browser has opened before the form. */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { INVITATION_PATH, type Invitation } from '../../accounts/admission/invitations.js';
import type { EmailAddressSource } from '../../accounts/admission/policy.js';
import { findJoinObstacle } from '../../accounts/courses/rules.js';
import { accountErrors } from '../../accounts/errors.js';
import { COURSE_COOKIE } from '../courses/page-routes.js';
import type { ApiDeps } from '../http/context.js';
import { cookieOptions } from '../http/cookies.js';
import { renderFormPage, sendFormPage } from '../http/form-page.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';
import { renderMessagePage } from './admission-pages.js';

export const INVITATION_COOKIE = 'galaxyinvitation';
const COOKIE_SECONDS = 3600;
const INVITATION_REJECTIONS = ['accounts/bad-invitation', 'accounts/used-invitation'];

const query = z.object({ token: z.string().max(2048).default('') });

export const invitationRoutes: ApiRouteModuleInstaller = (app, { accounts, options, identity }) => {
  app.get(INVITATION_PATH, reads(), async (request, reply) => {
    const { token } = parseRequestInput(query, request.query);
    try {
      const { email } = await accounts.invitations.open(token);
      const isUsed = (await accounts.byLogin(email)) !== undefined;
      const cookie = { ...cookieOptions(request, options.publicUrl), maxAge: COOKIE_SECONDS };
      if (!isUsed) reply.setCookie(INVITATION_COOKIE, token, cookie);
      const address = `<strong>${escapeHtml(email)}</strong>`;
      // sign-up-address.js copies the address into the form.
      const form = escapeHtml(`/register/start#${new URLSearchParams({ 'galaxy-sign-up': email })}`);
      const body = isUsed
        ? `<p>${address} has an account already.</p>\n<p><a href="/login/start">Sign in</a></p>`
        : `<p>Create your account with the address ${address}.</p>\n<p><a href="${form}">Register</a></p>`;
      return sendFormPage(reply, renderFormPage(`Your invitation to ${identity.name}`, body));
    } catch (error) {
      if (!isDomainError(error) || !INVITATION_REJECTIONS.includes(error.code)) throw error;
      return sendFormPage(reply.code(400), renderMessagePage('This invitation does not work', describeError(error)));
    }
  });
};

/** Whether a link has led the newcomer to this institution, so that the form must not propose another. */
export function hasAdmittingLink(
  { accounts }: Pick<ApiDeps, 'accounts'>,
  { cookies }: Pick<FastifyRequest, 'cookies'>,
): boolean {
  if (cookies[INVITATION_COOKIE] !== undefined) return true;
  return cookies[COURSE_COOKIE] !== undefined && accounts.admission.registration === 'invited';
}

/** Whether to offer the registration form. It only looks at the cookies, which `findAddressSource` checks. */
export function isRegistrationOffered(
  { accounts, options }: Pick<ApiDeps, 'accounts' | 'options'>,
  request: Pick<FastifyRequest, 'cookies'>,
): boolean {
  if (options['accounts.providerOnly']) return false;
  if (hasAdmittingLink({ accounts }, request)) return true;
  const { registration } = accounts.admission;
  // A directory can check the form's password, and so admit its own people.
  return registration === 'open' || (registration === 'invited' && options['accounts.authConf'] !== null);
}

/**
 * Returns what stands behind the address in a registration form.
 * @throws `accounts/bad-invitation`, `accounts/used-invitation`, `accounts/other-invitation`
 */
export async function findAddressSource(
  { accounts, courses, enrolments, clock }: Pick<ApiDeps, 'accounts' | 'courses' | 'enrolments' | 'clock'>,
  { cookies }: Pick<FastifyRequest, 'cookies'>,
  email: string,
): Promise<{ source: EmailAddressSource; invitation?: Invitation | undefined }> {
  const [token, link] = [cookies[INVITATION_COOKIE], cookies[COURSE_COOKIE]];
  const isOpen = accounts.admission.registration === 'open';
  const openInvitation = (text: string) =>
    accounts.invitations.open(text).catch((error: unknown) => {
      // An old cookie must not stop somebody who needs no invitation.
      if (!isOpen || !isDomainError(error)) throw error;
      return undefined;
    });
  const invitation = token === undefined ? undefined : await openInvitation(token);
  if (invitation?.email.toLowerCase() === email.trim().toLowerCase()) return { source: 'invitation', invitation };
  if (isOpen) return { source: 'user' };
  if (invitation !== undefined) throw accountErrors('other-invitation', { email: invitation.email });
  if (link === undefined) return { source: 'user' };
  const found = await enrolments.open(link, undefined);
  const obstacle = findJoinObstacle(found.course, '', clock.now());
  if (obstacle) throw obstacle;
  // Another institution's course must not open this one's registration.
  return { source: courses.isOwn(found) ? 'participant' : 'user' };
}
