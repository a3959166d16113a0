import { chmodSync, existsSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { serializeToolPanelView } from '../../../../node/api/serializers/tool-panel.js';
import { applyGalaxySetup, type GalaxySetupReport } from '../../../../node/import/setup/galaxy-setup.js';
import { GALAXY_SETTING_COUNTERPARTS } from '../../../../node/import/setup/settings-table.js';
import { readGalaxyServerSettings } from '../../../../node/import/source/server-settings.js';
import { loadRouting } from '../../../../node/jobs/routing/load.js';
import { NODE_OPTIONS } from '../../../../node/options.js';
import { addDataTableRow } from '../../../../node/toolbox/data-tables/data-table-row.js';
import { removeDataTableRow } from '../../../../node/toolbox/data-tables/table-fields.js';
import { needsCondaEnvironment } from '../../../../node/toolbox/requirements/conda-create.js';
import { createRequirementResolver } from '../../../../node/toolbox/requirements/programs.js';
import { InstalledShedRepositoryStore } from '../../../../node/toolbox/shed/installed.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { buildWrapper, createSetupFixture } from '../../../fixtures/node/import/setup-fixture.js';
import {
  buildRoutingInput,
  formatRoutingResult,
  requireDestination,
  TEST_RESOURCE_DEFAULTS,
} from '../../../fixtures/node/jobs/routing/support.js';

const SHED = 'shed.example.org';
const [FIRST, SECOND, UPDATED] = ['aaaaaaaaaaaa', 'bbbbbbbbbbbb', 'cccccccccccc'];
const inShed = (name: string, revision: string) => `${SHED}/repos/lab/${name}/${revision}/${name}`;
const shedFile = (name: string, revision: string, file: string) =>
  `old/database/shed_tools/${inShed(name, revision)}/${file}`;
const guid = (name: string, id: string, version: string) => `${SHED}/repos/lab/${name}/${id}/${version}`;
const shedEntry = (name: string, revision: string, id: string, version: string, more = '') =>
  `<tool file="${inShed(name, revision)}/${id}.xml" guid="${guid(name, id, version)}" ${more}>
    <installed_changeset_revision>${revision}</installed_changeset_revision></tool>`;
const repository = (id: number, name: string, revision: string, more = {}) => ({
  ...{ id, tool_shed: SHED, owner: 'lab', name, ctx_rev: String(id), status: 'Installed', deleted: false },
  ...{ installed_changeset_revision: revision, changeset_revision: revision, uninstalled: false, ...more },
});
const listFindings = ({ findings }: GalaxySetupReport) =>
  findings.map(({ rule, detail }) => `${rule} ${detail}`).sort();
const matching = (...patterns: RegExp[]) => patterns.map((pattern) => expect.stringMatching(pattern));
const snapshot = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((path) => [
    path,
    statSync(join(folder, path)).ctimeMs,
  ]);

function createShedServer() {
  const table = (path: string) =>
    `<tables><table name="lab_indexes"><columns>value, name, path</columns><file path="${path}"/></table></tables>`;
  return createSetupFixture(
    {
      'old/config/shed_tool_conf.xml': `<toolbox tool_path="database/shed_tools"><section id="map" name="Mapping">
        ${shedEntry('align', FIRST, 'align', '1.0', 'hidden="true"')}${shedEntry('align', SECOND, 'align', '2.0')}
        ${shedEntry('align', SECOND, 'broken', '1.0')}${shedEntry('off', FIRST, 'off', '1.0')}
        ${shedEntry('gone', FIRST, 'gone', '1.0')}${shedEntry('unrecorded', FIRST, 'count', '3')}</section></toolbox>`,
      [shedFile('align', FIRST, 'align.xml')]: buildWrapper('align'),
      [shedFile('align', SECOND, 'align.xml')]: buildWrapper('align', '2.0'),
      [shedFile('align', SECOND, 'broken.xml')]: '<tool id="broken" name="Broken">',
      [shedFile('align', SECOND, 'disabled.xml')]: buildWrapper('disabled'),
      [shedFile('align', SECOND, 'withdrawn.xml')]: buildWrapper('align', '3.0'),
      [shedFile('align', SECOND, 'run.sh')]: 'echo',
      [shedFile('align', SECOND, '.hg/store')]: '',
      [shedFile('off', FIRST, 'off.xml')]: buildWrapper('off'),
      [shedFile('unrecorded', FIRST, 'count.xml')]: buildWrapper('count', '3'),
      [shedFile('indexer', FIRST, 'dm/build.xml')]: buildWrapper('build', '1.0', {
        attributes: 'tool_type="manage_data"',
      }),
      [shedFile('indexer', FIRST, 'data_manager_conf.xml')]:
        '<data_managers><data_manager tool_file="dm/build.xml" id="b"><data_table name="lab_indexes"/></data_manager></data_managers>',
      [shedFile('indexer', FIRST, 'tool_data_table_conf.xml.sample')]: table('tool-data/lab.loc'),
      'old/config/shed_tool_data_table_conf.xml': table('@ROOT@/tool-data/shed/lab.loc'),
      'old/tool-data/shed/lab.loc': '# value, name, path\nyeast\tYeast\t$__HERE__/yeast\n',
    },
    {
      rows: {
        tool_shed_repository: [
          repository(1, 'align', FIRST),
          repository(2, 'align', SECOND, { changeset_revision: UPDATED }),
          repository(3, 'off', FIRST, { deleted: true, status: 'Deactivated' }),
          repository(4, 'gone', FIRST),
          repository(5, 'indexer', FIRST),
          repository(6, 'removed', FIRST, { deleted: true, uninstalled: true }),
          repository(7, '../evil', FIRST),
        ],
        repository_dependency: [{ id: 1, tool_shed_repository_id: 5 }],
        repository_repository_dependency_association: [
          { id: 1, tool_shed_repository_id: 2, repository_dependency_id: 1 },
        ],
      },
    },
  );
}

describe('Tool Shed repositories', () => {
  it('become installed revisions that outlive the old server, which is only read', async () => {
    const server = await createShedServer();
    const { at, toolbox } = server;
    chmodSync(at(shedFile('align', SECOND, 'run.sh')), 0o755);
    symlinkSync(at('old/config/galaxy.yml'), at(shedFile('align', SECOND, 'secrets')));
    const before = snapshot(at(''));
    const planned = await server.plan();
    expect(snapshot(at(''))).toEqual(before);
    const old = snapshot(at('old'));
    expect(await server.apply()).toEqual(planned);
    expect(snapshot(at('old'))).toEqual(old);
    expect(planned.counts).toMatchObject({ repositories: 4, tools: 3, dataTables: 1, dataTableRows: 1 });
    expect(listFindings(planned)).toEqual(
      matching(
        /^data-in-place .*old\/tool-data has the files of 1 row/,
        /^repository-broken lab\/\.\.\/evil/,
        /^repository-broken lab\/gone/,
        /^repository-inactive lab\/off/,
        /^tool-file-left-out .*disabled\.xml/,
        /^tool-file-left-out .*secrets/,
        /^tool-file-left-out .*withdrawn\.xml/,
        /^tool-missing .*broken\/1\.0: .*not well-formed/,
      ),
    );
    expect(await server.apply()).toMatchObject({ bytes: 0, counts: planned.counts });

    server.removeOldServer();
    await toolbox.reload();
    expect(toolbox.tools().map(({ id, hidden, section }) => [id, hidden, section.name])).toEqual([
      [guid('align', 'align', '2.0'), false, 'Mapping'],
      [guid('align', 'align', '1.0'), true, 'Mapping'],
      [guid('indexer', 'build', '1.0'), false, 'Data Managers'],
      [guid('unrecorded', 'count', '3'), false, 'Mapping'],
    ]);
    const [, updated] = await new InstalledShedRepositoryStore(at('node/tools')).all();
    expect(updated).toMatchObject({
      shed: `https://${SHED}`,
      revision: UPDATED,
      needs: [{ name: 'indexer', revision: FIRST }],
    });
    expect(readdirSync(updated?.files ?? '')).toEqual(['align.xml', 'broken.xml', 'run.sh']);
    expect(statSync(join(updated?.files ?? '', 'run.sh')).mode & 0o777).toBe(0o755);
    expect(server.tables.table('lab_indexes')?.rows).toEqual([['yeast', 'Yeast', at('old/tool-data/shed/yeast')]]);
  });

  it('are completed after an interruption, and not installed again after the administrator removed them', async () => {
    const server = await createShedServer();
    const store = new InstalledShedRepositoryStore(server.at('node/tools'));
    const throwIfAborted = () => {
      if (existsSync(server.at(`node/tools/.shed/${SHED}/lab/align/${FIRST}`))) throw new Error('killed');
    };
    const signal = Object.assign(new AbortController().signal, { throwIfAborted });
    await expect(applyGalaxySetup(server.deps, await server.readSource(signal))).rejects.toThrow('killed');
    expect(await store.all()).toHaveLength(1);
    await server.apply();
    const all = await store.all();
    expect(all).toHaveLength(4);
    for (const one of all.slice(-1)) await store.remove(one);
    expect(listFindings(await server.apply())).toContainEqual(expect.stringMatching(/^setup-kept .*unrecorded/));
    expect(await store.all()).toHaveLength(3);
  });
});

describe('local wrappers and the panel', () => {
  it("keep the node's own stock tools, and bring the others in the old order with labels", async () => {
    const server = await createSetupFixture(
      {
        'old/config/galaxy.yml': 'galaxy: {tool_config_file: "tool_conf.xml,site.yml"}',
        'old/config/tool_conf.xml': `<toolbox><label id="basic" text="Basics"/>
          <section id="textutil" name="Text"><tool file="filters/cat.xml"/><tool file="filters/stock.xml"/>
            <tool file="filters/absent.xml"/><workflow id="1"/></section>
          <section id="first" name="First"><tool file="site/a/own.xml"/><label id="more" text="More"/>
            <tool file="site/a/quiet.xml" hidden="true"/><tool file="site/a/fastqc.xml"/></section></toolbox>`,
        'old/config/site.yml': '{tool_path: "@ROOT@/more", items: [{type: tool_dir, dir: found}]}',
        'old/config/integrated_tool_panel.xml':
          '<toolbox><label id="basic"/><section id="first"/><section id="textutil"/></toolbox>',
        'old/tools/filters/cat.xml': buildWrapper('cat1', '0.0.1'),
        'old/tools/filters/stock.xml': buildWrapper('stock', '1', { command: "python '$__tool_directory__/stock.py'" }),
        'old/tools/filters/stock.py': 'from galaxy.util import unicodify',
        'old/tools/filters/unlisted.xml': buildWrapper('unlisted'),
        'old/tools/site/a/own.xml': buildWrapper('own', '@V@', {
          body: '<macros><import>../macros.xml</import></macros>',
          command: "sh '$__tool_directory__/../scripts/own.sh'",
        }),
        'old/tools/site/macros.xml': '<macros><token name="@V@">7</token></macros>',
        'old/tools/site/scripts/own.sh': 'echo 1',
        'old/tools/site/a/quiet.xml': buildWrapper('quiet'),
        'old/tools/site/a/fastqc.xml': buildWrapper('fastqc', '99'),
        'old/more/found/deep/found.xml': buildWrapper('found'),
        'old/more/found/_draft.xml': buildWrapper('draft'),
        'old/more/found/macros.xml': '<macros/>',
      },
      { bundled: true },
    );
    const { toolbox } = server;
    expect(listFindings(await server.apply())).toEqual(
      matching(
        /^panel-item/,
        /^tool-missing .*absent\.xml/,
        /^tool-needs-galaxy stock: stock\.py/,
        /^tool-version cat1 0\.0\.1/,
      ),
    );
    server.write('old/tools/site/scripts/own.sh', 'echo 2');
    await server.apply();
    server.removeOldServer();
    await toolbox.reload();
    const copied = toolbox.tools().flatMap(({ id, version, bundled }) => (bundled ? [] : `${id} ${version}`));
    expect(copied.sort()).toEqual(['fastqc 99', 'found 1.0', 'own 7', 'quiet 1.0', 'stock 1']);
    expect(readFileSync(join(dirname(toolbox.tool('own')?.file ?? ''), '../scripts/own.sh'), 'utf8')).toBe('echo 2');
    const panel = serializeToolPanelView(toolbox);
    expect(Object.values(panel).slice(0, 3)).toMatchObject([
      { model_class: 'ToolSectionLabel', text: 'Basics' },
      { name: 'First', tools: ['own', { model_class: 'ToolSectionLabel', text: 'More' }, 'fastqc'] },
      { name: 'Tools', tools: ['found'] },
    ]);
    expect(panel.textutil).toMatchObject({ name: 'Text', tools: expect.arrayContaining(['cat1', 'stock', 'Cut1']) });
    expect(JSON.stringify(panel).match(/"fastqc"/g)).toHaveLength(1);

    server.write('node/tools/sections.yml', '[{id: mine, name: Mine, tools: [own]}]');
    await toolbox.reload();
    expect(toolbox.sections().flatMap(({ id, tools }) => (tools.includes('own') ? id : []))).toEqual(['mine']);
  });

  it("bring neither the server's data nor a rival of the administrator's tool, and follow changes of large files", async () => {
    const server = await createSetupFixture({
      'old/config/tool_conf.xml': `<toolbox><section id="a"><section id="b"><tool file="site/own.xml"/></section>
        <tool file="site/mine.xml"/></section></toolbox>`,
      'old/tools/site/own.xml': buildWrapper('own', '1', { command: 'cat $__tool_directory__/../../database/a.txt' }),
      'old/tools/site/mine.xml': buildWrapper('mine'),
      'old/tools/site/model.bin': 'a'.repeat(2 ** 21),
      'old/database/a.txt': '',
      'old/database/universe.sqlite': '',
      'old/database/dependencies/aligner/1.2/env.sh': '',
      'node/tools/a/mine.xml': buildWrapper('mine'),
    });
    // Like a folder that the node may not enter, a circular link hides whether there is a file.
    symlinkSync('shed_tool_conf.xml', server.at('old/config/shed_tool_conf.xml'));
    expect(listFindings(await server.apply())).toEqual(
      matching(
        /^setup-kept mine 1\.0/,
        /^setup-unreadable .*shed_tool_conf/,
        /^tool-file-left-out Of .*database/,
        /^tool-needs-galaxy .*aligner\/1\.2/,
      ),
    );
    expect(server.toolbox.tool('mine')?.file).toBe(server.at('node/tools/a/mine.xml'));
    const copy = dirname(server.toolbox.tool('own')?.file ?? '');
    expect(readdirSync(join(copy, '../../database'))).toEqual(['a.txt']);
    server.write('old/tools/site/model.bin', 'b'.repeat(2 ** 21));
    await server.apply();
    expect(readFileSync(join(copy, 'model.bin'), 'utf8')[0]).toBe('b');
  });
});

describe('data tables', () => {
  it("are copies beside the node's own rows, which later runs bring up to date", async () => {
    const columns = (names: string, path: string) => `<columns>${names}</columns><file path="${path}"/>`;
    const server = await createSetupFixture({
      'old/config/tool_data_table_conf.xml': `<tables>
        <table name="all_fasta">${columns('value, dbkey, name, path', 'tool-data/all_fasta.loc')}</table>
        <table name="blastdb">${columns('value, name, path', 'elsewhere/blastdb.loc')}<file url="https://example.org/x"/></table>
        <table name="twobit">${columns('value, dbkey, path', 'tool-data/twobit.loc')}</table></tables>`,
      'old/tool-data/all_fasta.loc': 'hg\thg\tHuman\t/ref/hg.fa\nmm\tmm\tMouse\t/ref/mm.fa\n',
      'old/tool-data/blastdb.loc': 'nt\tNT\t/ref/nt\n',
      'old/tool-data/shared/ucsc/builds.txt': '?\tunspecified\nhg19\tHuman\nlab1\tOur strain\n',
      'old/tool-data/shared/ucsc/chrom/lab1.len': 'chr1\t10\n',
      'node/tool-data/all_fasta.loc': 'own\town\tOwn\t/ref/own.fa\n',
      'node/tool-data/twobit.loc': 'own\t/ref/own.2bit\n',
    });
    const { at, tables } = server;
    const valuesOf = (name: string) => tables.table(name)?.rows.map(([value]) => value);
    expect(listFindings(await server.apply())).toEqual(
      matching(/^table-left-out .*Only a <file>/, /^table-left-out twobit/),
    );
    expect([valuesOf('all_fasta'), valuesOf('twobit')]).toEqual([['own', 'hg', 'mm'], ['own']]);
    expect(tables.file('blastdb.loc', '\t')).toEqual([['nt', 'NT', '/ref/nt']]);
    const [[key, name, lengths = ''] = [], ...others] = tables.table('__dbkeys__')?.rows ?? [];
    expect([key, name, readFileSync(lengths, 'utf8'), others]).toEqual(['lab1', 'Our strain', 'chr1\t10\n', []]);

    const old = snapshot(at('old'));
    await addDataTableRow(at('node/tool-data'), 'blastdb', { value: 'new', path: '/ref/new' });
    removeDataTableRow(tables, 'all_fasta', ['mm', 'mm', 'Mouse', '/ref/mm.fa']);
    expect(snapshot(at('old'))).toEqual(old);
    server.write('old/tool-data/blastdb.loc', 'nr\tNR\t/ref/nr\n');
    expect(listFindings(await server.apply())).toContainEqual(expect.stringMatching(/^setup-kept .*all_fasta\.loc/));
    server.removeOldServer();
    expect([valuesOf('all_fasta'), valuesOf('blastdb')]).toEqual([
      ['own', 'hg'],
      ['new', 'nr'],
    ]);
    expect(tables.problems()).toEqual([]);
  });

  it('follow moved folders, also in lists of paths and with a final slash', async () => {
    const server = await createSetupFixture({
      'old/config/tool_data_table_conf.xml':
        '<tables><table name="t"><columns>value, path</columns><file path="locs/t.loc"/></table></tables>',
      'moved/t.loc': 'a\t/ref/a/\nb\t/ref/b,/ref/c\n',
    });
    const settings = await readGalaxyServerSettings(server.at('old/config/galaxy.yml'), {
      paths: [
        ['/ref', '/mnt'],
        [server.at('old/locs'), server.at('moved')],
      ],
    });
    await applyGalaxySetup(server.deps, { ...(await server.readSource()), settings });
    expect(server.tables.table('t')?.rows.map(([, path]) => path)).toEqual(['/mnt/a/', '/mnt/b,/mnt/c']);
  });
});

it('only adds to the tables and wrappers of a node in use, even if the old server has lost files', async () => {
  const table = (name: string) =>
    `<table name="${name}"><columns>value</columns><file path="tool-data/${name}.loc"/></table>`;
  const { at, write, apply, deps, readSource, tables, toolbox } = await createSetupFixture({
    'old/config/tool_data_table_conf.xml': `<tables>${table('lost')}${table('grown')}</tables>`,
    'old/config/tool_conf.xml': '<toolbox><tool file="site/a.xml"/><tool file="site/b.xml"/></toolbox>',
    ...{ 'old/tool-data/lost.loc': 'yeast\n', 'old/tool-data/grown.loc': 'fly\n' },
    ...{ 'old/tools/site/a.xml': buildWrapper('a'), 'old/tools/site/b.xml': buildWrapper('b') },
  });
  await apply();
  for (const path of ['old/tool-data/lost.loc', 'old/tools/site/b.xml']) rmSync(at(path));
  write('old/tool-data/grown.loc', 'fly\nworm\n');
  const { findings } = await applyGalaxySetup(deps, { ...(await readSource()), isLimitedToTools: true });
  expect(['lost', 'grown'].map((name) => tables.table(name)?.rows)).toEqual([[['yeast']], [['fly'], ['worm']]]);
  expect(toolbox.tool('b')).toBeDefined();
  expect(findings.filter(({ rule }) => rule === 'missed-setup-differs')).toHaveLength(2);
});

it("reports no loss for the tables of Galaxy's sample that have no file on the server", async () => {
  const table = (name: string, file: string) => `<table name="${name}"><columns>value</columns><file ${file}/></table>`;
  const { plan } = await createSetupFixture({
    'old/config/galaxy.yml': 'galaxy:\n  tool_data_path: @ROOT@/data/tool-data',
    'old/data/tool-data/shared/README': '',
    'old/config/tool_data_table_conf.xml': `<tables>
      ${table('blastdb', 'path="tool-data/blastdb.loc"')}
      ${table('igv_broad_genomes', 'url="http://igv.broadinstitute.org/genomes/genomes.txt"')}
      ${table('unmounted', 'path="mount/own.loc"')}
    </tables>`,
  });
  expect((await plan()).findings).toMatchObject([
    { rule: 'table-left-out', detail: expect.stringContaining('own.loc') },
  ]);
});

describe('programs', () => {
  it("come from the old conda environments, while new ones go to the node's own folder", async () => {
    const needing = (id: string, version: string) =>
      buildWrapper(id, '1', {
        body: `<requirements><requirement type="package" version="${version}">aligner</requirement></requirements>`,
      });
    const server = await createSetupFixture({
      'old/config/tool_conf.xml': '<toolbox><tool_dir dir="site"/></toolbox>',
      'old/tools/site/a.xml': needing('a', '1.2'),
      'old/tools/site/b.xml': needing('b', '2.0'),
      'old/database/dependencies/_conda/envs/__aligner@1.2/conda-meta/history': '',
    });
    expect(await server.apply()).toMatchObject({
      counts: { condaEnvironments: 1 },
      needRestart: ['tools.condaReadOnly'],
    });
    expect(await server.apply()).toMatchObject({ options: [], findings: [{ rule: 'data-in-place' }] });
    const options = server.readOptions();
    const machine = { path: '', environment: {}, dataFolder: server.at('node') };
    const { programs, stock } = createRequirementResolver({ clock: systemClock, log: silentLogger }, options, machine);
    await stock.look();
    const tools = ['a', 'b'].map((id) => server.toolbox.tool(id) as Tool);
    expect(
      tools.map((tool) => [programs.resolve(tool).packages[0]?.prefix, needsCondaEnvironment(tool, programs)]),
    ).toEqual([
      [server.at('old/database/dependencies/_conda/envs/__aligner@1.2'), false],
      [undefined, true],
    ]);
    expect(options['tools.conda']).toBeNull();
  });
});

describe('job rules', () => {
  const dispatcher = '{runner: dynamic_tpv, tpv_config_files: [config/tpv.yml]}';
  const xml = (runner: string, params = '') =>
    `<job_conf><plugins><plugin id="r" type="runner" load="galaxy.jobs.runners.${runner}:Runner"/></plugins>
      <destinations><destination id="d" runner="r">${params}</destination></destinations></job_conf>`;

  it.each([
    ['XML', { 'old/config/job_conf.xml': xml('slurm') }, /^placed in d/],
    ['YAML', { 'old/config/job_conf.yml': `execution: {environments: {t: ${dispatcher}}}` }, /^placed in tpv/],
    [
      'galaxy.yml',
      { 'old/config/galaxy.yml': `galaxy: {job_config: {execution: {environments: {t: ${dispatcher}}}}}` },
      /^placed in tpv/,
    ],
    ['XML for HTCondor', { 'old/config/job_conf.xml': xml('condor') }, /^placed in d/],
    ['XML with another runner', { 'old/config/job_conf.xml': xml('pbs') }, /^waits/],
    ['a damaged file', { 'old/config/job_conf.xml': '<job_conf>' }, /^waits/],
    ['a missing file', { 'old/config/galaxy.yml': 'galaxy: {job_config_file: absent.yml}' }, /^waits/],
  ])('from %s load without the old server', async (_, files, expected) => {
    const server = await createSetupFixture({ 'old/config/tpv.yml': 'destinations: {tpv: {runner: slurm}}', ...files });
    const { findings } = await server.apply();
    server.removeOldServer();
    const routing = await loadRouting({ jobConf: server.readOptions()['jobs.conf'], tpv: [] }, TEST_RESOURCE_DEFAULTS);
    const result = routing.route(buildRoutingInput('x'));
    expect(formatRoutingResult(result)).toMatch(expected);
    expect(findings.some(({ rule }) => rule === 'jobs-wait')).toBe(result.is === 'waits');
  });

  it.each([
    ['job_conf.yml', (rules: string) => rules],
    ['galaxy.yml', (rules: string) => `galaxy: {job_config: ${rules}}`],
  ])('from %s keep floats and integers apart', async (name, wrap) => {
    const server = await createSetupFixture({
      [`old/config/${name}`]: wrap('{execution: {environments: {a: {runner: local, env: {A: 3.0, B: 3}}}}}'),
    });
    await server.apply();
    const route = async (jobConf: string | null) =>
      requireDestination(
        (await loadRouting({ jobConf, tpv: [] }, TEST_RESOURCE_DEFAULTS)).route(buildRoutingInput('x')),
      );
    const copy = await route(server.readOptions()['jobs.conf']);
    expect(copy).toEqual(await route(server.at(`old/config/${name}`)));
    expect(JSON.stringify(copy)).toContain('3.0');
  });

  it('report a parameter that has elements and no text', async () => {
    const param = '<param id="container_override"><container type="docker">a:1</container></param>';
    const server = await createSetupFixture({ 'old/config/job_conf.xml': xml('local', param) });
    expect(listFindings(await server.plan())).toEqual(matching(/^job-setting-ignored .*container_override/));
  });

  it('choose the container engine, with its images and without a network', async () => {
    const server = await createSetupFixture({
      'old/config/galaxy.yml':
        'galaxy: {container_resolvers: [{type: cached_mulled_singularity, cache_directory: images}]}',
      'old/config/job_conf.xml': xml('local', '<param id="singularity_enabled">true</param>'),
      'old/images/aligner:1.2--0': '',
    });
    await server.apply();
    const container = { engine: 'singularity', folder: server.at('old/images'), network: false };
    expect(server.readOptions()['tools.container']).toMatchObject(container);
    expect((await server.apply()).settings).toEqual([
      { name: 'container_resolvers', outcome: 'option', option: 'tools.container' },
    ]);
  });
});

it("brings the sign-in by a proxy's header, with its secret in a private file and not in the report", async () => {
  const secret = 'a secret of the old proxy';
  const server = await createSetupFixture({});
  const more = 'remote_user_maildomain: uni.example, remote_user_logout_href: /bye, allow_user_creation: false';
  server.write('old/config/galaxy.yml', `galaxy: {use_remote_user: true, remote_user_secret: ${secret}, ${more}}`);
  const report = await server.apply();
  const { secretFile = '', ...rest } = server.readOptions()['accounts.proxySignIn'] ?? {};
  expect(rest).toEqual({ header: 'HTTP_REMOTE_USER', mailDomain: 'uni.example', logoutUrl: '/bye', lapseDays: 30 });
  expect([readFileSync(secretFile, 'utf8'), statSync(secretFile).mode & 0o777]).toEqual([`${secret}\n`, 0o600]);
  expect(report.settings.map(({ outcome }) => outcome)).toEqual([...Array(4).fill('option'), 'recommended']);
  expect(JSON.stringify(report)).not.toContain(secret);
  expect((await server.apply()).options).toEqual([]);
});

describe('the welcome page', () => {
  it('comes with the static files that it refers to, but without scripts or other files', async () => {
    const server = await createSetupFixture({
      'old/static/welcome.html': `<link href="dist/base.css"><link href=site.css><img src="/static/images/our logo.png">
        <a target="_parent" href="../tours/x">é</a><a href="https://example.org/a"></a><script src="a.js"></script>
        <a href="%2e%2e%2fconfig/notes.txt"></a>`,
      'old/static/site.css': 'p{background:url(images/back.png)}',
      'old/static/images/our logo.png': 'logo',
      'old/static/images/back.png': 'back',
      'old/static/images/unused.png': '',
      'old/static/a.js': '',
      'old/config/notes.txt': 'private',
    });
    expect(listFindings(await server.apply())).toEqual(
      matching(/%2fconfig.* not copied/, /a\.js is not copied/, /has a script/),
    );
    const folder = server.at('node/welcome');
    expect(readdirSync(folder, { recursive: true }).sort()).toEqual([
      ...[
        'index.html',
        'static',
        'static/images',
        'static/images/back.png',
        'static/images/our logo.png',
        'static/site.css',
      ],
    ]);
    const page = readFileSync(join(folder, 'index.html'), 'utf8');
    for (const part of [
      'href="/static/dist/base.css"',
      'href=/static/welcome/static/site.css>',
      'src="/static/welcome/static/images/our%20logo.png"',
      'target="_top" href="/tours/x">é',
      'href="https://example.org/a"',
    ]) {
      expect(page).toContain(part);
    }
    expect(readFileSync(join(folder, 'static/site.css'), 'utf8')).toContain(
      'url(/static/welcome/static/images/back.png)',
    );
    rmSync(folder, { recursive: true });
    server.write('old/config/galaxy.yml', 'galaxy: {use_remote_user: true}');
    expect(listFindings(await server.plan())).toEqual(
      matching(/^proxy-sign-in remote_user_secret is missing/, /^welcome-changed .*behind a sign-in/),
    );
    server.write('old/config/galaxy.yml', 'galaxy:');
    server.write('old/static/welcome.html.sample', readFileSync(server.at('old/static/welcome.html'), 'utf8'));
    expect((await server.plan()).hasWelcomePage).toBe(false);
  });
});

describe('the settings', () => {
  it('have only counterparts that are options', () => {
    const options = [...GALAXY_SETTING_COUNTERPARTS.values()].map(({ option }) => option);
    expect(options.filter((option) => !(option in NODE_OPTIONS))).toEqual([]);
  });

  it("are all listed without their secrets, and change neither security nor the administrator's options", async () => {
    const server = await createSetupFixture({
      'old/config/galaxy.yml': `galaxy:
        brand: Old lab
        require_login: true
        allow_user_creation: true
        allow_user_impersonation: true
        smtp_server: mail.example.org
        smtp_password: SECRET1
        id_secret: SECRET2
        bootstrap_admin_api_key: SECRET3
        conda_ensure_channels: "https://me:SECRET4@example.org/channel,bioconda"
        enable_oidc: true
        database_engine_option_pool_size: 9
        sentry_dsn: https://SECRET5@example.org/1`,
      'old/config/oidc_backends_config.xml':
        '<OIDC><provider name="Google"><client_id>c</client_id><client_secret>SECRET6</client_secret></provider></OIDC>',
      'old/config/job_conf.yml': 'execution: {environments: {a: {runner: local}}}',
      'node/galaxy-node.yml': 'jobs.conf: null',
    });
    const before = server.readOptions();
    const report = await server.apply();
    expect(server.readOptions()).toEqual({ ...before, brand: 'Old lab' });
    expect(JSON.stringify(report)).not.toMatch(/SECRET\d/);
    expect(listFindings(report)).toEqual(matching(/^setup-kept option jobs\.conf.* config set jobs\.conf \//));
    const set = (rest: string) => `galaxy-node config set ${rest}`;
    expect(report.settings.map(({ name, outcome, command, option }) => [name, outcome, command ?? option])).toEqual([
      ['brand', 'option', 'brand'],
      ['require_login', 'recommended', set('requireLogin true')],
      ['allow_user_creation', 'optional', set('allowRegistration true')],
      ['allow_user_impersonation', 'optional', set('allowUserImpersonation true')],
      ['smtp_server', 'recommended', set('mail.server mail.example.org:25')],
      ['smtp_password', 'recommended', set('mail.passwordFile /PATH/OF/PASSWORD_FILE')],
      ['id_secret', 'imported', undefined],
      ['bootstrap_admin_api_key', 'optional', 'masterApiKey'],
      ['conda_ensure_channels', 'optional', set(`tools.condaChannels '["https://example.org/channel","bioconda"]'`)],
      ['enable_oidc', 'optional', expect.stringContaining('"issuer":"https://accounts.google.com","clientId":"c"')],
      ['database_engine_option_pool_size', 'not-needed', undefined],
      ['sentry_dsn', 'no-counterpart', undefined],
    ]);

    server.write('old/config/galaxy.yml', 'galaxy: {brand: Renamed}');
    await server.apply();
    expect(server.readOptions().brand).toBe('Renamed');
    await server.config.set('brand', '');
    await server.apply();
    expect(server.readOptions().brand).toBe('');
  });
});
