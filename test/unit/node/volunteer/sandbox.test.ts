import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import type { ConfinedJobNeeds } from '../../../../node/jobs/dispatch/run-sandbox.js';
import type { DataTables } from '../../../../node/toolbox/data-tables/data-tables.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import { VolunteerSandbox } from '../../../../node/volunteer/sandbox.js';
import { listSharedProgramFolders } from '../../../../node/volunteer/visible-paths.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';
import { isInside } from '../../../../protocol/runtime/paths.js';
import { scratchFolder } from '../../../support/processes.js';

const scratch = scratchFolder();
afterAll(scratch.remove);
const at = (path: string) => join(realpathSync(scratch.path), path);
const OWN = 'home/.local/share/volunteer';
const FILES = [
  ...['home/diary', 'home/bin/aligner', 'home/bin/backup', 'home/.local/bin/caller', 'home/.local/share/keyring'],
  ...['home/env/bin/sorter', 'home/env/lib/libz.so', 'home/env/conda-meta/history', 'home/env/.condarc'],
  // A home folder is no environment, even if one was created in it.
  ...['home/pyvenv.cfg', 'home/share/photo', 'home/.local/conda-meta/history'],
  ...['opt/bin/mapper', 'opt/lib/libmap.so', 'opt/licence'],
  ...['node.key', 'tools/a/a.xml', 'tools/b/b.xml', 'tool-data/hg.fa', 'tool-data/hg.fa.fai', 'tool-data/mm.fa'].map(
    (path) => `${OWN}/${path}`,
  ),
];
for (const path of FILES) {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), '');
}
symlinkSync(at('home/diary'), at(`${OWN}/tool-data/link.fa`));

const searchPath = [...['home', 'home/bin', 'home/.local/bin', 'home/env/bin', 'opt/bin', ''].map(at), '.'].join(':');
const sandbox = new VolunteerSandbox({ folder: at(OWN), toolFolders: [], readable: [], searchPath, home: at('home') });

function enclose({ programs = [] as string[], paths = [] as string[], bundled = false, ...more }) {
  const needs: ConfinedJobNeeds = {
    tool: { file: at(`${OWN}/tools/a/a.xml`), source: '', bundled } as Tool,
    command: { script: paths.join(' '), configFiles: [], environment: {}, failureRules: [] },
    inputs: [],
    tables: [paths.map((path) => [path])],
    packages: [{ name: 'package', version: undefined, by: 'path', programs }],
    place: undefined,
    ...more,
  };
  return sandbox.enclose(needs);
}

/** Lists the visible files, besides those that every job of the tool sees. */
async function listVisible(needs: Parameters<typeof enclose>[0]): Promise<string[]> {
  const { reads } = await enclose(needs);
  const visible = FILES.filter((file) => reads.some((path) => isInside(at(file), path)));
  const always = ['opt/bin/mapper', 'opt/lib/libmap.so', `${OWN}/tools/a/a.xml`];
  expect(visible).toEqual(expect.arrayContaining(always));
  return visible.filter((file) => !always.includes(file));
}

describe('a job on a volunteer', () => {
  it("sees its tool's folder and the programs outside home folders, and nothing else", async () => {
    expect(await listVisible({})).toEqual([]);
  });

  it('sees only the required programs of the home folder', async () => {
    const programs = ['aligner', 'caller', '../diary', at('home/diary')];
    expect(await listVisible({ programs })).toEqual(['home/bin/aligner', 'home/.local/bin/caller']);
  });

  it('sees no `share` at the top of the file system because of a `bin` beside it', () => {
    const searchFolders = ['/bin', '/bin/', '/projects/bin', '/opt/aligner/bin'];
    const folders = listSharedProgramFolders({ searchFolders, homes: ['/home'] });
    expect(folders.filter((folder) => folder.endsWith('/share'))).toEqual(['/opt/aligner/share']);
  });

  it("sees the libraries of a required program's conda environment", async () => {
    expect(await listVisible({ programs: ['sorter'] })).toEqual(['home/env/bin/sorter', 'home/env/lib/libz.so']);
  });

  it("sees its reference data, but not the owner's files that a data table names", async () => {
    const paths = [`${OWN}/tool-data/hg.fa`, 'home/diary', `${OWN}/node.key`, `${OWN}/tool-data/link.fa`].map(at);
    expect(await listVisible({ paths })).toEqual([`${OWN}/tool-data/hg.fa`, `${OWN}/tool-data/hg.fa.fai`]);
  });

  it('of a bundled tool sees parts of the package, but not its folder', async () => {
    const { reads } = await enclose({ bundled: true });
    const sees = (path: string) => reads.some((one) => isInside(join(packageRoot(), path), one));
    expect([sees('node/toolbox/tools/shared'), sees('README.md')]).toEqual([true, false]);
  });

  it('gets no network, arguments or further folders in a container', async () => {
    const place = { kind: 'container', reads: [at('home')], network: true, confined: false, arguments: ['--nv'] };
    expect(await enclose({ place })).toMatchObject({
      reads: [at(`${OWN}/tools/a`)],
      network: false,
      confined: true,
      arguments: undefined,
    });
  });

  it("has templates that cannot read the owner's files as data tables", () => {
    const files: Record<string, string> = { own: `${OWN}/tool-data/mm.fa`, other: 'home/diary' };
    const tables = sandbox.confineTables({
      definition: (name: string) => ({ files: [at(files[name] ?? '')] }),
      table: (name: string) => ({ name }),
      file: () => [],
    } as unknown as DataTables);
    expect([tables.table('own'), tables.table('other')]).toEqual([{ name: 'own' }, undefined]);
    expect([tables.file('mm.fa', '\t'), tables.file('link.fa', '\t')]).toEqual([[], undefined]);
  });
});
