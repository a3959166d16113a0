import { afterEach, expect, it } from 'vitest';
import { pagePassRoutes } from '../../../../node/api/site/page-passes.js';
import { closeTestApis, fakeTool, fakeToolbox, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

it("an administrator's pass runs tools and workflows, but no data manager", async () => {
  const manager = fakeTool('manager', { dataManager: { tables: [], undeclaredTables: false } });
  const api = await openTestApi({}, undefined, fakeToolbox([fakeTool('cat1'), manager]), [], {
    routes: [pagePassRoutes],
  });
  const root = await api.user('root', { admin: true });
  const history = (await root.post('/api/histories', { name: 'genomes' })).body.id;
  const post = (url: string, headers: Record<string, string>, payload: object) =>
    api.server.app.inject({ method: 'POST', url, payload, headers: { origin: 'http://localhost', ...headers } });
  const { token } = await api.core.accounts.openSession(root.account);
  const issued = await post('/api/node/page-pass', { cookie: `galaxysession=${token}`, host: 'localhost' }, {});
  const isRejected = async (tool: string, headers: Record<string, string>) => {
    const steps = { 0: { id: 0, type: 'tool', tool_id: tool, tool_state: '{}', input_connections: {} } };
    const workflow = { a_galaxy_workflow: 'true', 'format-version': '0.1', name: tool, steps };
    const { id } = (await root.post('/api/workflows', { workflow })).body;
    const body = { history_id: history, tool_id: tool, inputs: {} };
    const urls = ['/api/tools', '/api/jobs', `/api/workflows/${id}/invocations`];
    const responses = await Array.fromAsync(urls, (url) => post(url, headers, body));
    return responses.map(({ statusCode }) => statusCode === 403);
  };
  const withPass = { 'x-galaxy-pass': issued.json().pass };
  expect(await isRejected('manager', withPass)).toEqual([true, true, true]);
  expect(await isRejected('cat1', withPass)).toEqual([false, false, false]);
  expect(await isRejected('manager', { 'x-api-key': root.key })).toEqual([false, false, false]);
});
