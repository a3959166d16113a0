/** Routes of the pages on which users join and leave courses, and trainers follow them. */

import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { buildContentSecurityPolicy, CSP_HEADER } from '../../../protocol/runtime/http/content-policy.js';
import { keepUncompressed } from '../../../protocol/runtime/http/response-compression.js';
import { COURSE_JOIN_PATH, type FoundCourse } from '../../accounts/courses/courses.js';
import { hasJoined } from '../../accounts/courses/enrolments.js';
import { courseErrors } from '../../accounts/courses/errors.js';
import { findJoinObstacle, getCourseState, isParticipant } from '../../accounts/courses/rules.js';
import type { ApiDeps } from '../http/context.js';
import { cookieOptions, SESSION_COOKIE } from '../http/cookies.js';
import { rejectCrossSiteForm } from '../http/cross-site.js';
import { apiErrors, toGalaxyErrorResponse } from '../http/errors.js';
import { isPageLoad } from '../http/moved.js';
import { isAnonymousCaller, requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads, withRules } from '../http/route-rules.js';
import { entityIdParam, parseRequestInput } from '../http/validation.js';
import { renderCourseList, renderCourseMessage, renderJoinPage, renderTrainerPage } from './pages.js';

/** Holds the token of the link that a visitor opened before signing in. */
export const COURSE_COOKIE = 'galaxycourse';
const COURSE_COOKIE_SECONDS = 3600;
const TOKEN = /^[0-9a-f]{48}$/;

const form = z.object({ session_csrf_token: z.string().max(4096).optional() });
const tokenOf = ({ params }: FastifyRequest) => (params as { token: string }).token;

/**
 * Leads a new user back to the course link, because Galaxy's client opens the home page after a registration. Install
 * it before the sign-in hand-off, which then carries the link to the user's home node.
 */
export function installCourseReturn(app: FastifyInstance, deps: Pick<ApiDeps, 'accounts' | 'options'>): void {
  const { accounts, options } = deps;
  const isReady = async (account: string) =>
    !accounts.isHome(account) || accounts.admission.pendingStep(await accounts.record(account)) !== 'verify-email';
  app.addHook('onRequest', (request, reply, done) => {
    const token = request.cookies[COURSE_COOKIE];
    if (token === undefined || !TOKEN.test(token) || request.url !== '/' || !isPageLoad(request)) return done();
    const session = accounts.sessions.open(request.cookies[SESSION_COOKIE] ?? '');
    if (session === undefined || session.visitor) return done();
    const leadBack = () =>
      reply.clearCookie(COURSE_COOKIE, cookieOptions(request, options.publicUrl)).redirect(joinPath(token), 303);
    // Authentication, which comes later, deals with an account that cannot be read.
    isReady(session.account).then(
      (is) => (is ? void leadBack() : done()),
      () => done(),
    );
  });
}

export const coursePageRoutes: ApiRouteModuleInstaller = (parent, context) => {
  const app = withRules(parent, { ids: { id: null, token: null } });
  const { courses, enrolments, options, clock, server, publishedResults } = context;

  const signIn = (request: FastifyRequest, reply: FastifyReply) => {
    if (!isPageLoad(request)) throw apiErrors('sign-in-needed');
    return reply.redirect(`/login/start?redirect=${encodeURIComponent(request.url)}`, 303);
  };

  /** Returns the user who pressed a button of these pages. */
  const requireSubmitter = (request: FastifyRequest) => {
    const caller = requireSignedInUser(request);
    rejectCrossSiteForm(request, context, server, parseRequestInput(form, request.body).session_csrf_token);
    return caller;
  };

  const renderJoin = async (request: FastifyRequest, found: FoundCourse) => {
    const { course } = found;
    const view = isAnonymousCaller(request.caller) ? undefined : request.caller.view;
    const obstacle = findJoinObstacle(course, view?.account ?? '', clock.now());
    const isRunning = getCourseState(course, clock.now()) === 'running';
    const path = joinPath(tokenOf(request));
    return renderJoinPage({
      course,
      path,
      obstacle: obstacle && describeError(obstacle),
      isHostedElsewhere: !courses.isOwn(found),
      hostUrl: courses.isOwn(found) ? undefined : server.findInstitutionUrl(found.log, path),
      user: view && {
        name: view.get('account', view.account)?.username ?? '',
        csrf: request.session?.csrf ?? '',
        hasJoined: isRunning && hasJoined(course, view),
        isListed: isRunning && isParticipant(course, view.account),
      },
    });
  };

  app.get(
    `${COURSE_JOIN_PATH}/:token`,
    reads(),
    withErrorPage(async (request, reply) => {
      const isAnonymous = isAnonymousCaller(request.caller);
      const found = await enrolments.open(tokenOf(request), request.caller.account);
      const cookie = cookieOptions(request, options.publicUrl);
      if (isAnonymous && getCourseState(found.course, clock.now()) === 'running')
        reply.setCookie(COURSE_COOKIE, tokenOf(request), { ...cookie, maxAge: COURSE_COOKIE_SECONDS });
      else if (request.cookies[COURSE_COOKIE] !== undefined) reply.clearCookie(COURSE_COOKIE, cookie);
      return sendCoursePage(reply, await renderJoin(request, found));
    }),
  );

  app.post(
    `${COURSE_JOIN_PATH}/:token`,
    withErrorPage(async (request, reply) => {
      const found = await enrolments.open(tokenOf(request), request.caller.account);
      // The session has ended since the page was opened.
      if (isAnonymousCaller(request.caller)) return reply.redirect(joinPath(tokenOf(request)), 303);
      const { account, actingAdmin } = requireSubmitter(request);
      if (actingAdmin !== undefined || request.session === undefined) throw courseErrors('own-choice');
      await enrolments.join(found, account);
      return reply.redirect(joinPath(tokenOf(request)), 303);
    }),
  );

  app.post(
    '/courses/:id/leave',
    withErrorPage(async (request, reply) => {
      const { account, view } = requireSubmitter(request);
      const id = entityIdParam(request.params);
      const found = view.get('enrolment', id) && (await courses.find(id, account));
      if (found === undefined) throw courseErrors('not-found', { course: id });
      await enrolments.leave(found, account);
      const text = 'The trainers no longer see your name or your jobs. Your histories and jobs are unchanged.';
      return sendCoursePage(reply, renderCourseMessage(`You have left ${found.course.name}`, text));
    }),
  );

  app.get('/courses', reads(), async (request, reply) => {
    if (isAnonymousCaller(request.caller)) return signIn(request, reply);
    const { account, view } = requireSignedInUser(request);
    const open = (await courses.listFor(view)).filter(({ course }) => getCourseState(course, clock.now()) !== 'ended');
    const rows = open.map(({ course }) => ({
      course,
      isTrainer: course.trainers.includes(account),
      isListed: isParticipant(course, account),
    }));
    return sendCoursePage(reply, renderCourseList(rows, request.session?.csrf ?? ''));
  });

  app.get(
    '/courses/:id',
    reads(),
    withErrorPage(async (request, reply) => {
      if (isAnonymousCaller(request.caller)) return signIn(request, reply);
      const found = await courses.getSupervised(entityIdParam(request.params), request.caller);
      const { state, join_url: link } = await courses.describe(found);
      if (state === 'ended') return sendCoursePage(reply, renderTrainerPage(found.course, undefined));
      const histories = found.course.reusedHistories ?? [];
      const [warnings, verdicts] = await Promise.all([
        publishedResults.listWarnings(histories),
        publishedResults.listVerdicts(histories, request.caller),
      ]);
      return sendCoursePage(reply, renderTrainerPage(found.course, link, { warnings, verdicts }));
    }),
  );
};

function joinPath(token: string): string {
  return `${COURSE_JOIN_PATH}/${token}`;
}

type PageHandler = (request: FastifyRequest, reply: FastifyReply) => Promise<FastifyReply>;

/** Shows the errors of courses as pages. The server's hooks handle the others, such as an account that has moved. */
function withErrorPage(handler: PageHandler): PageHandler {
  return async (request, reply) => {
    try {
      return await handler(request, reply);
    } catch (error) {
      if (!isDomainError(error) || !error.code.startsWith('courses/')) throw error;
      const { status, retryAfter } = toGalaxyErrorResponse(error);
      if (retryAfter !== undefined) reply.header('retry-after', String(retryAfter));
      return sendCoursePage(reply.code(status), renderCourseMessage('Course', describeError(error)));
    }
  };
}

function sendCoursePage(reply: FastifyReply, page: string): FastifyReply {
  // The page or its address has the secret with which anybody can join.
  keepUncompressed(reply.request);
  const own = { 'style-src': "'self'", 'img-src': "'self'", 'connect-src': "'self'" };
  return reply
    .header(CSP_HEADER, buildContentSecurityPolicy({ 'default-src': "'none'", ...own }))
    .headers({ 'cache-control': 'no-store', 'x-frame-options': 'DENY' })
    .type('text/html; charset=utf-8')
    .send(page);
}
