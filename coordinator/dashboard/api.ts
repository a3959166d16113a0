/** The operator dashboard's HTTP API, under `/operator/api`. Every route except sign-in requires a session. */

import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { injectedFaultSchema } from '../../protocol/calls/fault.js';
import { POOLING_REPORT_NAME, type UsageReportRunner } from '../../protocol/ops/usage/report.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { UNCOMPRESSED } from '../../protocol/runtime/http/response-compression.js';
import { assertJsonTextWithinBudget } from '../../protocol/runtime/input/json.js';
import { UntrustedInputLimitTracker } from '../../protocol/runtime/input/limits.js';
import type { NodeInvitationService } from '../directory/invitations.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { DrainProgressMonitor } from '../watch/drain-watch.js';
import { dashboardErrors } from '../watch/errors.js';
import type { NetworkEventLog } from '../watch/event-log.js';
import type { GameDayDrillRunner } from '../watch/game-day.js';
import type { NodeLoadHistory } from '../watch/load-history.js';
import { OPERATOR_SESSION_LIFETIME_MS, type OperatorDashboardSessions } from '../watch/operator-sessions.js';
import type { DrainReceiptReader } from '../watch/receipt-book.js';
import {
  DASHBOARD_EVENT_KINDS,
  type DashboardNodeDetails,
  type DashboardNodeInvitation,
  type OperatorSignInResponse,
  type UserRoutingExplanation,
} from '../watch/views.js';
import type { DashboardFeed } from './feed.js';
import {
  assertRequestFromDashboard,
  DASHBOARD_SECURITY_HEADERS,
  formatOperatorCookie,
  getOperatorCookies,
  parseDashboardInput,
  requireOperatorSession,
} from './guard.js';

export interface DashboardApiDeps {
  sessions: OperatorDashboardSessions;
  feed: DashboardFeed;
  events: NetworkEventLog;
  loads: NodeLoadHistory;
  drains: DrainProgressMonitor;
  receipts: DrainReceiptReader;
  gameDay: GameDayDrillRunner;
  reports: UsageReportRunner | undefined;
  registry: Pick<MemberNodeRegistry, 'find'>;
  invitations: Pick<NodeInvitationService, 'list' | 'withdraw'>;
  invite: (invitation: { name: string; at?: string; days?: number }) => Promise<{ line: string; expiresAt: number }>;
  revoke: (who: string, reason: string, acceptsLoss: boolean) => Promise<object>;
  /** Describes what revoking a node would lose. */
  previewRevocation: (who: string) => Pick<DashboardNodeDetails, 'losses' | 'needsConfirmation'>;
  explain: (address: string) => UserRoutingExplanation;
  clock: Clock;
  isSecure: () => boolean;
  isOwnOrigin: boolean;
}

/** Maximum size of a request body. The largest body that the dashboard sends is a receipt. */
const BODY_BYTES_MAX = 2 ** 20;

const line = (max: number) =>
  z
    .string()
    .trim()
    .min(1)
    .max(max)
    .regex(/^\P{Cc}*$/u, 'must not contain control characters');
const positiveInteger = (max: number) => z.coerce.number().int().min(1).max(max);
const idParams = z.object({ id: line(200) });
const invitation = z.object({
  name: line(200),
  at: line(100).optional(),
  days: z.number().positive().max(365).optional(),
});
const revocation = z.object({ name: line(200), reason: line(500), acceptsLoss: z.boolean().default(false) });
const eventQuery = z.object({
  limit: positiveInteger(1000).default(50),
  before: positiveInteger(Number.MAX_SAFE_INTEGER).optional(),
  node: line(200).optional(),
  kind: z.enum(DASHBOARD_EVENT_KINDS).optional(),
  text: line(200).optional(),
});

export function addDashboardApi(app: FastifyInstance, deps: DashboardApiDeps): void {
  const { sessions, events } = deps;
  const recordEvent = (text: string) => events.add({ kind: 'operator', tone: 'plain', text, nodes: [] });
  app.removeAllContentTypeParsers();
  const parsing = { parseAs: 'string', bodyLimit: BODY_BYTES_MAX } as const;
  const parseJson = app.getDefaultJsonParser('error', 'error');
  app.addContentTypeParser<string>('application/json', parsing, (request, body, done) => {
    assertJsonTextWithinBudget(body.trimStart(), new UntrustedInputLimitTracker('request', 'The JSON of the request'));
    parseJson(request, body, done);
  });
  app.addHook('onRequest', async (request) => assertRequestFromDashboard(request));

  app.post(
    '/session',
    { bodyLimit: 1024, ...UNCOMPRESSED },
    async (request, reply): Promise<OperatorSignInResponse> => {
      const { secret } = parseDashboardInput(z.object({ secret: line(200) }), request.body);
      const { cookie, key } = await sessions.signIn(secret, getOperatorCookies(request));
      recordEvent('An operator signed in');
      reply.header('set-cookie', formatOperatorCookie(cookie, OPERATOR_SESSION_LIFETIME_MS / 1000, deps.isSecure()));
      return { key, isOwnOrigin: deps.isOwnOrigin };
    },
  );

  app.register(async (signedIn) => {
    signedIn.addHook('onRequest', async (request) => void requireOperatorSession(request, sessions));
    signedIn.delete('/session', async (request, reply) => {
      await sessions.end(getOperatorCookies(request).flatMap((cookie) => sessions.withCookie(cookie)));
      recordEvent('An operator signed out');
      reply.header('set-cookie', formatOperatorCookie('', 0, deps.isSecure()));
      return {};
    });
    addMonitoringRoutes(signedIn, deps);
    addMembership(signedIn, deps);
    addReports(signedIn, deps);
    addGameDay(signedIn, deps);
  });
}

function addMonitoringRoutes(app: FastifyInstance, deps: DashboardApiDeps): void {
  const { sessions, feed, events, registry, loads, drains, clock } = deps;
  app.get('/feed', { exposeHeadRoute: false }, (request, reply) => {
    const session = requireOperatorSession(request, sessions);
    feed.assertRoom();
    reply.hijack();
    reply.raw.writeHead(200, {
      ...DASHBOARD_SECURITY_HEADERS,
      'content-type': 'text/event-stream; charset=utf-8',
      // These headers stop proxies such as nginx from buffering or compressing the event stream.
      'cache-control': 'no-store, no-transform',
      'x-accel-buffering': 'no',
    });
    feed.add(reply.raw, () => sessions.isValid(session));
  });
  app.get('/events', async (request) => events.find(parseDashboardInput(eventQuery, request.query)));
  app.get('/nodes/:id', async (request): Promise<DashboardNodeDetails> => {
    const { peerId } = registry.find(parseDashboardInput(idParams, request.params).id).record;
    const { span } = parseDashboardInput(z.object({ span: z.enum(['hour', 'day']).default('hour') }), request.query);
    const { losses, needsConfirmation } = deps.previewRevocation(peerId);
    return {
      load: loads.of(peerId, span, clock.now()),
      drain: drains.of(peerId),
      losses,
      needsConfirmation,
    };
  });
  // Uses POST so that the user's IP address does not appear in proxy access logs.
  app.post('/routing', async (request) =>
    deps.explain(parseDashboardInput(z.object({ address: line(100) }), request.body).address),
  );
}

function addMembership(app: FastifyInstance, deps: DashboardApiDeps): void {
  const { invitations, registry, receipts } = deps;
  app.get('/invitations', (): Promise<DashboardNodeInvitation[]> => invitations.list());
  app.post('/invitations', UNCOMPRESSED, async (request) => deps.invite(parseDashboardInput(invitation, request.body)));
  app.delete('/invitations/:id', async (request) =>
    invitations.withdraw(parseDashboardInput(idParams, request.params).id),
  );
  app.post('/nodes/:id/revoke', async (request) => {
    const { peerId, name } = registry.find(parseDashboardInput(idParams, request.params).id).record;
    const body = parseDashboardInput(revocation, request.body);
    if (body.name !== name.trim()) throw dashboardErrors('not-confirmed', { name });
    return deps.revoke(peerId, body.reason, body.acceptsLoss);
  });
  app.get('/receipts', () => receipts.list());
  app.get('/receipts/:number', async (request) => {
    const { number } = parseDashboardInput(
      z.object({ number: positiveInteger(Number.MAX_SAFE_INTEGER) }),
      request.params,
    );
    return { text: await receipts.text(number) };
  });
  app.post('/receipts/verify', async (request) =>
    receipts.verify(parseDashboardInput(z.object({ text: z.string() }), request.body).text),
  );
}

function addReports(app: FastifyInstance, { reports }: DashboardApiDeps): void {
  app.get('/reports', async () => reports?.list().filter(({ name }) => name !== POOLING_REPORT_NAME) ?? []);
  app.get('/reports/:id', async (request) => {
    const { id: name } = parseDashboardInput(idParams, request.params);
    const { days } = parseDashboardInput(z.object({ days: positiveInteger(36_500).optional() }), request.query);
    if (!reports?.list().some((report) => report.name === name)) throw dashboardErrors('no-such-report', { name });
    return reports.run(name, days ?? null);
  });
}

function addGameDay(app: FastifyInstance, { gameDay }: DashboardApiDeps): void {
  app.get('/game-day', async () => ({ game: gameDay.view() }));
  app.post('/game-day', async (request) => {
    const { node, fault } = parseDashboardInput(
      z.object({ node: line(200), fault: injectedFaultSchema }),
      request.body,
    );
    await gameDay.begin(node, fault);
    return { game: gameDay.view() };
  });
  app.delete('/game-day', async () => {
    gameDay.end();
    return { game: gameDay.view() };
  });
}
