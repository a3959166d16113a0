/** The installer of programs with real micromamba, and with stand-ins for a container engine and its registry. */
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { assessPrerequisites } from '../../../../node/commands/tool-admin/prerequisites.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { listBundleSources } from '../../../../node/network/bundles/sources.js';
import { ImagePuller } from '../../../../node/toolbox/requirements/image-puller.js';
import {
  findMicromambaBuild,
  listMicromambaSources,
  type MicromambaBuild,
} from '../../../../node/toolbox/requirements/micromamba.js';
import { createProgramInstaller, ProgramInstaller } from '../../../../node/toolbox/requirements/program-installer.js';
import { createRequirementResolver } from '../../../../node/toolbox/requirements/programs.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import { systemClock as clock } from '../../../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { addCondaPackage } from '../../../support/conda-channel.js';
import { scratchFolder } from '../../../support/processes.js';
import { itWithPrograms } from '../../../support/programs.js';
import { buildEchoToolWrapper } from '../../../support/tool-shed.js';

const scratch = scratchFolder('program-installer-');
const at = (name: string) => join(scratch.path, name);
const progress = { signal: new AbortController().signal, say: () => {} };
const WRAPPER = buildEchoToolWrapper(
  'lab',
  '1',
  '<requirements><requirement type="package" version="1.0">labtool</requirement></requirements>',
);

afterAll(() => scratch.remove());

function write(name: string, content: string | Buffer): void {
  mkdirSync(dirname(at(name)), { recursive: true });
  writeFileSync(at(name), content, { mode: 0o755 });
}

async function openNode(name: string, more = {}, path = process.env.PATH ?? '') {
  const options = {
    'tools.environment': null,
    'tools.container': null,
    'storage.minFreeBytes': 0,
    'tools.condaChannels': [at('channel')],
    ...more,
  };
  const site = { options, dataFolder: at(name), peerId: name, path, environment: { HOME: at(name) } };
  const { programs: resolver, stock } = createRequirementResolver({ clock, log }, options, site);
  const datatypes = createDatatypes();
  const toolsFolder = at(`${name}/tools`);
  const toolbox = await createToolbox(
    { datatypes, log, programs: resolver },
    { folders: [], installed: toolsFolder, bundled: false },
  );
  const deps = { clock, random, toolbox, resolver, refresh: () => stock.look() };
  const { installer } = createProgramInstaller(deps, site);
  const local = { datatypes, toolbox, toolsFolder, toolFolders: () => [], tables: { names: () => [] } };
  return { deps, local, install: (options = {}) => installer.install(toolbox.tools(), progress, options) };
}

itWithPrograms('micromamba')(
  "gives a bundle's subscriber the publisher's packages, or says that they differ",
  async () => {
    const addVersion = (channel: string, version: string) =>
      addCondaPackage(at(channel), 'labtool', version, { 'bin/labtool': version });
    const readVersion = (node: string) => readFileSync(at(`${node}/conda/envs/__labtool@1.0/bin/labtool`), 'utf8');
    addVersion('channel', '1.0.1');
    write('publisher/tools/lab/lab.xml', WRAPPER);
    const publisher = await openNode('publisher');
    await publisher.install();
    const [source] = await listBundleSources(publisher.local as never);
    for (const [path, file] of (await source?.draft())?.files ?? []) {
      for (const node of ['subscriber', 'other']) write(`${node}/tools/bundle/${path}`, readFileSync(file));
    }
    for (const channel of ['channel', 'newer']) addVersion(channel, '1.0.2');

    expect(await (await openNode('subscriber')).install()).toEqual([
      { name: '__labtool@1.0', packages: ['labtool=1.0'], state: 'created' },
    ]);
    expect(readVersion('subscriber')).toBe('1.0.1');
    const other = await openNode('other', { 'tools.condaChannels': [at('newer')] });
    expect(await other.install()).toMatchObject([
      { state: 'created', warning: expect.stringContaining('labtool=1.0.1=0') },
    ]);
    expect(readVersion('other')).toBe('1.0.2');
    await (await openNode('other')).install({ rebuilds: true });
    expect(readVersion('other')).toBe('1.0.1');
  },
);

it('begins no environment on a full disk', async () => {
  write('full/tools/lab.xml', WRAPPER);
  write('full/conda/bin/micromamba', '#!/bin/sh\n');
  const node = await openNode('full', { 'storage.minFreeBytes': 2 ** 60 });
  expect(await node.install()).toMatchObject([
    { state: 'failed', error: expect.stringContaining('storage.minFreeBytes') },
  ]);
});

it.each(['podman', 'apptainer'] as const)('pulls the highest build that the registry lists, for %s', async (engine) => {
  const pages = [['1.1--h0_9', '1.0--h0_2'], ['1.0--h1_10']];
  const registry = createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://registry');
    const page = Number(searchParams.get('page'));
    if (pathname !== '/api/v1/repository/biocontainers/labtool/tag/') return response.writeHead(404).end();
    return response.end(
      JSON.stringify({ tags: pages[page - 1]?.map((name) => ({ name })), page, has_additional: page < 2 }),
    );
  });
  await once(registry.listen(0, '127.0.0.1'), 'listening');
  const store = at(`${engine}/store`);
  write(`${engine}/store`, '');
  write(
    `${engine}/bin/podman`,
    `#!/bin/sh\nif [ "$1" = pull ]; then echo "$2" > '${store}'; else /bin/cat '${store}'; fi\n`,
  );
  write(`${engine}/bin/apptainer`, '#!/bin/sh\necho "$4" > "$3"\n');
  write(`${engine}/tools/lab.xml`, WRAPPER);
  mkdirSync(at(`${engine}/images`));
  const container = {
    engine,
    images: {},
    readable: [],
    ...(engine === 'apptainer' && { folder: at('apptainer/images') }),
  };
  const { deps } = await openNode(engine, { 'tools.container': container }, at(`${engine}/bin`));
  const origin = `http://127.0.0.1:${(registry.address() as AddressInfo).port}`;
  const images = new ImagePuller(
    { clock },
    { ...container, registry: origin, environment: { PATH: at(`${engine}/bin`) } },
  );
  const conda = {
    provide: async (tools: readonly unknown[]) =>
      tools.map(() => ({ name: '', packages: [], state: 'failed' as const })),
  };
  const [tool] = deps.toolbox.tools() as [Tool];
  const results = await new ProgramInstaller({ ...deps, images, conda }, { toolsFolder: at(`${engine}/tools`) })
    .install([tool], progress)
    .finally(() => registry.close());
  expect(results).toMatchObject([{ name: 'quay.io/biocontainers/labtool:1.0--h1_10', state: 'created' }]);
  expect(deps.resolver.resolve(tool).container?.image).toMatch(/\/labtool:1\.0--h1_10$/);
  expect(readdirSync(at(`${engine}/images`)).filter((name) => name.endsWith('.part'))).toEqual([]);
});

describe('prerequisites', () => {
  const ready = {
    hasMercurial: true,
    hasBubblewrap: true,
    hasConda: true,
    hasOtherSource: false,
    folder: '/srv',
    isWritable: true,
    spareBytes: 1e12,
  };
  const set = { needsMercurial: true, environments: 30, needsPackages: true };
  const count = (needs: object, machine: object) => {
    const { problems, warnings } = assessPrerequisites({ ...set, ...needs }, { ...ready, ...machine });
    return [problems.length, warnings.length];
  };

  it('are all reported at once, and stop only an installation that would fail', () => {
    expect(count({}, {})).toEqual([0, 0]);
    expect(count({}, { hasMercurial: false, hasConda: false, spareBytes: 1e9, hasBubblewrap: false })).toEqual([3, 1]);
    expect(count({}, { spareBytes: 5e9 })).toEqual([0, 1]);
    expect(count({}, { hasConda: false, hasOtherSource: true })).toEqual([0, 1]);
    expect(count({ needsPackages: false }, { hasConda: false })).toEqual([0, 1]);
    expect(count({ environments: 0 }, { hasConda: false, spareBytes: 0 })).toEqual([0, 0]);
  });

  it("take micromamba only from the site's own conda-forge, if it has one", () => {
    const build = findMicromambaBuild('linux-arm64') as MicromambaBuild;
    const own = ['https://mirror.example.org/conda-forge/linux-aarch64/micromamba-2.9.0-0.tar.bz2'];
    expect(listMicromambaSources(build, ['/srv/local', 'https://mirror.example.org/conda-forge/'], undefined)).toEqual(
      own,
    );
    expect(listMicromambaSources(build, ['conda-forge'], 'https://mirror.example.org/')).toEqual(own);
    expect(listMicromambaSources(build, ['conda-forge'], undefined)).toEqual([
      expect.stringMatching(/2\.9\.0-0\/micromamba-linux-aarch64\.tar\.bz2$/),
    ]);
  });
});
