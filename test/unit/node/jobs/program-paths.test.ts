/** What the sandbox infers from set-up code and from the system's settings never includes a Galaxy server. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { ProgramPathFinder } from '../../../../node/jobs/isolation/program-paths.js';
import { getJobSearchPath } from '../../../../node/toolbox/requirements/job-path.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';

const root = mkdtempSync(join(tmpdir(), 'program-paths-'));
const finder = new ProgramPathFinder([]);
afterAll(() => rmSync(root, { recursive: true }));

function write(path: string, text = ''): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}

it("a variable shows a server's tools, but not its settings, its datasets or the folder around it", async () => {
  write('site/galaxy/config/galaxy.yml');
  const inside = ['', '/config', '/database', '/database/files', '/database/shed_tools'].map(
    (part) => `site/galaxy${part}`,
  );
  const code = ['/data', ...['site', ...inside].map((path) => join(root, path))].map((path) => `A=${path}`).join('\n');
  expect(await finder.listNamed(code, () => true)).toEqual([join(root, 'site/galaxy/database/shed_tools')]);
});

it('a variable shows no folder with a server deep inside, and no single secret or dataset', async () => {
  write('deep/apps/bio/galaxy/config/galaxy.yml');
  write('software/aligner/config/defaults.yml');
  const parts = ['config/galaxy.yml', 'database/universe.sqlite', 'database/files/000', 'config/local_env.sh'];
  const paths = ['deep', 'software', ...parts.map((part) => `deep/apps/bio/galaxy/${part}`)];
  const code = paths.map((path) => `A=${join(root, path)}`).join('\n');
  expect(await finder.listNamed(code, () => true)).toEqual(
    ['software', 'deep/apps/bio/galaxy/config/local_env.sh'].map((path) => join(root, path)),
  );
});

it("lists the linker's folders outside the system's", async () => {
  write('ld.so.conf', 'include /etc/ld.so.conf.d/*.conf\n/usr/local/lib\n');
  write('ld.so.conf.d/site.conf', '# /opt/old/lib\n/opt/compiler/lib # new\n');
  expect(await finder.listLibraryFolders(join(root, 'ld.so.conf'))).toEqual(['/opt/compiler/lib']);
});

it("leaves the node's build tools, which npm adds, out of the PATH of jobs", () => {
  const path = getJobSearchPath(`${packageRoot()}/node_modules/.bin:/site/node_modules/.bin:/usr/bin`);
  expect(path).toMatch(/\/site\/node_modules\/\.bin:\/usr\/bin$/);
  expect(path).not.toContain(packageRoot());
});
