/** What an import leaves out, the consent to that, and fetching it after the import is finished. */
import { readFileSync, renameSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { AccountComparer } from '../../../../node/import/compare.js';
import { LDDA } from '../../../fixtures/node/import/history-server.js';
import { openScene } from '../../../fixtures/node/import/run-scene.js';
import { buildWrapper } from '../../../fixtures/node/import/setup-fixture.js';
import { OLD_API_KEYS } from '../../../fixtures/node/import/small-server.js';

type Scene = Awaited<ReturnType<typeof openScene>>;

const CURRENT_VERSION = `${LDDA}_id`;
const TOOL = 'shed.example.org/repos/lab/count/count/1.0';

async function addLibrary({ galaxy }: Scene, name: string) {
  const root = await galaxy.insert('library_folder', { name });
  return { root, id: await galaxy.insert('library', { name, root_folder_id: root }) };
}

/** As after Galaxy's fetch API, the version does not name its library dataset. The content is the name. */
async function addFetched({ galaxy }: Scene, folder: number, name: string, { isLinked = true } = {}) {
  const file = await galaxy.insert('dataset', { file_size: name.length });
  galaxy.writeDatasetFile(file, name);
  const version = await galaxy.insert(LDDA, { name, dataset_id: file, library_dataset_id: null });
  const id = await galaxy.insert('library_dataset', { name, folder_id: folder });
  const link = () => galaxy.update('library_dataset', id, { [CURRENT_VERSION]: version });
  if (isLinked) await link();
  return { id, file, version, link };
}

/** Installs a repository where a packaged Galaxy does, and returns the settings with which it is found. */
async function addPackagedTool({ galaxy }: Scene) {
  const revision = 'aaaaaaaaaaaa';
  const file = `shed.example.org/repos/lab/count/${revision}/count/count.xml`;
  galaxy.writeFile(`state/shed_tools/${file}`, buildWrapper('count'));
  galaxy.writeFile(
    'state/config/shed_tool_conf.xml',
    `<toolbox tool_path="${galaxy.root}/state/shed_tools"><tool file="${file}" guid="${TOOL}"/></toolbox>`,
  );
  await galaxy.insert('tool_shed_repository', {
    ...{ tool_shed: 'shed.example.org', owner: 'lab', name: 'count', status: 'Installed' },
    ...{ installed_changeset_revision: revision, changeset_revision: revision },
  });
  return { data_dir: `${galaxy.root}/state`, file_path: galaxy.filePath };
}

async function listFolder({ request }: Scene, user: 'ada' | 'bob', folder: number) {
  const response = await request(user, 'folders/FID/contents', folder);
  const { folder_contents: items = [] } = (await response.json()) as { folder_contents?: { name: string }[] };
  return items.map(({ name }) => name);
}

it('brings a fetched library dataset, and finishes only with consent to each readable thing that it leaves out', async () => {
  const scene = await openScene();
  const { galaxy, rows, run, request } = scene;
  const { root } = await addLibrary(scene, 'Course');
  const reads = await addFetched(scene, root, 'reads.txt');
  await addFetched(scene, root, 'unlinked.txt', { isLinked: false });
  await addFetched(scene, 99, 'homeless.txt');
  await galaxy.addHistory(null, { name: 'Empty visit' });
  await galaxy.addDataset(await galaxy.addHistory(null, { name: 'Visit' }));
  await galaxy.addDataset(77, { name: 'In a lost history' });
  await galaxy.insert('page', { title: 'Nobody’s page', user_id: null });
  await galaxy.insert('dynamic_tool', { tool_id: 'site_tool' });
  await galaxy.insert('history_rating_association', { history_id: rows.paper, user_id: rows.bob.id });
  const omissions = {
    ...{ 'library-damaged': 2, 'history-without-owner': 1, 'item-without-history': 1, 'document-without-owner': 1 },
    ...{ 'dynamic-tool-left-out': 1, 'user-data-left-out': 1 },
  };
  const first = await run();
  expect([first.isMatched, first.omissions]).toEqual([true, omissions]);
  expect(first.totals).toMatchObject({ histories: 5, datasets: 5, pages: 1, libraryDatasets: 3 });
  expect(first.text).toContainEqual(expect.stringMatching(/^library datasets +3 +1$/));
  for (const text of [first.text.join('\n'), readFileSync(first.report.text, 'utf8')])
    for (const name of ['unlinked.txt', 'homeless.txt', 'Visit', 'In a lost history', 'Nobody’s page', 'site_tool'])
      expect(text).toContain(`"${name}"`);
  expect(first.text.join('\n')).toMatch(/--finish .*--accept library-damaged=2/);
  expect(await listFolder(scene, 'bob', root)).toEqual(['reads.txt']);
  expect(await (await request('bob', 'libraries/datasets/ID', reads.id)).json()).toMatchObject({ name: 'reads.txt' });

  // Unchanged accounts are skipped now, and their omissions must still count.
  for (const accept of [{}, { ...omissions, 'library-damaged': 1 }, { ...omissions, 'user-data-left-out': 0 }])
    expect(await run({ finish: true, accept })).toMatchObject({ isMatched: false, isFinished: false });
  expect(await run({ finish: true, accept: omissions })).toMatchObject({ isMatched: true, isFinished: true });
});

it('does not finish if the comparisons of the accounts overlook rows', async () => {
  const { run } = await openScene();
  const overlooking = vi.spyOn(AccountComparer.prototype, 'compareUser').mockResolvedValueOnce();
  onTestFinished(() => overlooking.mockRestore());
  const result = await run({ finish: true });
  expect(result).toMatchObject({ isFinished: false, differences: { 'comparison-failed': 3 } });
  expect(readFileSync(result.report.text, 'utf8')).toContain('history: No account has 2 rows of this table.');
});

it("says that the configuration of installed repositories is not found, and finds a packaged Galaxy's", async () => {
  const scene = await openScene();
  const { galaxy, node, run } = scene;
  const settings = await addPackagedTool(scene);
  expect(await run()).toMatchObject({ isMatched: false, differences: { 'shed-conf-missing': 1 } });
  galaxy.writeSettings(settings);
  const panel = ['upload1', 'never_run', 'site_tool', TOOL].map((id) => `<tool id="${id}"/>`).join('');
  galaxy.writeFile('state/config/integrated_tool_panel.xml', `<toolbox><section id="a">${panel}</section></toolbox>`);
  await galaxy.update('job', scene.rows.job, { tool_id: 'site_tool' });
  const found = await run();
  expect([found.isMatched, found.omissions]).toEqual([true, { 'tool-missing': 1 }]);
  expect(found.text.join('\n')).toContain('site_tool: Galaxy offers it');
  expect(node.parts.toolbox.tool(TOOL)).toBeDefined();
});

it('adds what a finished import has missed, and undoes nothing that was done since', async () => {
  const scene = await openScene();
  const { galaxy, rows, node, ask, run, request, accountOf } = scene;
  const [course, closed, dropped] = [
    await addLibrary(scene, 'Course'),
    await addLibrary(scene, 'Closed later'),
    await addLibrary(scene, 'Deleted later'),
  ];
  const old = await galaxy.insert('library_folder', { name: 'Old', parent_id: course.root });
  const below = await galaxy.insert('library_folder', { name: 'Below', parent_id: old });
  const [renamed, removed] = [await addFetched(scene, course.root, 'a'), await addFetched(scene, course.root, 'b')];
  const miss = (folder: number, name: string) => addFetched(scene, folder, name, { isLinked: false });
  const [open, adas, late] = [
    await miss(course.root, 'open'),
    await miss(course.root, 'for Ada'),
    await miss(course.root, 'late'),
  ];
  const hidden = [await miss(closed.root, 'closed'), await miss(dropped.root, 'dropped'), await miss(below, 'below')];
  await galaxy.insert('dataset_permissions', { dataset_id: adas.file, action: 'access', role_id: rows.ada.role });
  const settings = await addPackagedTool(scene);
  await expect(run({ missed: true })).rejects.toMatchObject({ code: 'import/not-finished' });
  expect(await run({ finish: true, acceptDifferences: true })).toMatchObject({ isFinished: true });

  const carol = await node.parts.accounts.signUp({
    email: 'c@example.org',
    username: 'carol',
    password: 'long enough',
  });
  await ask('user-verify', { login: 'ada' });
  await ask('user-promote', { login: 'ada', admin: true });
  const send = async (method: string, route: string, row: number, body: object = {}) => {
    const response = await fetch(`${node.describe().url}/api/${route.replace('ID', galaxy.cipher.encode(row))}`, {
      ...{ method, body: JSON.stringify(body) },
      headers: { 'x-api-key': OLD_API_KEYS.ada, 'content-type': 'application/json' },
    });
    expect(response.status, await response.text()).toBeLessThan(300);
  };
  await send('PATCH', 'libraries/datasets/ID', renamed.id, { name: 'renamed' });
  await send('DELETE', 'libraries/datasets/ID', removed.id);
  await send('DELETE', 'folders/FID', old);
  await send('DELETE', 'libraries/ID', dropped.id);
  await send('POST', 'libraries/ID/permissions?action=set_permissions', closed.id, { 'access_ids[]': [carol.account] });
  await send('DELETE', 'histories/ID', rows.draft, { purge: true });
  const ada = (await accountOf('ada')) as string;
  const before = await node.parts.log.vector(ada);

  for (const { link } of [open, adas, late, ...hidden]) await link();
  // The old server was started again, and the deleted dataset got a new version there.
  const newer = await galaxy.insert(LDDA, { name: 'b', dataset_id: removed.file, library_dataset_id: removed.id });
  await galaxy.update('library_dataset', removed.id, { [CURRENT_VERSION]: newer });
  galaxy.writeSettings({ ...settings, brand: 'Old brand' });
  const lateFile = galaxy.getDatasetPath(late.file);
  renameSync(lateFile, `${lateFile}.away`);
  await expect(run()).rejects.toMatchObject({ code: 'import/finished' });
  const expected = { isMatched: false, added: { datasets: 3 }, findings: { 'missed-place-deleted': 2 } };
  const away = vi.spyOn(node.parts.accounts.remote, 'has');
  expect(await run({ missed: true, mode: 'dry-run' })).toMatchObject(expected);
  expect(away, 'a dry run fetches no account home').not.toHaveBeenCalled();
  expect([await listFolder(scene, 'bob', course.root), node.parts.toolbox.tool(TOOL)]).toEqual([
    ['renamed'],
    undefined,
  ]);
  expect(await run({ missed: true })).toMatchObject({ ...expected, setup: { options: [] } });
  expect(node.parts.toolbox.tool(TOOL)).toBeDefined();
  expect(await listFolder(scene, 'bob', course.root)).toEqual(['open', 'renamed']);
  expect(await listFolder(scene, 'ada', closed.root)).toEqual(['closed']);
  const mayOpen = async ({ id }: { id: number }) => (await request('bob', 'libraries/datasets/ID', id)).ok;
  expect(await Promise.all([open, adas, ...hidden].map(mayOpen))).toEqual([true, false, false, false, false]);
  expect(await (await request('bob', 'datasets/ID/display?hda_ldda=ldda', open.version)).text()).toBe('open');
  expect(await node.parts.log.vector(ada)).toEqual(before);

  await send('DELETE', 'libraries/datasets/ID', open.id);
  renameSync(`${lateFile}.away`, lateFile);
  expect(await run({ missed: true })).toMatchObject({ isMatched: true, added: { datasets: 1 }, findings: {} });
  expect(await listFolder(scene, 'bob', course.root)).toEqual(['late', 'renamed']);
});
