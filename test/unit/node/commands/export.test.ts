import { mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hasChangedSince, hasHistoryChangedSince } from '../../../../node/commands/export/changes.js';
import { ExportFolder, toExportFileName } from '../../../../node/commands/export/folder.js';
import {
  type ExportToolLookup,
  listEmptiedParameters,
  listEmptiedWorkflowParameters,
  withoutJobSecrets,
  withoutWorkflowSecrets,
} from '../../../../node/commands/export/secrets.js';
import type { ComputedHistoryItemState } from '../../../../node/data/datasets/item-info.js';
import type { ToolParameter } from '../../../../node/toolbox/tool.js';
import type { AccountView, HistoryRecord, JobRecord } from '../../../../protocol/account/records.js';

async function createScratch() {
  const path = await mkdtemp(join(tmpdir(), 'export-'));
  onTestFinished(() => rm(path, { recursive: true }));
  return path;
}

it('rejects a file, a folder in use, and a path that leads into a reserved folder', async () => {
  const path = await createScratch();
  for (const name of ['source', 'used']) await mkdir(join(path, name));
  await writeFile(join(path, 'used/notes'), '');
  await symlink(join(path, 'source'), join(path, 'link'));
  for (const name of ['used', 'used/notes', 'link/new/deeper'])
    await expect(ExportFolder.open(join(path, name), {}, [join(path, 'source')])).rejects.toMatchObject({
      code: 'user-export/bad-folder',
    });
  expect(await readdir(join(path, 'source'))).toEqual([]);
});

it('gives an unfinished file no name, and resumes after a crash', async () => {
  const path = await createScratch();
  const folder = await ExportFolder.open(path, {}, []);
  function* failing() {
    yield Buffer.from('half');
    throw new Error('gone');
  }
  await expect(folder.ensure('u/a', '1', failing)).rejects.toThrow('gone');
  expect(await folder.list('u')).toEqual([]);
  await writeFile(join(path, 'u/.a.part'), 'left by a crash');
  const written = await folder.ensure('u/a', '1', () => [Buffer.from('whole')]);
  expect(written.bytes).toBe(5);
  expect(await (await ExportFolder.open(path, {}, [])).ensure('u/a', '1', failing)).toEqual(written);
  await expect(folder.ensure('u/a', '2', failing)).rejects.toThrow('gone');
});

it('makes plain file names', () => {
  const names = ['../Größe $(é)', '数据'].map((name) => toExportFileName({ id: '1', name }, 'ga'));
  expect(names).toEqual(['Gro_e_e-1.ga', 'unnamed-1.ga']);
});

it("does not count an import as a user's change, but a later edit or result", () => {
  const view = { importedUpdateTime: () => 10 } as unknown as AccountView;
  const isChanged = (writtenAt: number, endedAt: number) =>
    hasHistoryChangedSince(50, view, { writtenAt: 100 } as HistoryRecord, [
      { record: { writtenAt }, job: { outcome: { endedAt } } } as ComputedHistoryItemState,
    ]);
  expect([isChanged(99, 5), isChanged(101, 5), isChanged(99, 101)]).toEqual([false, true, true]);
  expect(hasChangedSince(50, [{ writtenAt: 100, finalUpdateTime: 10 }])).toBe(false);
});

it('empties credentials, and keeps the other parameters', () => {
  const site = (text: string) => ({ pwd: text, ftp_pass: text, password1: { value: text }, token_value: text });
  const params = {
    sites: [site('hush')],
    two_pass: 'Basic',
    secretion: 'III',
    use_token: 'true',
    key: '1',
    token_pattern: 'w+',
  };
  const clean = { ...params, sites: [site('')] };
  const outcome = { commandLine: 'put hush', stdout: 'hush', stderr: 'hush' };
  const job = withoutJobSecrets({ tool: 'submit', params, outcome } as unknown as JobRecord);
  expect(job.params).toEqual(clean);
  expect(JSON.stringify(job)).not.toContain('hush');
  const nest = (state: object) => ({
    steps: { 0: { subworkflow: { steps: { 0: { tool_state: JSON.stringify(state) } } } } },
  });
  expect(withoutWorkflowSecrets(nest(params))).toEqual(nest(clean));
});

it("keeps a parameter that its tool's version shows not to be free text, and names the emptied ones", () => {
  const field = (name: string, type: ToolParameter['type'], more = {}) =>
    ({ name, type, attributes: {}, ...more }) as ToolParameter;
  const choice = (name: string) => field(name, 'select', { options: [{ value: 'a' }, { value: 'b' }] });
  const site = [choice('pwd_mode'), field('max_token', 'integer'), field('password', 'text'), choice('secret')];
  const inputs = [field('sites', 'repeat', { inputs: site }), choice('tokens_token'), field('api_key', 'hidden')];
  const tools: ExportToolLookup = { tool: (_id, version) => (version === '1' ? { inputs } : undefined) };
  const build = (text: string) => ({
    sites: [{ pwd_mode: 'a', max_token: '12', password: text, secret: text }],
    ...{ tokens_token: ['a', 'b'], api_key: text, undeclared_pwd: text, PWDNAMATRIX: 'IUB' },
  });
  const [params, kept] = [build('hush'), build('')];
  const emptied = ['sites_0|password', 'sites_0|secret', 'api_key', 'undeclared_pwd'];
  const cleanJob = (toolVersion: string, given: object) =>
    withoutJobSecrets(
      { tool: 'submit', toolVersion, params: given, outcome: { stdout: 'done', stderr: '' } } as JobRecord,
      tools,
    );
  expect(cleanJob('1', params)).toMatchObject({ params: kept, outcome: { stdout: '' } });
  expect(cleanJob('1', { tokens_token: 'a' }).outcome?.stdout).toBe('done');
  expect(listEmptiedParameters(params, cleanJob('1', params).params)).toEqual(emptied);
  expect(listEmptiedParameters(kept, cleanJob('2', kept).params)).toEqual([
    'sites_0|pwd_mode',
    'sites_0|max_token',
    'tokens_token',
  ]);

  const nest = (state: object) => {
    const connections = { api_key: { id: 0, output_name: 'output' } };
    const step = {
      tool_id: 'submit',
      tool_version: '1',
      tool_state: JSON.stringify(state),
      input_connections: connections,
    };
    return { steps: { 1: { subworkflow: { steps: { 2: { ...step, in: { tokens_token: { default: 'a' } } } } } } } };
  };
  expect(withoutWorkflowSecrets(nest(params), tools)).toEqual(nest(kept));
  const namesake = (tokens_token: string) => ({
    steps: {
      1: {
        tool_id: 'submit',
        tool_version: '1',
        tool_representation: {},
        tool_state: JSON.stringify({ tokens_token }),
      },
    },
  });
  expect(withoutWorkflowSecrets(namesake('a'), tools)).toEqual(namesake(''));
  expect(listEmptiedWorkflowParameters(nest(params), nest(kept))).toEqual(
    emptied.map((name) => ({ step: '2.3', name })),
  );
});
