/** Tests tool credentials on a real network. Requests and status codes are those of Galaxy 25.1. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { components } from '@galaxyproject/galaxy-api-client';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const PATH = '/api/users/current/credentials';
const SOURCE = { source_type: 'tool', source_id: 'secret_tool', source_version: '1.0.0' };
const SECRET = 'Zq7-not-for-others';
const SHELL_TEXT = `it's "$(exit 1)" \\n`;

const scratch = scratchFolder('tool-credentials-');
const nodeArguments = ['--set', CHEAP_HASHING_SETTING];
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'debug', port: 0, nodeArguments });
let ada: SimulatedUser;
let history: string;

beforeAll(async () => {
  await network.startCoordinator();
  await network.startNode('first', DEMO_INSTITUTIONS.uppsala);
  await network.startNode('second', DEMO_INSTITUTIONS.freiburg);
  for (const name of ['first', 'second']) await network.join(name);
  ({ visitor: ada, history } = await signUpTestUser(network.node('first').ready.url, 'ada'));
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

async function send(method: string, path: string, json?: object, user = ada) {
  const { status, body } = await user.fetch(path, { method, json, headers: { origin: user.base } });
  expect(body.toString()).not.toContain(SECRET);
  return { status, body: JSON.parse(body.toString() || '{}') };
}

const group = (name: string, server = name, username: string | null = SECRET) => ({
  name,
  variables: [{ name: 'server', value: server }],
  secrets: [{ name: 'username', value: username }],
});
const create = (values: object, name = 'service1') =>
  send('POST', PATH, { ...SOURCE, service_credential: { name, version: 'v1', group: values } });
const service = async (): Promise<components['schemas']['UserServiceCredentialsResponse']> =>
  (await send('GET', PATH)).body[0];
const select = async (id: string | null) =>
  send('PUT', PATH, {
    ...SOURCE,
    service_credentials: [{ user_credentials_id: (await service()).id, current_group_id: id }],
  });
const submit = (more: object = {}, user = ada) => send('POST', '/api/tools', { tool_id: 'secret_tool', ...more }, user);
const using = (id: string) => ({ credentials_context: [{ selected_group: { id } }] });
const report = (server: string) => `server\t${server}\nusername\tset\npassword\t\n`;

async function read(id: string): Promise<string> {
  expect(await ada.waitForDataset(id, PROCESS_HANG_MS)).toMatchObject({ state: 'ok' });
  return (await ada.fetch(`/api/datasets/${id}/display`)).body.toString();
}
const run = async (more?: object) => read((await submit(more)).body.outputs[0].id);

it('rejects a run without credentials, and invalid credentials', async () => {
  expect(await submit()).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('Example service') } });
  expect((await create(group('work'), 'other')).status).toBe(404);
  const unknownField = { ...group('work'), variables: [{ name: 'port', value: '1' }] };
  for (const values of [group('work', ''), group('work', 'a', null), group('work', 'a\0'), unknownField])
    expect((await create(values)).status).toBe(400);
  expect(await service()).toBeUndefined();
});

it('gives a job the selected or requested group, and never a cached result', async () => {
  const [work, home] = [(await create(group('work'))).body, (await create(group('home', SHELL_TEXT))).body];
  expect(work.secrets).toEqual([
    { name: 'username', is_set: true },
    { name: 'password', is_set: false },
  ]);
  expect((await create(group('work'))).status).toBe(409);
  expect((await service()).current_group_id).toBeNull();
  expect((await select(work.id)).status).toBe(204);
  expect(await run()).toBe(report('work'));
  expect(await run({ ...using(home.id), use_cached_job: true })).toBe(report(SHELL_TEXT));

  await send('PUT', `${PATH}/${(await service()).id}/groups/${work.id}`, group('work', 'edited', null));
  const workflow = await ada.importWorkflow({ class: 'GalaxyWorkflow', steps: { check: { tool_id: 'secret_tool' } } });
  await ada.runWorkflow(workflow.id, history, {});
  await expect.poll(() => ada.contents(history)).toHaveLength(3);
  expect(await read((await ada.contents(history))[2]!.id)).toBe(report('edited'));
});

it("does not let a user run a job with another user's group", async () => {
  const { visitor: bob } = await signUpTestUser(ada.base, 'bob');
  expect((await submit(using((await service()).groups[0]!.id), bob)).status).toBe(404);
});

it('keeps credentials through a drain, and stores no secret in plain text', async () => {
  expect(await network.node('first').command('drain')).toMatchObject({ safe: true });
  await network.node('first').program.exited;
  ada = new SimulatedUser(network.networkUrl);
  await ada.signIn('ada', getTestPassword('ada'));
  expect(await run()).toBe(report('edited'));

  const { id, current_group_id: selected } = await service();
  await send('DELETE', `${PATH}/${id}/groups/${selected}`);
  expect(await service()).toMatchObject({ current_group_id: null, groups: [{ name: 'home' }] });
  expect((await submit()).status).toBe(400);
  await send('DELETE', `${PATH}/${id}`);
  expect(await service()).toBeUndefined();

  const filesWithSecret = () =>
    readdirSync(scratch.path, { recursive: true, encoding: 'utf8' })
      .map((name) => join(scratch.path, name))
      .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile() && readFileSync(file).includes(SECRET));
  await expect.poll(filesWithSecret).toEqual([]);
});
