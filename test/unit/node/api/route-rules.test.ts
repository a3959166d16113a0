/** Tests that routes must state their rules, that the hooks apply them, and that the gateway's patterns agree. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type FastifyInstance, type FastifyRequest, fastify } from 'fastify';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { isItemRoute } from '../../../../coordinator/http/reader-routing.js';
import { isAdministrationRequest } from '../../../../node/api/http/administration.js';
import { isStateChangingRequest } from '../../../../node/api/http/auth.js';
import type { ApiRouteModuleInstaller } from '../../../../node/api/http/route-file.js';
import { type RouteRules, reads, rules, withRules } from '../../../../node/api/http/route-rules.js';
import { listRouteParameters } from '../../../../node/api/imported/id-kinds.js';
import { installRouteRuleCheck } from '../../../../node/api/rule-check.js';
import { requireSelfOrAdmin } from '../../../../node/api/users/users.js';
import { isJobSubmission } from '../../../../protocol/runtime/http/submission-queue.js';
import { mayResendRequest } from '../../../../protocol/wire/http-proxy.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

const ID = '0123456789abcdef';
const PREFERENCES = '/api/users/:id/preferences';
const handler = async () => ({});

const preferenceRoutes =
  (options: ReturnType<typeof rules>): ApiRouteModuleInstaller =>
  (app, { accounts }) =>
    app.get(PREFERENCES, options, async (request) => (await accounts.record(requireSelfOrAdmin(request))).preferences);

let api: TestApi;
let admin: TestUser;
let anna: TestUser;
let bert: TestUser;
let isAdministration: boolean;

beforeAll(async () => {
  const observe: ApiRouteModuleInstaller = (app) =>
    app.addHook('onRequest', async (request) => {
      if (request.headers.via) request.caller.hasForbiddenProxy = (owner) => owner === anna.account;
      isAdministration = isAdministrationRequest(request);
    });
  const routes = [observe, preferenceRoutes(reads({ revealsUser: true }))];
  api = await openTestApi({ allowUserImpersonation: true }, undefined, undefined, [], { routes });
  [admin, anna, bert] = [await api.user('admin', { admin: true }), await api.user('anna'), await api.user('bert')];
});
afterAll(closeTestApis);

describe('the check at the start', () => {
  const adding = (add: (app: FastifyInstance) => unknown) => () => {
    const app = fastify();
    installRouteRuleCheck(app);
    add(app);
  };

  it("stops a node whose route for a user's preferences does not say that it reveals them", async () => {
    const starting = openTestApi({}, undefined, undefined, [], { routes: [preferenceRoutes(reads())] });
    await expect(starting).rejects.toThrow(`The route GET ${PREFERENCES} must state \`revealsUser\``);
  });

  it('also sees the routes that a plugin adds later', async () => {
    const inPlugin: ApiRouteModuleInstaller = (app) =>
      void app.register(async (scope) => void scope.get('/late', handler));
    const starting = openTestApi({}, undefined, undefined, [], { routes: [inPlugin] });
    await expect(starting).rejects.toThrow('The route GET /late must state `changesState`');
  });

  it('names the route and each missing rule', () => {
    expect(adding((app) => app.get('/api/things/:thing', handler))).toThrow(
      'The route GET /api/things/:thing must state `changesState`, and must state the kind of "thing" in `ids`.',
    );
    expect(adding((app) => app.put('/api/groups/:id/users/:member', handler))).toThrow('`revealsUser`');
    expect(adding((app) => app.put('/admin/form', rules({ ids: { id: 'galaxy_user' } }), handler))).toThrow(
      '`revealsUser`',
    );
    expect(adding((app) => app.get('/api/me', reads({ revealsUser: true }), handler))).toThrow("name the user's id");
  });

  it("accepts a module's rules, and public routes without any", () => {
    expect(adding((app) => withRules(app, { ids: { thing: null } }).put('/api/things/:thing', handler))).not.toThrow();
    expect(adding((app) => app.get('/files/*', { config: { public: true } }, handler))).not.toThrow();
  });
});

describe('revealsUser', () => {
  const PROXIED = { via: 'a forbidden proxy' };
  const REFUSAL = "This user's keys and settings may not pass through";

  it('keeps the preferences from a forbidden proxy, although the handler has no such check', async () => {
    const path = `/api/users/${anna.account}/preferences`;
    expect((await admin.get(path)).status).toBe(200);
    expect((await admin.get(`/api/users/${bert.account}/preferences`, PROXIED)).status).toBe(200);
    const refused = await admin.get(path, PROXIED);
    expect([refused.status, refused.body.err_msg]).toEqual([403, expect.stringContaining(REFUSAL)]);
  });

  it("tells other users nothing about the user's placement rules", async () => {
    for (const path of [`/api/users/${anna.account}/preferences`, `/admin/reset_user_password?id=${anna.account}`]) {
      for (const caller of [bert, api.anonymous]) {
        expect((await caller.get(path, PROXIED)).text).toBe((await caller.get(path)).text);
      }
    }
  });

  it.each([
    'GET /api/users/ID/api_key',
    'GET /api/users/ID/api_key/detailed',
    'GET /api/users/ID/api_key/inputs',
    'GET /api/users/ID/api_keys',
    'POST /api/users/ID/api_key',
    'PUT /api/users/ID/api_key',
    'PUT /api/users/ID/api_key/inputs',
    'GET /api/users/ID/favorites',
    'PUT /api/users/ID/favorites/order',
    'PUT /api/users/ID/favorites/tools',
    'DELETE /api/users/ID/favorites/tools/cat1',
    'GET /api/users/ID/custom_builds',
    'GET /api/users/ID/permissions/inputs',
    'PUT /api/users/ID/password/inputs',
    'GET /admin/impersonate?id=ID',
    'GET /admin/reset_user_password?id=ID',
    'PUT /admin/reset_user_password?id=ID',
  ])('guards %s', async (route) => {
    const [method = '', path = ''] = route.replace('ID', anna.account).split(' ');
    const body = method === 'GET' ? undefined : { password: 'another password', confirm: 'another password' };
    expect((await admin.request(method, path, body, PROXIED)).text).toContain(REFUSAL);
  });
});

describe("the node's routes", () => {
  it.each([
    'GET /history/create_new_current',
    'GET /history/set_as_current',
    'GET /history/resume_paused_jobs',
    'GET /user/logout',
    'GET /admin/impersonate',
    'GET /admin/own_account',
    'GET /admin/reset_user_password',
  ])('%s changes state', (route) => {
    expect(api.routeRules.get(route)?.changesState).toBe(true);
  });

  it.each([
    ['GET /api/tools', true],
    ['HEAD /api/tools', true],
    ['GET /api/jobs/', true],
    ['GET /api/jobs/malformed', true],
    ['GET /api/%72oles', true],
    ['POST /api/tools/owner/tool/install_dependencies', true],
    ['POST /api/tools/owner/tool/build', false],
    ['POST /api/tools', false],
    ['POST /api/jobs', false],
    ['POST /api/jobs/search', false],
    ['GET /api/histories', false],
    // A page of the web client, which matches no route.
    ['GET /admin/users', true],
  ])('%s administers this node: %s', async (route, expected) => {
    const [method = '', path = ''] = route.split(' ');
    await admin.request(method, path, undefined);
    expect(isAdministration).toBe(expected);
  });

  it.each([
    'POST /api/tools',
    'POST /api/jobs',
    'POST /api/workflows/:workflow/invocations',
    'GET /api/jobs/:id/build_for_rerun',
    'POST /api/unprivileged_tools/build',
  ])('%s reads changed data tables first', (route) => {
    expect(api.routeRules.get(route)?.readsTables).toBe(true);
  });

  it("shows a table's new row on the data manager's page at once", async () => {
    await mkdir(join(api.folder, 'tool-data'), { recursive: true });
    await writeFile(join(api.folder, 'tool-data', 'all_fasta.loc'), 'phage\tphage\tThe phage\t/phage.fa\n');
    expect((await admin.get('/data_manager/tool_data_table_items?table_name=all_fasta')).text).toContain('The phage');
  });

  it("gives an invocation's routes the same rules at each of its paths", () => {
    const own = api.routes.filter(({ path }) => path.startsWith('/api/workflows/:workflow/invocations/'));
    expect(own.length).toBeGreaterThan(10);
    for (const { method, path } of own) {
      const short = path.replace('/workflows/:workflow', '');
      expect(api.routeRules.get(`${method} ${path}`), path).toEqual(api.routeRules.get(`${method} ${short}`));
    }
  });
});

describe("the gateway's patterns", () => {
  const listRoutes = (
    fits: (request: { method: string; url: string; headers: object }, stated: RouteRules) => unknown,
  ) =>
    [...api.routeRules].flatMap(([name, stated = {}]) => {
      const [method = '', path = ''] = name.split(' ');
      return fits({ method, url: path.replace(/:\w+|\*/g, ID), headers: {} }, stated) ? [name] : [];
    });

  it('take exactly the routes with `submitsJobs` for submissions', () => {
    const stating = listRoutes((_, { submitsJobs }) => submitsJobs);
    expect(stating).toContain('POST /api/tools');
    expect(listRoutes((request) => isJobSubmission({ ...request, headers: {} }))).toEqual(stating);
  });

  it('send every GET again, except to the routes with `createsItem`', () => {
    const stating = listRoutes((_, { createsItem }) => createsItem);
    expect(stating).toContain('GET /workflow/imp');
    expect(
      listRoutes(
        ({ method, url }) => ['GET', 'HEAD'].includes(method) && !mayResendRequest({ method, url, headers: {} }),
      ),
    ).toEqual(stating);
  });

  it('know each API route that reads an item which visitors may see', () => {
    const shown = /^(history|stored_workflow|page|visualization|library|dataset_collection)/;
    const reading = [...api.routeRules].flatMap(([name, stated]) => {
      const [first] = listRouteParameters(name, stated?.ids);
      return name.startsWith('GET /api/') && shown.test(first?.kind ?? '') ? [name] : [];
    });
    expect(reading).toContain('GET /api/histories/:id');
    expect(listRoutes(({ url }) => isItemRoute(url))).toEqual(expect.arrayContaining(reading));
  });
});

describe('a request that matches no route', () => {
  const toRequest = (url: string) =>
    ({ method: 'GET', url, routeOptions: {}, headers: {}, query: {}, raw: { socket: {} } }) as FastifyRequest;

  it.each([
    ['/admin', true],
    ['/admin/users?page=2', true],
    ['/api/quotas/absent/route', true],
    ['/administer', false],
    ['/histories/list', false],
    ['/user/preferences', false],
  ])('changes nothing, and at %s administers this node: %s', (url, isAdministration) => {
    expect(isStateChangingRequest(toRequest(url))).toBe(false);
    expect(isAdministrationRequest(toRequest(url))).toBe(isAdministration);
  });
});
