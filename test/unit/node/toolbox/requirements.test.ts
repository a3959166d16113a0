import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { filterContainerEngineEnv } from '../../../../node/toolbox/requirements/requirement-engine.js';
import { addMissingSoftwareNotice } from '../../../../node/toolbox/requirements/requirement-notice.js';
import {
  buildPackageSetupScript,
  type ToolContainerConfig,
  ToolDependencyResolver,
  type ToolDependencyResolverOptions,
} from '../../../../node/toolbox/requirements/requirements.js';
import { createVersionPolicy } from '../../../support/program-versions.js';

let bin: string;
let now: number;

beforeEach(() => {
  bin = mkdtempSync(join(tmpdir(), 'galaxy-bin-'));
  now = 0;
});

afterEach(() => rmSync(bin, { recursive: true, force: true }));

function install(...names: string[]): void {
  for (const name of names) {
    writeFileSync(join(bin, name), '#!/bin/sh\n');
    chmodSync(join(bin, name), 0o755);
  }
}

function resolver(options: Partial<ToolDependencyResolverOptions> = {}): ToolDependencyResolver {
  return new ToolDependencyResolver(
    { versions: createVersionPolicy({ acceptsAll: true }), clock: { monotonic: () => now } },
    { path: bin, environment: null, container: null, ...options },
  );
}

const PODMAN: ToolContainerConfig = {
  engine: 'podman',
  images: {},
  readable: ['/srv/ref'],
  network: true,
  limits: true,
};
const needs = (...names: string[]) => ({
  id: 'a_tool',
  requirements: names.map((name) => ({ name, version: '1.2', type: 'package' })),
});
const image = (name: string, type = 'docker') => ({ name, version: undefined, type });
const samtools = { id: 'a_tool', requirements: [...needs('samtools').requirements, image('quay.io/samtools:1')] };
const onlyImage = { id: 'a_tool', requirements: [image('quay.io/samtools:1')] };
const confined = { ...onlyImage, confine: 'sandbox' as const };

describe("the source of a tool's programs", () => {
  it('is PATH first, whatever else is configured', () => {
    install('samtools', 'podman');
    const resolution = resolver({ environment: 'module load {name}', container: PODMAN }).resolve(samtools);
    expect(resolution).toMatchObject({ place: 'here', setUp: '', container: undefined, missing: [] });
    expect(resolution.packages).toEqual([{ name: 'samtools', version: '1.2', by: 'path', programs: ['samtools'] }]);
  });

  it('is PATH for packages whose programs have other names', () => {
    install('gmx', 'obabel', 'antechamber');
    expect(resolver().lacks(needs('gromacs', 'openbabel', 'ambertools'))).toBeUndefined();
  });

  it("is the administrator's script next, for those packages that are not on PATH", () => {
    install('samtools', 'podman');
    const resolution = resolver({ environment: 'module load {name}/{version}', container: PODMAN }).resolve(
      needs('samtools', 'bwa'),
    );
    expect(resolution.packages.map(({ name, by }) => [name, by])).toEqual([
      ['samtools', 'path'],
      ['bwa', 'environment'],
    ]);
    expect(resolution).toMatchObject({ place: 'here', setUp: 'module load bwa/1.2\n[ "$?" -eq 0 ] || return 1\n' });
  });

  it("is the wrapper's image last, or the one that is configured for the package", () => {
    install('podman');
    expect(resolver({ container: PODMAN }).resolve(samtools)).toMatchObject({
      place: 'container',
      missing: [],
      container: { engine: 'podman', image: 'quay.io/samtools:1', pull: true, network: true, readable: ['/srv/ref'] },
    });
    const images = { bwa: 'localhost/bwa:1' };
    const { container } = resolver({ container: { ...PODMAN, images } }).resolve(needs('bwa'));
    expect(container?.image).toBe('localhost/bwa:1');
  });

  it('is the image for an image-only wrapper if containers are configured, otherwise PATH', () => {
    install('podman');
    expect(resolver({ container: PODMAN }).resolve(onlyImage)).toMatchObject({ place: 'container' });
    expect(resolver().resolve(onlyImage)).toMatchObject({ place: 'here', missing: [] });
  });

  it('is an image of the type that the engine supports', () => {
    install('apptainer');
    const apptainer = resolver({ container: { ...PODMAN, engine: 'apptainer' } });
    expect(apptainer.resolve(onlyImage).container?.image).toBe('docker://quay.io/samtools:1');
    const own = { id: 'a_tool', requirements: [image('quay.io/a:1'), image('/srv/a.sif', 'singularity')] };
    expect(apptainer.resolve(own).container?.image).toBe('/srv/a.sif');
  });
});

describe('a tool that cannot run', () => {
  it('is rejected with the missing package, its version and its programs', () => {
    expect(() => resolver().refuse(needs('samtools', 'bowtie2'))).toThrow(
      expect.objectContaining({
        code: 'toolbox/programs',
        message: expect.stringContaining(
          'The tool a_tool cannot run on this node: samtools 1.2, bowtie2 1.2 (bowtie2, bowtie2-build) is not installed.',
        ),
      }),
    );
  });

  it('is rejected if the configured container engine is missing', () => {
    expect(() => resolver({ container: PODMAN }).refuse(onlyImage)).toThrow(/podman \(for its container\) is not inst/);
    expect(resolver({ container: PODMAN }).lacks(samtools)).toBe(
      'samtools 1.2, podman (for its container) is not installed',
    );
  });

  it('becomes available seconds after its programs are installed, and unavailable after their removal', () => {
    const one = resolver();
    expect(one.lacks(needs('samtools'))).toBe('samtools 1.2 is not installed');
    install('samtools');
    now += 5001;
    expect(one.lacks(needs('samtools'))).toBeUndefined();
    rmSync(join(bin, 'samtools'));
    now += 5001;
    expect(() => one.refuse(needs('samtools'))).toThrow(/samtools 1\.2/);
  });

  it('is rechecked only when a PATH folder changes, or after a few minutes', () => {
    const one = resolver();
    writeFileSync(join(bin, 'samtools'), '#!/bin/sh\n', { mode: 0o644 });
    const lacks = () => one.lacks(needs('samtools'));
    expect(lacks()).toBe('samtools 1.2 is not installed');
    // The first check can miss a file created at the same instant, so the resolver always checks a second time.
    now += 5001;
    expect(lacks()).toBe('samtools 1.2 is not installed');
    // `chmod` does not change the folder's modification time.
    chmodSync(join(bin, 'samtools'), 0o755);
    now += 5001;
    expect(lacks()).toBe('samtools 1.2 is not installed');
    now += 3 * 60_000;
    expect(lacks()).toBeUndefined();
    rmSync(join(bin, 'samtools'));
    now += 5001;
    expect(lacks()).toBe('samtools 1.2 is not installed');
  });

  it('is checked by package name, unless the package has differently named programs', () => {
    install('bwa', 'Rscript', 'java');
    const one = resolver();
    const found = one.resolve(needs('bwa', 'openjdk', 'r-ggplot2', 'zlib', 'Trinity', 'samtools')).packages;
    expect(found.map(({ name, by, programs }) => [name, by, programs])).toEqual([
      ['bwa', 'path', ['bwa']],
      ['openjdk', 'path', ['java']],
      ['r-ggplot2', 'path', ['Rscript']],
      ['zlib', 'path', []],
      ['Trinity', 'nothing', ['Trinity']],
      ['samtools', 'nothing', ['samtools']],
    ]);
  });

  it('is marked in tool lists, and in its form and help', () => {
    const lack = 'a<b is not installed';
    expect(addMissingSoftwareNotice({ description: 'sorts' }, undefined)).toEqual({ description: 'sorts' });
    const apart = { panel_section_id: 'not_installed', panel_section_name: 'Not installed on this node' };
    expect(addMissingSoftwareNotice({ description: 'sorts', panel_section_id: 'text' }, lack)).toEqual({
      ...apart,
      description: 'sorts (cannot run on this node: a<b is not installed)',
    });
    expect(addMissingSoftwareNotice({ description: '', message: '', help: '<p>x</p>' }, lack)).toEqual({
      ...apart,
      description: '(cannot run on this node: a<b is not installed)',
      message: 'This tool cannot run on this node: a<b is not installed.',
      help: '<p><strong>This tool cannot run on this node: a&lt;b is not installed.</strong></p><p>x</p>',
    });
  });
});

describe('a tool that requires a sandbox', () => {
  it('runs in the sandbox if one is available, and is rejected otherwise', () => {
    const one = resolver();
    expect(() => one.refuse(confined)).toThrow(expect.objectContaining({ code: 'toolbox/unconfined' }));
    expect(one.resolve(confined).place).toBe('nowhere');
    install('bwrap');
    now += 5001;
    expect(one.resolve(confined).place).toBe('sandbox');
    expect(one.lacks(confined)).toBeUndefined();
  });

  it('runs in its image without network or pulling, if containers are configured', () => {
    install('podman', 'bwrap');
    expect(resolver({ container: PODMAN }).resolve(confined)).toMatchObject({
      place: 'container',
      container: { image: 'quay.io/samtools:1', pull: false, network: false },
    });
  });

  it('does not use its own image if the engine would have to pull it', () => {
    install('apptainer', 'bwrap');
    expect(resolver({ container: { ...PODMAN, engine: 'apptainer' } }).resolve(confined).place).toBe('sandbox');
  });
});

describe('the package setup script', () => {
  it('quotes values from wrappers, and omits a missing version', () => {
    const check = '[ "$?" -eq 0 ] || return 1\n';
    expect(buildPackageSetupScript('module load {name}/{version}', [{ name: 'a;id', version: undefined }])).toBe(
      `module load 'a;id'\n${check}`,
    );
    expect(buildPackageSetupScript('use {name}', [{ name: "it's", version: '1' }])).toBe(`use 'it'\\''s'\n${check}`);
  });
});

describe("the container engine's environment", () => {
  it('has the variables that engines need, but no secrets or container overrides', () => {
    const given = { HOME: '/h', XDG_RUNTIME_DIR: '/run/1', APPTAINER_BIND: '/', GALAXY_NODE_MASTER_API_KEY: 'x' };
    expect(filterContainerEngineEnv(given)).toEqual({ HOME: '/h', XDG_RUNTIME_DIR: '/run/1' });
  });
});
