/** A volunteer gets tools, reference data and programs: with real folders, micromamba and bubblewrap, and no sockets. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { resolveRunEnvironment } from '../../../../node/jobs/dispatch/run-sandbox.js';
import { buildContainerCommand } from '../../../../node/jobs/runners/container.js';
import { ToolAndDataBundleStore } from '../../../../node/network/bundles/held.js';
import type { NodeToolboxAndDataTables } from '../../../../node/network/bundles/local-tools.js';
import { VolunteerSupplier } from '../../../../node/network/bundles/volunteer-supplier.js';
import { addDataTableRow } from '../../../../node/toolbox/data-tables/data-table-row.js';
import { createDataTables } from '../../../../node/toolbox/data-tables/data-tables.js';
import { ReferenceDataDigests } from '../../../../node/toolbox/data-tables/reference-data.js';
import { findPackageOnPath } from '../../../../node/toolbox/requirements/installed-versions.js';
import { createRequirementResolver } from '../../../../node/toolbox/requirements/programs.js';
import type { ToolContainerConfig } from '../../../../node/toolbox/requirements/requirements.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import { computeNodeSpecificToolDigest } from '../../../../node/toolbox/tool-digest.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import { createVolunteerOptions } from '../../../../node/volunteer/options.js';
import { VolunteerSandbox } from '../../../../node/volunteer/sandbox.js';
import { pullVolunteerImage } from '../../../../node/volunteer/supply/images.js';
import { PROGRAM_RECHECK_MS } from '../../../../node/volunteer/supply/programs.js';
import { SUPPLY_RECENT_USE_MS } from '../../../../node/volunteer/supply/shelf.js';
import { SUPPLY_BACKOFF, VolunteerSupply } from '../../../../node/volunteer/supply/supply.js';
import { serveBlobs } from '../../../../protocol/blobs/serve.js';
import type { VolunteerJobKind } from '../../../../protocol/calls/volunteer.js';
import {
  describeSponsorProgramsCall,
  requestVolunteerBundleCall,
} from '../../../../protocol/calls/volunteer-supply.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { defineRpcHandler, serveCalls } from '../../../../protocol/wire/rpc.js';
import { denyBlobAccess, TransferFixture } from '../../../fixtures/protocol/blobs/transfer-fixture.js';
import { addCondaPackage } from '../../../support/conda-channel.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { OPEN_BLOB_ACCESS } from '../../../support/open-guards.js';
import { scratchFolder } from '../../../support/processes.js';
import { itWithPrograms } from '../../../support/programs.js';
import { buildEchoToolWrapper } from '../../../support/tool-shed.js';

const datatypes = createDatatypes();
const SYSTEM_PATH = process.env.PATH ?? '';
const MAPPER = `<tool id="mapper" name="mapper" version="1" profile="22.05">
  <command>sh '$__tool_directory__/map.sh' > '$out'</command><outputs><data name="out" format="txt"/></outputs>
</tool>`;
let scratch: ReturnType<typeof scratchFolder>;
let clock: ManualClock;
let net: TransferFixture;
let sponsor: Awaited<ReturnType<typeof startSponsor>>;
const stops: (() => Promise<void>)[] = [];
const at = (path: string) => join(scratch.path, path);

function write(path: string, text: string): void {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text, { mode: 0o755 });
}

/** Puts a program on a machine's PATH, with conda's record of its version. */
function putOnPath(machine: string, version: string): void {
  write(`${machine}-system/bin/aligner`, `#!/bin/sh\necho ${version} from PATH\n`);
  write(`${machine}-system/conda-meta/aligner-${version}-0.json`, '{}');
}

async function startMachine(name: string, folders: string[] = [], container: ToolContainerConfig | null = null) {
  const dataFolder = at(name);
  const path = `${at(`${name}-system/bin`)}:${SYSTEM_PATH}`;
  const [toolsFolder, tablesPlace] = [join(dataFolder, 'tools'), { folder: join(dataFolder, 'tool-data') }];
  const given = { 'tools.environment': null, 'tools.container': container };
  const { programs, stock } = createRequirementResolver({ clock, log }, given, {
    path,
    dataFolder,
    environment: {},
    acceptsAnyVersion: name === 'sponsor',
  });
  await stock.look();
  const toolbox = await createToolbox({ datatypes, log }, { folders, installed: toolsFolder, bundled: false });
  const tables = createDataTables(tablesPlace);
  const references = new ReferenceDataDigests({ tables, store: new MemoryStore(), clock, log }, { peerId: name });
  const local: NodeToolboxAndDataTables = {
    ...{ datatypes, toolbox, tables, toolsFolder, tablesPlace },
    capabilities: { references, refresh: () => {} },
    toolFolders: () => folders,
    createPrograms: async () => [],
  };
  return { dataFolder, path, local, programs, stock, clock, log };
}

async function startSponsor(store = new MemoryStore(), folder = 'lab', container: ToolContainerConfig | null = null) {
  const machine = await startMachine('sponsor', [at(folder)], container);
  const options = { ...machine, channels: ['conda-forge'] };
  const supplier = new VolunteerSupplier({ ...machine, store }, options);
  await supplier.start();
  stops.push(() => supplier.stop());
  const { host, blobs } = await net.node('sponsor');
  const access = { ...OPEN_BLOB_ACCESS, mayServe: () => denyBlobAccess('it is no input') };
  await serveBlobs({ host, blobs, published: supplier.files, access, clock, log }, { storeId: 'store' });
  await serveCalls({ host, clock, log }, 'volunteer', [
    defineRpcHandler(requestVolunteerBundleCall, (item, { peer }) => supplier.provideBundle(peer, item)),
    defineRpcHandler(describeSponsorProgramsCall, (item, { peer }) => supplier.describePrograms(peer, item)),
  ]);
  /** Describes a job of the tool with these genomes, as the files are now. */
  const kindOf = async (tool: string, ...genomes: string[]): Promise<VolunteerJobKind> => {
    await machine.local.toolbox.reload();
    const references = [];
    for (const row of genomes.map((key) => ({ table: 'all_fasta', key })))
      references.push({ ...row, digest: await machine.local.capabilities.references.digestOf(row) });
    const toolDigest = computeNodeSpecificToolDigest(machine.local.toolbox.tool(tool) as Tool);
    return { tool, toolVersion: '1', toolDigest, references };
  };
  return { ...machine, store, supplier, options, kindOf };
}

async function startVolunteer(
  name = 'volunteer',
  condaPath = SYSTEM_PATH,
  container: ToolContainerConfig | null = null,
) {
  const store = new MemoryStore();
  const machine = await startMachine(name, [], container);
  const { host, fetcher } = await net.node(name);
  const held = new ToolAndDataBundleStore({ store, log }, machine);
  const state = { jobs: [] as VolunteerJobKind[], lines: [] as string[], allowanceBytes: 2 ** 30 };
  const environment = { OWNERS_SECRET: 'a secret' };
  const conda = { folder: at(`${name}/conda`), path: condaPath, channels: [at('channel')], environment };
  const supply = new VolunteerSupply(
    {
      ...{ ...machine, host, held, store, random },
      disk: { allowanceBytes: () => state.allowanceBytes, trim: async () => {} },
      refreshPrograms: () => machine.stock.look(),
      listJobs: () => state.jobs,
      say: (line) => void state.lines.push(line),
    },
    { ...machine, sponsor: 'sponsor', minFreeBytes: 0, conda, container },
  );
  await held.start();
  await supply.start();
  stops.push(() => supply.stop());
  /** Probes as a sponsor does, until the volunteer has stopped installing. Returns why it rejects the job. */
  const probe = async (kind: VolunteerJobKind) => {
    sponsor.supplier.allow(name, kind);
    while (supply.check(kind)?.reason.startsWith('it is installing')) await supply.changes.next();
    return supply.check(kind)?.reason;
  };
  const readGenome = (key: string) => {
    const rows = machine.local.tables.table('all_fasta')?.rows.filter(([value]) => value === key) ?? [];
    return rows.map((row) => readFileSync(row.at(-1) ?? '', 'utf8')).join();
  };
  /** Runs a command with the programs of a tool. */
  const run = (tool: string, command: string) => {
    const { setUp } = machine.programs.refuse(machine.local.toolbox.tool(tool) as Tool);
    return execFileSync('bash', ['-c', setUp + command], { env: { PATH: machine.path }, encoding: 'utf8' }).trim();
  };
  return Object.assign(state, machine, { held, fetcher, supply, probe, readGenome, run });
}

async function addGenome(key: string, text = `>${key}\n`): Promise<void> {
  write(`genomes/${key}.fa`, text);
  await addDataTableRow(at('sponsor/tool-data'), 'all_fasta', { value: key, path: at(`genomes/${key}.fa`) });
}

beforeEach(async () => {
  scratch = scratchFolder('supply-');
  clock = new ManualClock();
  net = new TransferFixture(clock);
  write('lab/mapper.xml', MAPPER);
  write('lab/map.sh', 'echo first\n');
  write('lab/other.xml', buildEchoToolWrapper('other', '1'));
  await addGenome('g1');
  await addGenome('g2');
  sponsor = await startSponsor();
});
afterEach(async () => {
  for (const stop of stops.splice(0).reverse()) await stop();
  await net.remove();
  scratch.remove();
});

describe('tools and reference data', () => {
  const runScript = ({ local }: { local: NodeToolboxAndDataTables }) =>
    execFileSync('sh', [join(dirname(local.toolbox.tool('mapper')?.file ?? ''), 'map.sh')], { encoding: 'utf8' });

  it("arrive with the sponsor's digests, and nothing else does", async () => {
    const [volunteer, kind] = [await startVolunteer(), await sponsor.kindOf('mapper', 'g1')];
    sponsor.supplier.allow('volunteer', kind);
    expect(volunteer.supply.check(kind)).toEqual({
      of: 'tool',
      reason: 'it is installing version 1 of the tool "mapper"',
    });
    expect(await volunteer.probe(kind)).toBeUndefined();
    await expect.poll(() => volunteer.supply.revision).toBe(2);
    expect(volunteer.local.toolbox.tools().map(computeNodeSpecificToolDigest)).toEqual([kind.toolDigest]);
    expect([runScript(volunteer), volunteer.readGenome('g1'), volunteer.readGenome('g2')]).toEqual([
      'first\n',
      '>g1\n',
      '',
    ]);
  });

  it('can be asked for and read only after a probe of that volunteer, and are not published', async () => {
    const [first, second] = [await startVolunteer('first'), await startVolunteer('second')];
    const kind = await sponsor.kindOf('mapper', 'g1');
    await first.probe(kind);
    await second.probe(await sponsor.kindOf('other', 'g2'));
    const blobs = first.held.all().flatMap(({ files }) => files.map(({ blob }) => blob));
    const fetchAll = async ({ fetcher }: typeof first) =>
      (await Promise.allSettled(blobs.map((id) => fetcher.fetch({ id, sources: [{ peer: 'sponsor' }] })))).map(
        ({ status }) => status,
      );
    // Two manifests, the wrapper, its script and the genome.
    expect(await fetchAll(second)).toEqual(Array(5).fill('rejected'));
    const tool = { kind: 'tool', id: 'mapper', version: '1', digest: kind.toolDigest ?? '' } as const;
    const row = {
      kind: 'reference',
      table: 'all_fasta',
      key: 'g1',
      digest: kind.references?.[0]?.digest ?? '',
    } as const;
    const { supplier } = sponsor;
    for (const ask of [
      () => supplier.provideBundle('second', tool),
      () => supplier.provideBundle('second', row),
      () => supplier.describePrograms('second', tool),
    ])
      await expect(ask()).rejects.toMatchObject({ code: 'bundle/not-probed' });
    expect(blobs.every((blob) => supplier.files.mayServe('first', blob))).toBe(true);
    supplier.forget('first');
    expect(await fetchAll(first)).toEqual(Array(5).fill('rejected'));
    // Members are served from this store.
    const published = new ToolAndDataBundleStore(sponsor, { dataFolder: sponsor.dataFolder });
    await published.start();
    expect([published.all(), blobs.filter((blob) => published.has(blob))]).toEqual([[], []]);
  });

  it.each([
    { file: 'data/patients.csv', script: 'echo' },
    { file: 'out', script: 'echo' },
    { file: 'keys/id', script: 'ls /etc/keys/' },
    { file: 'keys/id', script: 'import keys' },
    { file: 'token.json', script: 'echo > token.json' },
    { file: 'p.sh', script: 'echo' },
  ])('are refused if $file would be sent, which "$script" does not plainly use', async ({ file, script }) => {
    write(`lab/${file}`, 'private\n');
    write('lab/map.sh', script);
    const volunteer = await startVolunteer();
    expect(await volunteer.probe(await sponsor.kindOf('mapper'))).toContain('may not belong to the tool');
    expect(volunteer.held.all()).toEqual([]);
  });

  it("are refused if a file of the node's data folder would be sent", async () => {
    write('beside.xml', MAPPER.replace('"mapper"', '"beside"').replace('map.sh', 'sponsor/node.key'));
    write('sponsor/node.key', 'private\n');
    sponsor = await startSponsor(undefined, '.');
    expect(await (await startVolunteer()).probe(await sponsor.kindOf('beside'))).toContain('may not belong');
  });

  it('include the folders and modules that their scripts plainly use', async () => {
    write('lab/map.sh', 'python "$(dirname "$0")/run.py" "$(dirname "$0")/data/table"\n');
    write('lab/run.py', "import os, helper\nfrom pkg.a import b\nos.path.join(os.path.dirname(__file__), 'm.bin')\n");
    for (const file of ['data/table', 'helper.py', 'pkg/a.py', 'm.bin']) write(`lab/${file}`, `# ${file.length}`);
    expect(await (await startVolunteer()).probe(await sponsor.kindOf('mapper'))).toBeUndefined();
  });

  it('include macros in a subfolder', async () => {
    write('lab/macros/common.xml', '<macros><token name="@SHELL@">sh</token></macros>');
    write(
      'lab/mapper.xml',
      MAPPER.replace('<command>sh', '<macros><import>macros/common.xml</import></macros><command>@SHELL@'),
    );
    sponsor = await startSponsor(sponsor.store);
    expect(await (await startVolunteer()).probe(await sponsor.kindOf('mapper'))).toBeUndefined();
  });

  it('are hashed once for all volunteers, also across a restart of the sponsor', async () => {
    const add = vi.spyOn(ToolAndDataBundleStore.prototype, 'add');
    const kind = await sponsor.kindOf('other', 'g1');
    const both = [await startVolunteer('first'), await startVolunteer('second')];
    expect(await Promise.all(both.map(({ probe }) => probe(kind)))).toEqual([undefined, undefined]);
    sponsor = await startSponsor(sponsor.store);
    expect(await (await startVolunteer('third')).probe(kind)).toBeUndefined();
    expect(add.mock.calls.flatMap(([{ name, installed }]) => (installed ? [] : name)).sort()).toEqual([
      'data:all_fasta/g1',
      'tool:other@1',
    ]);
    add.mockRestore();
  });

  it('replace their old copies after a change, but not under a running job', async () => {
    const [volunteer, old] = [await startVolunteer(), await sponsor.kindOf('mapper', 'g1')];
    await volunteer.probe(old);
    volunteer.jobs.push(old);
    write('lab/map.sh', 'echo fixed\n');
    write('genomes/g1.fa', '>G1\n');
    const kind = await sponsor.kindOf('mapper', 'g1');
    expect(await volunteer.probe(kind)).toContain('A job still uses the previous copy.');
    expect(await volunteer.probe({ ...kind, ...(await sponsor.kindOf('other', 'g1')) })).toContain('A job still uses');
    expect([runScript(volunteer), volunteer.readGenome('g1')]).toEqual(['first\n', '>g1\n']);
    volunteer.jobs.length = 0;
    const { revision } = volunteer.supply;
    clock.advance(SUPPLY_BACKOFF.firstMs);
    await expect.poll(() => volunteer.supply.revision).toBe(revision + 2);
    expect(await volunteer.probe(kind)).toBeUndefined();
    expect([runScript(volunteer), volunteer.readGenome('g1')]).toEqual(['fixed\n', '>G1\n']);
    expect(volunteer.held.all()).toHaveLength(3);
    // A job from before the change must not bring the old content back, or cost the new one.
    expect(await volunteer.probe(old)).toContain('the sponsor no longer has that content');
    expect(await volunteer.probe(kind)).toBeUndefined();
  });

  it("follow the sponsor's columns of a well-known table", async () => {
    const columns = '<columns>value, name, path</columns><file path="own.loc"/>';
    write('sponsor/tool-data/tool_data_table_conf.xml', `<tables><table name="all_fasta">${columns}</table></tables>`);
    await addGenome('g3');
    const volunteer = await startVolunteer();
    expect(await volunteer.probe(await sponsor.kindOf('other', 'g3'))).toBeUndefined();
    expect(volunteer.readGenome('g3')).toBe('>g3\n');
  });

  it("stay within the owner's limit, for which the least recently used are removed", async () => {
    const genome = (key: string) => `>${key}\n${'A'.repeat(100_000)}`;
    for (const key of ['a', 'b', 'c']) await addGenome(key, genome(key));
    const volunteer = await startVolunteer();
    volunteer.allowanceBytes = 250_000;
    for (const key of ['a', 'b', 'a']) {
      clock.advance(1000);
      await volunteer.probe(await sponsor.kindOf('other', key));
    }
    const kind = await sponsor.kindOf('other', 'c');
    expect(await volunteer.probe(kind)).toContain("more disk space than the owner's limit");
    clock.advance(SUPPLY_RECENT_USE_MS + 1);
    await expect.poll(() => volunteer.probe(kind)).toBeUndefined();
    expect(['a', 'b', 'c'].map(volunteer.readGenome)).toEqual([genome('a'), '', genome('c')]);
    expect(readdirSync(at('volunteer/tool-data/bundles'))).toHaveLength(2);
  });
});

describe('programs', () => {
  const withConda = itWithPrograms('micromamba', 'bwrap');
  const addAligner = (version: string, more = {}) =>
    addCondaPackage(at('channel'), 'aligner', version, {
      'bin/aligner': `#!/bin/sh\necho ${version} from conda\n`,
      ...more,
    });
  const kindOfAligner = () => {
    const requirements = '<requirements><requirement type="package" version="2">aligner</requirement></requirements>';
    write('lab/align.xml', buildEchoToolWrapper('align', '1', requirements));
    return sponsor.kindOf('align');
  };
  beforeEach(() => putOnPath('sponsor', '1'));

  withConda.each([
    { own: '1', inChannel: ['1', '2'], used: '1 from PATH' },
    { own: '2', inChannel: ['1', '2'], used: '1 from conda' },
    { own: '3', inChannel: ['2'], used: '2 from conda' },
    { own: undefined, inChannel: ['1', '2'], used: '1 from conda' },
  ])(
    "with $own on PATH and $inChannel in conda, the sponsor's 1 and the wrapper's 2 give $used",
    async ({ own, inChannel, used }) => {
      if (own) putOnPath('volunteer', own);
      for (const version of inChannel) addAligner(version);
      const volunteer = await startVolunteer();
      expect(await volunteer.probe(await kindOfAligner())).toBeUndefined();
      expect(volunteer.run('align', 'aligner')).toBe(used);
    },
  );

  withConda('a failure is reported and retried later, and another version on PATH is no substitute', async () => {
    putOnPath('volunteer', '3');
    addAligner('4');
    const [volunteer, kind] = [await startVolunteer(), await kindOfAligner()];
    expect(await volunteer.probe(kind)).toMatch(/^it could not install aligner\. Conda could not install aligner=1/);
    expect(volunteer.lines.at(-1)).toMatch(/^Could not install aligner \(next attempt.*aligner=1/);
    addAligner('1');
    expect(await volunteer.probe(kind)).toContain('could not');
    const changed = volunteer.supply.changes.next();
    clock.advance(SUPPLY_BACKOFF.firstMs);
    await changed;
    expect(await volunteer.probe(kind)).toBeUndefined();

    clock.advance(SUPPLY_RECENT_USE_MS + 1);
    await volunteer.supply.shelf.evict(Infinity);
    expect([readdirSync(at('volunteer/conda/envs')), volunteer.supply.shelf.usedBytes()]).toEqual([[], 0]);
    expect(await volunteer.probe(kind)).toBeUndefined();
    expect(volunteer.run('align', 'aligner')).toBe('1 from conda');
  });

  withConda("a substitute for the sponsor's version is used only until conda can install that", async () => {
    putOnPath('volunteer', '2');
    addAligner('4');
    const [volunteer, kind] = [await startVolunteer(), await kindOfAligner()];
    expect(await volunteer.probe(kind)).toBeUndefined();
    expect(volunteer.run('align', 'aligner')).toBe('2 from PATH');
    await expect.poll(() => volunteer.supply.revision).toBe(2);
    addAligner('1');
    clock.advance(PROGRAM_RECHECK_MS + 1);
    const changed = volunteer.supply.changes.next();
    expect(volunteer.supply.check(kind)).toBeUndefined();
    await changed;
    expect(volunteer.run('align', 'aligner')).toBe('1 from conda');
  });

  withConda("an environment that exceeds the owner's limit is removed", async () => {
    addAligner('1', { 'share/index': 'A'.repeat(500_000) });
    const volunteer = await startVolunteer();
    volunteer.allowanceBytes = 250_000;
    expect(await volunteer.probe(await kindOfAligner())).toContain("more disk space than the owner's limit");
    expect(readdirSync(at('volunteer/conda/envs'))).toEqual([]);
  });

  withConda("an install script reaches neither the owner's files and variables nor the volunteer's", async () => {
    write('home/letter', 'private\n');
    const script = `cat '${at('home/letter')}' > "$PREFIX/seen"; echo "$OWNERS_SECRET" >> "$PREFIX/seen"
      ls '${at('volunteer')}' >> "$PREFIX/seen"; echo changed > '${at('home/letter')}'; true\n`;
    addAligner('1', { 'bin/.aligner-post-link.sh': script });
    const volunteer = await startVolunteer();
    expect(await volunteer.probe(await kindOfAligner())).toBeUndefined();
    expect(volunteer.run('align', 'cat "$CONDA_PREFIX/seen"')).toBe('conda');
    expect(readFileSync(at('home/letter'), 'utf8')).toBe('private\n');
    expect(existsSync(at('volunteer/conda/building'))).toBe(false);
  });

  withConda("a link that an install script leaves does not put the owner's file into the reason", async () => {
    write('home/letter', 'private\n');
    addAligner('1', {
      'bin/.aligner-post-link.sh': `ln -sf '${at('home/letter')}' "$PREFIX/.post-link/aligner.log"; exit 1\n`,
    });
    const reason = await (await startVolunteer()).probe(await kindOfAligner());
    expect(reason).toContain('The post-link script of the package aligner failed');
    expect(reason).not.toContain('private');
  });

  it('without a conda program, the reason has the remedy', async () => {
    const volunteer = await startVolunteer('volunteer', at('nowhere'));
    expect(await volunteer.probe(await kindOfAligner())).toContain('Install micromamba, mamba or conda');
  });

  it('only channels that are public and not local reach a volunteer', async () => {
    const given = ['bioconda', 'conda-forge/label/old', 'https://example.org:8443/conda/'];
    const secret = ['https://ada:pass@example.org/c', 'https://example.org/t/token/c', 'https://example.org/c?key=1'];
    sponsor.options.channels = [...secret, '/srv/channel', 'file:///srv/channel', ...given];
    const kind = await kindOfAligner();
    sponsor.supplier.allow('volunteer', kind);
    const item = { kind: 'tool', id: 'align', version: '1', digest: kind.toolDigest ?? '' } as const;
    expect(await sponsor.supplier.describePrograms('volunteer', item)).toEqual({
      channels: given,
      packages: [{ name: 'aligner', version: '1', isPinned: false }],
    });
  });

  it("a Debian package's version is known only for the file that it owns", async () => {
    write('usr/bin/bedtools', '');
    write('dpkg/status', 'Package: bedtools-test\nVersion: 9\n\nPackage: bedtools\nVersion: 1:2.30.0+dfsg-3\n');
    write('dpkg/info/bedtools.list', `${at('usr/bin/bedtools')}\n`);
    mkdirSync(at('own'));
    symlinkSync(at('usr/bin/bedtools'), at('own/bedtools'));
    const find = () => findPackageOnPath({ name: 'bedtools', version: undefined }, at('own'), at('dpkg'));
    expect(find()).toEqual({ isPresent: true, version: '2.30.0' });
    rmSync(at('own/bedtools'));
    write('own/bedtools', '');
    expect(find()).toEqual({ isPresent: true, version: undefined });
  });
});

describe('containers', () => {
  const IMAGE = 'registry.invalid/lab/aligner:1';
  const given: object = { 'tools.container': { engine: 'podman', network: true, arguments: ['--privileged'] } };
  const engine = createVolunteerOptions(given)['tools.container'] as ToolContainerConfig;
  const listPulls = () => (existsSync(at('pulls')) ? readFileSync(at('pulls'), 'utf8') : '');
  /** Puts a stand-in for podman on a machine's PATH. It has no images, and only records what it should pull. */
  const putEngine = (machine: string, onPull = 'true') =>
    write(
      `${machine}-system/bin/podman`,
      `#!/bin/sh\ncase "$1 $2" in\n"image inspect") exit 1;;\npull*) echo "$3$OWNERS_SECRET" >> '${at('pulls')}'; ${onPull};;\nesac\n`,
    );
  const start = async (onPull?: string) => {
    const requirements = `<requirements><container type="docker">${IMAGE}</container></requirements>`;
    write('lab/align.xml', buildEchoToolWrapper('align', '1', requirements));
    putEngine('volunteer', onPull);
    return startVolunteer('volunteer', at('volunteer-system/bin'), engine);
  };

  it.each([
    { whose: 'wrapper', container: null },
    { whose: 'sponsor', container: engine },
  ])("the $whose's image is pulled, and run without a network or the owner's files", async ({ container }) => {
    const volunteer = await start();
    putEngine('sponsor');
    sponsor = await startSponsor(undefined, 'lab', container);
    expect(await volunteer.probe(await sponsor.kindOf('align'))).toBeUndefined();
    expect(listPulls()).toBe(`${IMAGE}\n`);

    const tool = volunteer.local.toolbox.tool('align') as Tool;
    const command = { script: '', configFiles: [], environment: {}, failureRules: [] };
    const sandbox = new VolunteerSandbox({ folder: at('volunteer'), toolFolders: [], readable: [], home: at('home') });
    const onNode = resolveRunEnvironment(volunteer.programs, tool, {}, []).place;
    const place = await sandbox.enclose({ tool, command, inputs: [], tables: [], packages: [], place: onNode });
    if (place.kind !== 'container') throw new Error('The job would not run in a container.');
    const folder = at('volunteer/jobs/1');
    const spec = { job: 'job', attempt: 1, folder, cores: 1, memoryMb: 100 };
    const run = { spec, purpose: 'tool' as const, cwd: folder, writes: [], entry: join(folder, 'entry') };
    const { argv } = buildContainerCommand(run, place, { uid: 1000, gid: 1000 });
    expect(argv).toEqual(expect.arrayContaining(['podman', 'run', '--network=none', '--read-only', IMAGE]));
    expect(argv).not.toContain('--privileged');
    const sources = argv.flatMap((word) => /^--mount=.*source=([^,]+)/.exec(word)?.[1] ?? []);
    expect(sources.filter((path) => !path.startsWith(folder))).toEqual([dirname(tool.file)]);
  });

  it("a failed pull rejects the job with the engine's reason", async () => {
    const volunteer = await start('echo "manifest unknown" >&2; exit 1');
    putEngine('sponsor');
    sponsor = await startSponsor(undefined, 'lab', engine);
    expect(await volunteer.probe(await sponsor.kindOf('align'))).toContain('could not be pulled: manifest unknown');
  });

  it("a name that is an option or one of the owner's files never reaches the engine", async () => {
    putEngine('volunteer');
    const place = { path: at('volunteer-system/bin'), environment: {} };
    const pull = (image: string) => pullVolunteerImage(engine, place, image, new AbortController().signal);
    for (const image of ['--help', at('a.sif'), 'a/../b', 'dir:/a', 'dir:backup', 'oci-archive:backup.tar', 'a\nb'])
      await expect(pull(image), image).rejects.toThrow('is not the name of an image in a registry');
    await expect(pull('localhost/own')).rejects.toThrow('podman has no image');
    expect(listPulls()).toBe('');
  });
});
