import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { isToolShedReference } from '../../../../../bin/node-commands/shed-commands.js';
import { addCorrections, installShedRepositories } from '../../../../../node/commands/tool-admin/shed-offline.js';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { TpvToolIdPattern } from '../../../../../node/jobs/routing/id-pattern.js';
import { unpackToolShedArchive } from '../../../../../node/toolbox/shed/archive.js';
import { toolShedErrors } from '../../../../../node/toolbox/shed/errors.js';
import { getShedRevisionApiId } from '../../../../../node/toolbox/shed/installed.js';
import { ToolShedInstaller, type ToolShedInstallRequest } from '../../../../../node/toolbox/shed/installer.js';
import {
  buildToolInstallHint,
  MAIN_TOOL_SHED_URL,
  tryParseShedOrigin,
} from '../../../../../node/toolbox/shed/names.js';
import { ToolShedInstallService } from '../../../../../node/toolbox/shed/shed-service.js';
import { parseEphemerisToolList, serializeEphemerisToolList } from '../../../../../node/toolbox/shed/tool-list-file.js';
import type { Tool } from '../../../../../node/toolbox/tool.js';
import { computeNodeSpecificToolDigest } from '../../../../../node/toolbox/tool-digest.js';
import { createToolbox } from '../../../../../node/toolbox/toolbox.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { scratchFolder } from '../../../../support/processes.js';
import { itWithPrograms } from '../../../../support/programs.js';
import { buildTarArchive, type TarEntry } from '../../../../support/tar.js';
import { buildEchoToolWrapper, FakeToolShed, getFakeRevisionHash } from '../../../../support/tool-shed.js';

const scratch = scratchFolder('shed-');
const datatypes = createDatatypes();
const quiet = { signal: new AbortController().signal, say: () => {} };
let shed: FakeToolShed;
let folderCount = 0;
let folder: string;

beforeAll(async () => {
  shed = await FakeToolShed.start();
});
beforeEach(() => {
  folder = join(scratch.path, String(folderCount++));
  mkdirSync(folder);
  shed.beforeArchive = async () => {};
  shed.failRequest = () => undefined;
});
afterAll(async () => {
  await shed.stop();
  scratch.remove();
});

const deps = (path = process.env.PATH ?? '') => ({ clock: systemClock, datatypes, path });
const options = () => ({
  tools: join(folder, 'tools'),
  tables: { folder: join(folder, 'tool-data') },
  sheds: [shed.url],
});
const installer = (path?: string) => new ToolShedInstaller(deps(path), options());
const installRequest = (repository: string, more: Partial<ToolShedInstallRequest> = {}): ToolShedInstallRequest => {
  const [owner = '', name = ''] = repository.split('/');
  return { shed: shed.url, owner, name, withDependencies: true, ...more };
};
const install = (repository: string, more?: Partial<ToolShedInstallRequest>) =>
  installer().install(installRequest(repository, more), quiet);
const toolbox = () =>
  createToolbox({ datatypes, log: silentLogger }, { folders: [], bundled: false, installed: join(folder, 'tools') });
const one = (id: string, version = '1') => ({ [`${id}.xml`]: buildEchoToolWrapper(id, version) });
const leftoverFiles = () => readdirSync(join(folder, 'tools/.shed'));

describe('a repository', () => {
  it('gets Galaxy’s tool ids, coexists with other revisions and owners, and matches routing rules', async () => {
    const first = shed.publish('ada/sort', { files: one('sort', '1.9') });
    shed.publish('ada/sort', { files: one('sort', '1.10') });
    shed.publish('bob/sort', { files: one('sort', '3') });
    await install('ada/sort', { revision: first, section: { label: 'Order' } });
    await install('ada/sort');
    await install('bob/sort');
    writeFileSync(join(folder, 'tools/sort.xml'), buildEchoToolWrapper('sort', '0.1'));
    const tools = await toolbox();
    const lineage = `${shed.host}/repos/ada/sort/sort`;
    const found = (id: string, version?: string) => tools.tool(id, version)?.id;
    expect(found(`${lineage}/1.9`)).toBe(`${lineage}/1.9`);
    expect([found(lineage), found(`${lineage}/1.9`, '1.10')]).toEqual([`${lineage}/1.10`, `${lineage}/1.10`]);
    expect(found('mirror.example/repos/ada/sort/sort/1.9')).toBe(`${lineage}/1.9`);
    expect([found('sort'), found('sort', '1.9'), found(lineage, '3')]).toEqual(['sort', `${lineage}/1.9`, undefined]);
    expect(tools.sections()).toContainEqual({ id: 'order', name: 'Order', tools: [lineage] });
    const rule = new TpvToolIdPattern(`${shed.host}/repos/ada/sort/.*`);
    const matched = tools.tools().filter((tool) => tool.repository && rule.matches(tool));
    expect(matched.map(({ version }) => version)).toEqual(['1.10', '1.9']);
  });

  it('installs its dependencies despite a cycle, and can be installed again without the Tool Shed', async () => {
    const revision = shed.publish('ada/suite', { files: { README: 'all' }, needs: ['ada/hen', 'ada/egg', 'ada/odd'] });
    shed.publish('ada/hen', { files: one('hen'), needs: ['ada/egg'] });
    shed.publish('ada/egg', { files: one('egg'), needs: ['ada/hen'] });
    shed.publish('ada/odd', { files: { 'odd.xml': buildEchoToolWrapper('odd', '1', '<action/>') } });
    expect((await install('ada/suite', { withDependencies: false })).added).toHaveLength(1);
    const { added } = await install('ada/suite');
    expect(added.map(({ name }) => name)).toEqual(['egg', 'hen', 'odd']);
    expect(added[2]?.notes).toEqual([expect.stringMatching(/^Skipped: .*odd\.xml.*<action>/)]);
    const requests = shed.asked.length;
    shed.failRequest = () => 403;
    const said: string[] = [];
    const again = await installer().install(installRequest('ada/suite', { revision }), {
      ...quiet,
      say: (line) => said.push(line),
    });
    expect([again.added, again.failure, said]).toEqual([
      [],
      undefined,
      [expect.stringContaining('not checked for corrections')],
    ]);
    expect(shed.asked).toHaveLength(requests + 1);
  });

  it('whose revision was superseded is installed once at the newer one, even by concurrent requests', async () => {
    const revision = shed.publish('ada/mended', { files: one('mended') });
    const later = shed.publish('ada/mended', { files: one('mended') });
    const both = await Promise.all([install('ada/mended', { revision }), install('ada/mended', { revision })]);
    expect(both.flatMap(({ added }) => added)).toMatchObject([{ revision: later }]);
    expect((await install('ada/mended', { revision })).added).toEqual([]);
  });

  it('whose record is corrupt is reported, and repaired by reinstalling', async () => {
    shed.publish('ada/damaged', { files: one('damaged') });
    const [added] = (await install('ada/damaged')).added;
    writeFileSync(join(added?.files ?? '', '../repository.json'), '{');
    expect((await toolbox()).problems()).toMatchObject([{ message: expect.stringContaining('Install the revision') }]);
    await install('ada/damaged');
    expect((await toolbox()).tool('damaged')).toBeDefined();
  });

  it('that fails to install reports the reason and leaves no files', async () => {
    shed.publish('ada/fine', { files: one('fine') });
    shed.publish('ada/cut', {
      files: {},
      archive: gzipSync(buildTarArchive([{ path: 'a/b', text: 'x' }])).subarray(0, 30),
    });
    shed.publish('ada/needy', { files: one('needy'), needs: ['ada/fine', 'ada/cut'] });
    shed.publish('ada/far', { files: one('far'), needs: [['http://127.0.0.1:1', 'ada/fine']] });
    shed.publish('ada/marked', { files: one('marked'), malicious: true });
    shed.publish('ada/unusable', { files: { 'a.xml': buildEchoToolWrapper('a', '1', '<action/>') } });
    const codes = { needy: 'bad-archive', far: 'not-listed', marked: 'malicious', unusable: 'no-tool-loads' };
    for (const [name, code] of Object.entries({ ...codes, gone: 'no-repository' })) {
      await expect(install(`ada/${name}`)).rejects.toMatchObject({ code: `shed/${code}` });
    }
    await expect(install('ada/fine', { revision: '0'.repeat(12) })).rejects.toMatchObject({ code: 'shed/no-revision' });
    const tool = { id: 'fine', version: '9' };
    await expect(install('ada/fine', { tool })).rejects.toMatchObject({ code: 'shed/no-version' });
    const stop = new AbortController();
    shed.beforeArchive = async () => stop.abort(new Error('enough'));
    await expect(installer().install(installRequest('ada/fine'), { ...quiet, signal: stop.signal })).rejects.toThrow(
      'enough',
    );
    expect(leftoverFiles()).toEqual([]);
  });

  it('installs its data tables and sample files without overwriting existing ones', async () => {
    const table = (name: string, columns: string, file: string) =>
      `<table name="${name}"><columns>${columns}</columns><file path="tool-data/${file}"/></table>`;
    const tables = [
      table('mine', 'value, path', 'mine.loc'),
      table('bwa_mem_indexes', 'value, dbkey, name, path', 'bwa_mem_index.loc'),
      table('twobit', 'value, other, path', 'twobit.loc'),
    ];
    const samples = ['mine', 'bwa_mem_index', 'twobit'].map((name) => [`tool-data/${name}.loc.sample`, '# sample\n']);
    const files = { 'tool_data_table_conf.xml.sample': `<tables>${tables.join('')}</tables>` };
    shed.publish('ada/tables', { files: { ...files, ...Object.fromEntries(samples) } });
    mkdirSync(join(folder, 'tool-data'));
    writeFileSync(join(folder, 'tool-data/mine.loc'), 'a\t/b\n');
    const { added } = await install('ada/tables');
    expect(added).toMatchObject([
      { tables: ['mine'], notes: [expect.stringContaining('value, other, path in twobit')] },
    ]);
    const text = (name: string) => readFileSync(join(folder, 'tool-data', name), 'utf8');
    expect([text('mine.loc'), text('bwa_mem_indexes.loc')]).toEqual(['a\t/b\n', '# sample\n']);
    expect(existsSync(join(folder, 'tool-data/twobit.loc'))).toBe(false);
  });

  itWithPrograms('hg')('without an archive is cloned if hg is installed', async () => {
    const files = { ...one('cloned'), 'bin/run.sh': 'true\n' };
    const revision = await shed.publishByMercurial('ada/cloned', files, join(scratch.path, 'mercurial'));
    await expect(installer(folder).install(installRequest('ada/cloned'), quiet)).rejects.toThrow(
      /404.*hg is not installed/,
    );
    const [added] = (await install('ada/cloned')).added;
    expect(added).toMatchObject({ revision, fetchedBy: 'hg', tools: [`${shed.host}/repos/ada/cloned/cloned/1`] });
    expect(statSync(join(added?.files ?? '', 'bin/run.sh')).mode & 0o100).toBe(0o100);
  });

  it('is listed while being installed; a failed installation is only found by id', async () => {
    const service = new ToolShedInstallService(
      { ...deps(), toolbox: { reload: async () => {} }, log: silentLogger },
      options(),
    );
    const revision = shed.publish('ada/slow', { files: one('slow') });
    let meanwhile: unknown;
    shed.beforeArchive = async () => {
      meanwhile = await service.list();
    };
    await service.install({ ...installRequest('ada/slow'), revision });
    const gone = { ...installRequest('ada/gone'), revision };
    await expect(service.install(gone)).rejects.toThrow();
    expect([meanwhile, await service.list()]).toMatchObject([[{ status: 'Cloning' }], [{ status: 'Installed' }]]);
    expect(await service.get(getShedRevisionApiId(gone))).toMatchObject({ status: 'Error' });
  });
});

describe('a correction that keeps the version', () => {
  const withScript = (word: string) => ({
    'say.xml': buildEchoToolWrapper('say', '1', '<!-- say.sh -->'),
    'say.sh': word,
  });
  const listRevisions = async () => (await installer().folder.all()).map(({ revision }) => revision);
  const findTool = async () => (await toolbox()).tool('say') as Tool;
  const readScript = ({ file }: Tool) => readFileSync(join(file, '../say.sh'), 'utf8');

  it('replaces the revision whichever is requested, misses the job cache, and leaves running jobs their files', async () => {
    const first = shed.publish('ada/say', { files: withScript('wrong') });
    const suite = shed.publish('ada/all', { files: { README: 'all' }, needs: ['ada/say'] });
    await install('ada/all');
    const running = await findTool();
    const digests = new Set([computeNodeSpecificToolDigest(running)]);
    const requests = [
      () => install('ada/say', { revision: first }),
      () => install('ada/say'),
      () => install('ada/all'),
    ];
    for (const [index, request] of requests.entries()) {
      const revision = shed.publish('ada/say', { files: withScript(`right ${index}`) });
      expect((await request()).added).toMatchObject([{ revision }]);
      expect([await listRevisions(), readScript(await findTool())]).toEqual([[suite, revision], `right ${index}`]);
      digests.add(computeNodeSpecificToolDigest(await findTool()));
    }
    expect([digests.size, readScript(running)]).toEqual([4, 'wrong']);
    expect((await install('ada/say', { revision: first })).added).toEqual([]);
    for (const held of await installer().folder.all()) await installer().folder.remove(held);
    expect([await listRevisions(), existsSync(running.file)]).toEqual([[], false]);
  });

  it('replaces a revision beside which it was installed earlier, but not one with another version', async () => {
    const older = shed.publish('ada/both', { files: one('say', '0.9') });
    await install('ada/both');
    shed.publish('ada/both', { files: withScript('wrong') });
    const [{ files = '' } = {}] = (await install('ada/both')).added;
    const second = shed.publish('ada/both', { files: withScript('right') });
    renameSync(join(files, '..'), join(folder, 'away'));
    await install('ada/both');
    renameSync(join(folder, 'away'), join(files, '..'));
    expect(await listRevisions()).toHaveLength(3);
    expect(await install('ada/both')).toMatchObject({ added: [], corrected: [{ revision: second }] });
    expect(await listRevisions()).toEqual([older, second]);
  });

  it('leaves the revision installed if it lacks one of its tools, or does not load', async () => {
    const first = shed.publish('ada/fewer', { files: { ...withScript('wrong'), ...one('other') } });
    await install('ada/fewer');
    shed.publish('ada/fewer', { files: { 'say.xml': buildEchoToolWrapper('say', '1', '<action/>') } });
    await expect(install('ada/fewer')).rejects.toMatchObject({ code: 'shed/no-tool-loads' });
    const third = shed.publish('ada/fewer', { files: withScript('right') });
    await install('ada/fewer', { revision: first });
    expect([await listRevisions(), readScript(await findTool())]).toEqual([[first, third], 'right']);
    expect((await toolbox()).tool('other')).toBeDefined();
  });

  it('is listed and fetched by an update, although a new version has followed it', async () => {
    shed.publish('ada/passed', { files: withScript('wrong') });
    await install('ada/passed');
    const later = [withScript('right'), one('say', '2')].map((files) => shed.publish('ada/passed', { files }));
    const request = installRequest('ada/passed');
    expect(await installer().listUpdates(request, quiet)).toEqual(later.map((revision) => `ada/passed@${revision}`));
    for (const each of await addCorrections(installer(), [request], quiet)) await installer().install(each, quiet);
    expect([await listRevisions(), await installer().listUpdates(request, quiet)]).toEqual([later, []]);
  });

  it('does not block the tools that need the installed revision, if its repository is deprecated', async () => {
    const revision = shed.publish('ada/base', { files: withScript('wrong') });
    await install('ada/base');
    shed.publish('ada/user', { files: one('user'), needs: ['ada/base'] });
    shed.publish('ada/base', { files: withScript('right') });
    shed.deprecate('ada/base');
    expect(await install('ada/base', { revision })).toMatchObject({ wanted: { revision }, added: [] });
    expect((await install('ada/user')).added).toMatchObject([{ name: 'user' }]);
  });

  it("is announced by the Tool Shed's status, and keeps the id of its record", async () => {
    const open = () =>
      new ToolShedInstallService({ ...deps(), toolbox: { reload: async () => {} }, log: silentLogger }, options());
    const revision = shed.publish('ada/checked', { files: withScript('wrong') });
    const request = { ...installRequest('ada/checked'), revision };
    const [before] = await open().install(request);
    // These statuses are those of the Tool Shed 26.1.
    const current = { latest_installable_revision: 'True', repository_deprecated: 'False', revision_update: 'False' };
    expect(before?.shedStatus).toEqual({ ...current, revision_upgrade: 'False' });
    const second = shed.publish('ada/checked', { files: withScript('right') });
    const gone = { ...request, name: 'gone' };
    expect(await open().checkForUpdates([gone, request])).toEqual({
      newer: [`ada/checked@${second}`],
      failures: [expect.stringContaining('ada/gone')],
    });
    expect((await open().list())[0]?.shedStatus).toEqual({ ...current, revision_update: 'True' });
    await open().install(request);
    expect(await open().list()).toMatchObject([
      { id: before?.id, revision: second, firstRevision: revision, shedStatus: current },
    ]);
  });
});

it('a deprecated repository is rejected for that reason, and fails neither its suite nor an installed copy', async () => {
  const revision = shed.publish('ada/kept', { files: one('kept') });
  await install('ada/kept');
  shed.publish('ada/retired', { files: one('retired') });
  shed.publish('ada/old_suite', { files: { README: 'all' }, needs: ['ada/retired', 'ada/kept'] });
  for (const name of ['ada/retired', 'ada/kept']) shed.deprecate(name);
  await expect(install('ada/retired')).rejects.toMatchObject({ code: 'shed/deprecated' });
  expect(shed.asked.filter((path) => path.startsWith('/repos/ada/retired'))).toEqual([]);
  expect(await install('ada/kept')).toMatchObject({ wanted: { revision }, added: [] });
  const { added, failure } = await install('ada/old_suite');
  expect([added.length, failure?.message]).toEqual([1, expect.stringContaining('ada/retired is deprecated')]);
});

describe('an archive', () => {
  const unpacked = (entries: TarEntry[]) => {
    writeFileSync(join(folder, 'a.tar.gz'), gzipSync(buildTarArchive(entries)));
    const of = { ...installRequest('ada/a'), revision: getFakeRevisionHash('ada/a') };
    const bounds = { filesMax: 4, bytesMax: 1000 };
    return unpackToolShedArchive(join(folder, 'a.tar.gz'), join(folder, 'files'), { of, signal: quiet.signal, bounds });
  };

  it.each<[string, TarEntry[]]>([
    ['is outside the repository', [{ path: 'r/../x' }]],
    ['is outside the repository', [{ path: `${scratch.path}/x` }]],
    ['link a points outside', [{ path: 'r/a', type: '2', link: '..' }, { path: 'r/a/x' }]],
    ['link a points outside', [{ path: 'r/a', type: '2', link: scratch.path }]],
    ['outside the repository', [{ path: 'r/a', type: '1', link: '../x' }]],
    ['neither a file', [{ path: 'r/a', type: '6' }]],
    ['top-level folder', [{ path: 'r/a' }, { path: 's/a' }]],
    ['twice', [{ path: 'r/a' }, { path: 'r/a' }]],
    ['the file name .hg/hgrc is not allowed', [{ path: 'r/.hg/hgrc' }]],
    ['more than 4 files', [1, 2, 3, 4, 5].map((n) => ({ path: `r/${n}` }))],
    ['its files exceed', [{ path: 'r/a', text: 'x'.repeat(1001) }]],
    [
      'its files exceed',
      [
        { path: 'r/a', text: 'x'.repeat(600) },
        { path: 'r/b', type: '2', link: 'a' },
      ],
    ],
    ['its files exceed', Array.from({ length: 50 }, () => ({ path: 'r/d/', type: '5' }))],
    ['contains the wrong revision (111111111111', [{ path: 'r/.hg_archival.txt', text: `node: ${'1'.repeat(40)}\n` }]],
  ])('is rejected: %s', async (reason, entries) => {
    await expect(unpacked(entries)).rejects.toThrow(reason);
    expect(readdirSync(folder).sort()).toEqual(['a.tar.gz', 'files']);
  });

  it('has its internal links replaced by copies', async () => {
    const links = Object.entries({ b: 'd/a', e: 'd', loop: 'loop' });
    const entries = links.map(([name, link]) => ({ path: `r/${name}`, type: '2', link }));
    expect(await unpacked([...entries, { path: 'r/d/a', text: 'x' }])).toEqual(['d/a', 'b', 'e/a']);
    expect(readFileSync(join(folder, 'files/e/a'), 'utf8')).toBe('x');
  });
});

describe('a tool list', () => {
  const defaults = { shed: 'https://shed.example', withDependencies: true };

  it('supports defaults, per-tool keys and numeric-looking revisions; an invalid entry fails alone', () => {
    const text = `install_repository_dependencies: False
tool_panel_section_label: All
api_key: secret
tools:
- {name: a, owner: ada, revisions: [012345678901, 123456789e12], tool_panel_section_id: own}
- {name: no owner}
- name: b
  owner: ada
  revisions:
  tool_shed_url: other.example/
  install_repository_dependencies: yes
  tool_panel_section_lable: Typo
`;
    const { entries, notes } = parseEphemerisToolList(text, 'list.yaml', defaults);
    expect(entries).toMatchObject([
      { wish: { shed: defaults.shed, revision: '012345678901', section: { id: 'own' }, withDependencies: false } },
      { wish: { revision: '123456789e12' } },
      { label: 'entry 2', error: { code: 'shed/bad-list' } },
      {
        wish: { shed: 'https://other.example', revision: undefined, section: { label: 'All' }, withDependencies: true },
      },
    ]);
    expect(notes).toEqual([expect.stringContaining('Did you mean tool_panel_section_label?')]);
    for (const bad of ['', 'tools: 3', 'tools: ['])
      expect(() => parseEphemerisToolList(bad, 'f', defaults)).toThrow('cannot be used');
  });

  it('is exported from the installed repositories and can be read back', async () => {
    const revision = shed.publish('ada/listed', { files: one('listed') }, '000000000123');
    await install('ada/listed', { section: { label: 'Mine' } });
    const { entries } = parseEphemerisToolList(
      serializeEphemerisToolList(await installer().folder.all()),
      'f',
      defaults,
    );
    expect(entries).toMatchObject([{ wish: { shed: shed.url, revision, section: { label: 'Mine' } } }]);
  });

  it('stops contacting a Tool Shed after it was unreachable three times', async () => {
    let requests = 0;
    const unreachable = {
      install: () => Promise.reject(toolShedErrors('unreachable', { reason: String(++requests) })),
    };
    const outcomes = await installShedRepositories(
      unreachable,
      new Array(6).fill({ wish: installRequest('ada/a') }),
      quiet,
    );
    expect([requests, outcomes.filter(({ state }) => state === 'failed').length]).toEqual([3, 6]);
  });
});

it('distinguishes repository names from paths, and suggests commands only for shell-safe ids', () => {
  expect(MAIN_TOOL_SHED_URL).toBe('https://toolshed.g2.bx.psu.edu');
  expect(['a.example/x', 'ftp://a.example', 'u:p@a.example', '..'].map(tryParseShedOrigin)).toEqual(
    new Array(4).fill(undefined),
  );
  const words = ['ada/sort', 'test/mistyped', 'test/data', './ada/sort', 'ada/sort.xml', 'test/a@0123456789ab'];
  expect(words.filter((word) => isToolShedReference(word, { dependencies: true }))).toEqual([words[0], words[5]]);
  expect(buildToolInstallHint(['cat1', 'a.example/repos/o/r/$(x)/1'])).toBe('');
  const many = Array.from({ length: 9 }, (_, n) => `a.example/repos/owner/repository/a tool/${n}`);
  expect(buildToolInstallHint(many)).toMatch(
    /^ Ask the administrator to run `galaxy-node tool install 'a.*`, and the same for 6 more\.$/,
  );
});

describe('a Tool Shed that fails for some requests', () => {
  const buildRequest = (name: string, more = {}) => ({
    shed: shed.url,
    owner: 'flaky',
    name,
    withDependencies: true,
    ...more,
  });
  const publish = (name: string, version = '1') =>
    shed.publish(`flaky/${name}`, { files: { 'tool.xml': buildEchoToolWrapper(name, version) } });
  const installFlaky = (name: string, more = {}) =>
    new ToolShedInstaller(deps(), options()).install(buildRequest(name, more), quiet);

  it('finds an older version behind an unreadable revision, and never calls an unread version absent', async () => {
    const [first, broken] = ['1', '2', '3'].map((version) => publish('old', version));
    shed.failRequest = (url) => (url.includes(broken as string) ? 404 : undefined);
    expect((await installFlaky('old', { tool: { id: 'old', version: '1' } })).wanted.revision).toBe(first);
    await expect(installFlaky('old', { tool: { id: 'old', version: '2' } })).rejects.toMatchObject({
      code: 'shed/bad-revision',
    });
  });

  it('installs the other members of a suite, and the failed one at the next attempt', async () => {
    const [, broken] = ['good', 'bad'].map((name) => publish(name));
    shed.publish('flaky/suite', { files: { README: 'A suite.' }, needs: ['flaky/bad', 'flaky/good'] });
    shed.failRequest = (url) => (url.includes(broken as string) ? 404 : undefined);
    const first = await installFlaky('suite');
    expect(first.added.map(({ name }) => name)).toEqual(['good', 'suite']);
    expect(first.failure?.message).toContain('flaky/bad');
    shed.failRequest = () => undefined;
    expect(await installFlaky('suite')).toEqual({
      wanted: first.wanted,
      added: [expect.objectContaining({ name: 'bad' })],
      corrected: [],
    });
  });

  itWithPrograms('hg')('repeats a clone after a server error', async () => {
    await shed.publishByMercurial(
      'flaky/cloned',
      { 'tool.xml': buildEchoToolWrapper('cloned', '1') },
      join(folder, 'hg'),
    );
    const statuses = [502];
    shed.failRequest = (url) => (url.startsWith('/repos/') ? statuses.shift() : undefined);
    expect((await installFlaky('cloned')).added).toMatchObject([{ fetchedBy: 'hg' }]);
  });
});
