/** Tests BioContainers images and conda environments: naming, selection for a tool, and caching of their listings. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formatToolList, listTools } from '../../../../node/commands/tool-admin/tool-list.js';
import { buildToolShowReport, formatToolShowReport } from '../../../../node/commands/tool-admin/tool-show.js';
import { openToolbox } from '../../../../node/commands/tool-admin/toolbox-offline.js';
import { getCondaEnvironmentName } from '../../../../node/toolbox/requirements/conda.js';
import {
  ContainerImageTagIndex,
  formatImageQuery,
  getImageQueryForPackages,
} from '../../../../node/toolbox/requirements/image-names.js';
import {
  listCondaPrefixes,
  type ToolContainerConfig,
  ToolDependencyResolver,
  type ToolDependencyResolverOptions,
} from '../../../../node/toolbox/requirements/requirements.js';
import { ImageAndCondaEnvInventory } from '../../../../node/toolbox/requirements/software-inventory.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { createVersionPolicy } from '../../../support/program-versions.js';

let bin: string;

beforeAll(() => {
  bin = mkdtempSync(join(tmpdir(), 'galaxy-bin-'));
  for (const name of ['apptainer', 'podman', 'bwrap', 'python3', 'seqtk'])
    writeFileSync(join(bin, name), '', { mode: 0o755 });
});

afterAll(() => rmSync(bin, { recursive: true, force: true }));

const packages = (...specs: string[]) =>
  specs.map((spec) => ({ name: spec.split('=')[0] ?? '', version: spec.split('=')[1], type: 'package' }));
const needs = (...specs: string[]) => ({ id: 'it', requirements: packages(...specs) });
const naming = (image: string, ...specs: string[]) => ({
  id: 'it',
  requirements: [...packages(...specs), { name: image, version: undefined, type: 'docker' }],
});
const confine = 'sandbox' as const;
const APPTAINER: ToolContainerConfig = {
  engine: 'apptainer',
  folder: '/all',
  images: {},
  readable: [],
  network: true,
  limits: true,
};
const PODMAN: ToolContainerConfig = { ...APPTAINER, engine: 'podman' };
const BOTH = 'mulled-v2-fe8faa35dbf6dc65a0f7f5d4ea12e31a79f73e40';
const VERSIONS = '4d0535c94ef45be8459f429561f0894c3fe0ebcf';

function names(all: readonly string[] = []): ContainerImageTagIndex {
  const images = new ContainerImageTagIndex();
  for (const name of all) images.add(name);
  return images;
}

function resolver(
  options: Partial<ToolDependencyResolverOptions>,
  has: { folder?: string[]; engine?: string[]; conda?: string[] },
) {
  const stock = {
    inFolder: names(has.folder),
    inEngine: names(has.engine),
    environments: new Set(has.conda),
    problems: [],
  };
  return new ToolDependencyResolver(
    { versions: createVersionPolicy({ acceptsAll: true }), clock: { monotonic: () => 0 }, stock },
    { path: bin, environment: null, container: null, ...options },
  );
}

describe('the name of an image', () => {
  it.each([
    [['SAMtools=1.3.1'], 'samtools:1.3.1'],
    [['samtools=1.3.1', 'bwa=0.7.13'], `${BOTH}:${VERSIONS}`],
    [['samtools=1.3.1', 'bwa'], `${BOTH}:b0c847e4fb89c343b04036e33b2daa19c4152cf5`],
    [['samtools', 'bwa'], BOTH],
  ])('for %j matches the BioContainers name', (specs, name) => {
    expect(formatImageQuery(getImageQueryForPackages(packages(...specs)))).toBe(name);
  });

  it('selects the highest build of the exact version, in any list order', () => {
    const all = [
      'a:1.3',
      'a:1.3--h9_2',
      'a:1.3--r3.4_10',
      'a:1.3--h9_11.part',
      'a:1.3.1--99',
      'a:1.10--0',
      'a:latest',
      'README',
    ];
    for (const images of [names(all), names(all.toReversed())]) {
      const best = (spec: string) => images.best(getImageQueryForPackages(packages(spec)));
      expect(['a=1.3', 'a', 'a=1', 'b'].map(best)).toEqual(['a:1.3--r3.4_10', 'a:1.10--0', undefined, undefined]);
    }
  });
});

describe('the image of a tool', () => {
  const folder = ['bwa:0.7.13--1', 'biopython:1.8--0', `${BOTH}:${VERSIONS}-0`, `${BOTH}:${VERSIONS}-1`];

  it('is the one in the folder that has all its packages, ignoring duplicates', () => {
    const one = resolver({ container: APPTAINER }, { folder });
    expect(one.resolve(needs('samtools=1.3.1', 'bwa=0.7.13', 'bwa=0.7.13'))).toMatchObject({
      imageFrom: 'folder',
      container: { image: `/all/${BOTH}:${VERSIONS}-1`, pull: false },
    });
    expect(one.resolve(needs('bwa=9'))).toMatchObject({
      missing: [{ name: 'bwa' }],
      reasons: ['/all has no image bwa:9.'],
    });
  });

  it("is the wrapper's image if it has one, otherwise the configured one", () => {
    const one = resolver({ container: { ...APPTAINER, images: { bwa: '/bwa.sif' } } }, { folder });
    const image = (name: string) => one.resolve(naming(name, 'bwa=0.7.13')).container?.image;
    expect(image('example.org/own:1')).toBe('docker://example.org/own:1');
    expect(image('quay.io/biocontainers/biopython:1.8--0')).toBe('/all/biopython:1.8--0');
    expect(one.resolve(needs('bwa=0.7.13')).container?.image).toBe('/bwa.sif');
  });

  it('takes precedence over PATH if the folder has the exact version', () => {
    const one = resolver({ container: APPTAINER }, { folder: [...folder, 'seqtk:1--0'] });
    const place = (spec: string) => one.refuse(needs(spec)).place;
    expect(['biopython=1.8', 'biopython=9', 'seqtk=1'].map(place)).toEqual(['container', 'here', 'container']);
  });

  it("is podman's local image, and is pulled only if allowed and its build tag is known", () => {
    const bwa = (container: ToolContainerConfig, has: Parameters<typeof resolver>[1]) =>
      resolver({ container }, has).resolve(needs('bwa=0.7.13'));
    const all = { ...PODMAN, pull: 'all' as const };
    expect(bwa(all, { folder, engine: ['bwa:0.7.13--0'] }).container).toMatchObject({
      image: 'quay.io/biocontainers/bwa:0.7.13--0',
      pull: false,
    });
    expect(bwa(all, { folder }).container).toMatchObject({ image: 'quay.io/biocontainers/bwa:0.7.13--1', pull: true });
    expect(bwa(PODMAN, { folder })).toMatchObject({
      container: undefined,
      reasons: [expect.stringContaining('pull: all')],
    });
    expect(bwa(all, {})).toMatchObject({
      container: undefined,
      reasons: [expect.stringContaining('build tag is unknown')],
    });
  });

  it('is not pulled with pull: never, and the tool does not fall back to the host', () => {
    const own = naming('example.org/own:1');
    expect(resolver({ container: { ...PODMAN, pull: 'never' } }, {}).resolve(own).container?.pull).toBe(false);
    const one = resolver({ container: { ...APPTAINER, pull: 'never' } }, { folder });
    expect(() => one.refuse(own)).toThrow('the image docker://example.org/own:1 is not installed');
    expect(one.resolve(naming('example.org/own:1', 'bwa=0.7.13')).imageFrom).toBe('folder');
  });

  it('that is sandboxed must be a listed image, never a pulled one or an arbitrary path', () => {
    const one = resolver({ container: APPTAINER }, { folder });
    const of = (name: string) => one.resolve({ ...naming(`quay.io/biocontainers/${name}`), confine });
    expect(of('bwa:0.7.13--1').container).toMatchObject({ image: '/all/bwa:0.7.13--1', network: false });
    expect([of('../other:1').place, of('bwa:9').place]).toEqual(['sandbox', 'sandbox']);
    const podman = resolver({ container: { ...PODMAN, pull: 'all' } }, { folder });
    expect(() => podman.refuse({ ...needs('bwa=0.7.13'), confine })).toThrow('is not installed');
  });
});

describe('the conda environment of a tool', () => {
  const MERGED = 'mulled-v1-ca195b12c14e35565e393a2d07f2deac7610d8126cc3460d217504efd11d4347';
  const used = (conda: string[], ...specs: string[]) =>
    listCondaPrefixes(resolver({ conda: '/c' }, { conda }).resolve(needs(...specs)).packages).map((one) =>
      one.slice('/c/envs/'.length),
    );

  it('is named as Galaxy names it', () => {
    expect(getCondaEnvironmentName(packages('bedtools=2.30.0', 'samtools=1.9'))).toBe(MERGED);
    expect(used(['__bwa@_uv_', '__bwa@1'], 'BWA=1')).toEqual(['__bwa@1']);
    expect(used(['__BWA@1'], 'BWA=1')).toEqual(['__BWA@1']);
    expect(used(['__bwa@_uv_', '__bwa@2'], 'bwa=1')).toEqual(['__bwa@_uv_']);
  });

  it("is found under conda's name for an old requirement, and under the wrapper's", () => {
    expect(used(['__r-base@3.2.1', '__r@3.2.1'], 'R=3.2.1')).toEqual(['__r-base@3.2.1']);
    expect(used(['__r@3.2.1'], 'R=3.2.1')).toEqual(['__r@3.2.1']);
    expect(used(['__blast@2.2.31'], 'blast+=2.2.31')).toEqual(['__blast@2.2.31']);
  });

  it('provides the binary that a wrapper names beside its package', () => {
    const programs = resolver({ conda: '/conda' }, { conda: ['__blast@2'] });
    const requirements = [{ name: 'blastp', version: undefined, type: 'binary' }, ...packages('blast=2')];
    expect(programs.lacks({ id: 'it', requirements })).toBeUndefined();
  });

  it('is the merged environment, or else one per package unless two are libraries', () => {
    const apart = ['__bedtools@2.30.0', '__samtools@1.9'];
    expect(used([...apart, MERGED], 'bedtools=2.30.0', 'samtools=1.9')).toEqual([MERGED]);
    expect(used(apart, 'bedtools=2.30.0', 'samtools=1.9', 'seqtk=1')).toEqual(apart);
    const python = ['__python@3', '__numpy@1', '__pysam@1'];
    expect(used(python, 'numpy=1', 'python=3')).toEqual(['__python@3', '__numpy@1']);
    expect(used(python, 'numpy=1', 'pysam=1')).toEqual([]);
  });

  it("ranks below an image and above the administrator's script", () => {
    const has = { conda: ['__bwa@1'], folder: ['bwa:1--0'] };
    expect(resolver({ conda: '/c', container: APPTAINER }, has).resolve(needs('bwa=1')).place).toBe('container');
    const given = resolver({ conda: '/c', environment: 'load {name}' }, has).resolve(needs('bwa=1', 'star=2'));
    expect(given.packages.map(({ by }) => by)).toEqual(['conda', 'environment']);
    expect(given.setUp).toMatch(/__bwa@1.*\nload star\n/s);
  });
});

describe('a folder of images', () => {
  function open(listed: string[]) {
    const clock = new ManualClock();
    const seen = { stats: 0, reads: 0, mtimeMs: 1, trouble: undefined as (() => Promise<never>) | undefined };
    const disk = {
      async stat() {
        seen.stats += 1;
        return seen.trouble?.() ?? { mtimeMs: seen.mtimeMs, ino: 1 };
      },
      async readdir() {
        seen.reads += 1;
        return [...listed];
      },
    };
    const options = { path: bin, environment: null, container: APPTAINER };
    const stock = new ImageAndCondaEnvInventory({ clock, log: silentLogger, disk }, options);
    const one = new ToolDependencyResolver(
      { versions: createVersionPolicy({ acceptsAll: true }), clock, stock },
      options,
    );
    return { clock, seen, stock, has: (spec: string) => one.lacks(needs(spec)) === undefined };
  }

  it('with 100,000 names is listed once in batches, and again automatically after a change', async () => {
    const listed = Array.from({ length: 100_000 }, (_, at) => `p${at % 10_000}:${Math.floor(at / 10_000)}--0`);
    const { clock, seen, stock, has } = open(listed);
    const starting = stock.start();
    let ticks = 0;
    for (; stock.inFolder === undefined; ticks += 1) await yieldToEventLoop();
    await starting;
    expect(ticks).toBeGreaterThan(40);
    for (let at = 0; at < 3000; at += 1) expect(has(`p${at}=9`)).toBe(true);
    await stock.look();
    expect(seen).toMatchObject({ stats: 2, reads: 1 });
    listed.splice(0, Infinity, 'new:1--0');
    seen.mtimeMs = 2;
    clock.advance(5000);
    while (!has('new=1')) await yieldToEventLoop();
    expect([seen.reads, has('p0=9')]).toEqual([2, false]);
    await stock.stop();
    expect(clock.timersLeft).toBe(0);
  });

  it('that changed while being listed is listed again', async () => {
    const { clock, seen, stock } = open([]);
    seen.mtimeMs = clock.now();
    for (let polls = 0; polls < 3; polls += 1) {
      await stock.look();
      clock.advance(5000);
    }
    expect(seen.reads).toBe(2);
  });

  it('keeps its listing while unreadable, and is empty while missing', async () => {
    const { seen, stock, has } = open(['a:1--0']);
    const refreshWith = async (code?: string) => {
      seen.trouble = code === undefined ? undefined : () => Promise.reject(Object.assign(new Error(code), { code }));
      await stock.look();
      return [has('a=1'), ...stock.problems];
    };
    expect(await refreshWith()).toEqual([true]);
    expect(await refreshWith('EIO')).toEqual([true, '/all cannot be listed (EIO).']);
    expect(await refreshWith('ENOENT')).toEqual([false, '/all cannot be listed (ENOENT).']);
    expect(await refreshWith()).toEqual([true]);
  });

  it('that hangs blocks neither startup nor shutdown, and is not queried again', async () => {
    const { clock, seen, stock } = open([]);
    seen.trouble = () => new Promise(() => {});
    const starting = stock.start();
    clock.advance(60_000);
    await starting;
    clock.advance(5000);
    await yieldToEventLoop();
    await stock.stop();
    expect([seen.stats, stock.problems]).toEqual([1, ['/all cannot be listed (no response within 60000 ms).']]);
  });
});

it('tool list and tool show report where programs come from and which locations were searched', async () => {
  const [tools, conda] = [join(bin, 'ours'), join(bin, 'conda')];
  mkdirSync(join(conda, 'envs', '__galaxy-test-there@1'), { recursive: true });
  mkdirSync(tools);
  for (const id of ['there', 'absent']) {
    writeFileSync(
      join(tools, `${id}.xml`),
      `<tool id="${id}" name="${id}" version="1"><requirements><requirement version="1">galaxy-test-${id}</requirement></requirements><command>true</command><inputs/></tool>`,
    );
  }
  const container = { ...APPTAINER, folder: join(bin, 'none') };
  const options = {
    'tools.folders': [tools],
    'tools.environment': null,
    'tools.container': container,
    'tools.conda': conda,
  };
  const offline = await openToolbox(options, bin, silentLogger);
  const shown = (id: string) =>
    [buildToolShowReport(offline, id, undefined)].flatMap((one) => (one ? formatToolShowReport(one) : [])).join('\n');
  expect(formatToolList(listTools(offline)).join('\n')).toContain('there [configured; by conda]');
  expect(shown('there')).toContain(`in the conda environment ${conda}/envs/__galaxy-test-there@1`);
  expect(shown('absent')).toContain(`${conda}/envs has no environment __galaxy-test-absent@1.`);
  expect(shown('absent')).toContain(`${container.folder} cannot be listed (ENOENT`);
});
