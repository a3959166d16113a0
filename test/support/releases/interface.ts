/**
 * Describes what a built package offers to other programs, in the format of test/data/releases (see
 * test/data/README.md). Everything is read from `dist/` by separate Node.js processes, because the test runner's module
 * loader is more lenient.
 */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../deadlines.js';
import { scratchFolder, spawnProgram } from '../processes.js';

/** The public names (exports, flags or methods) of each subject, such as `node/node.js` or `galaxy-node start`. */
export type PublicInterfaceListing = Record<string, string[]>;

export const RELEASE_RECORDS_FOLDER = join(packageRoot(), 'test/data/releases');
export const RECORDED_RELEASES = readdirSync(RELEASE_RECORDS_FOLDER).sort();

const SEPARATOR = '\t';

export const PUBLIC_INTERFACE_READERS = {
  modules: (folder: string) => inspect('modules', folder),
  commands: (folder: string) => inspect('commands', folder),
  options: (folder: string) => inspect('options', folder),
  routes: describeRoutes,
};
export type PublicInterfaceKind = keyof typeof PUBLIC_INTERFACE_READERS;

/** The recorded subjects and names that `current` lacks. */
export function findRemovedInterfaceNames(current: PublicInterfaceListing, recorded: PublicInterfaceListing): string[] {
  return Object.entries(recorded).flatMap(([subject, names]) => {
    const offered = current[subject];
    if (offered === undefined) return [subject];
    return names.filter((name) => !offered.includes(name)).map((name) => `${subject}: ${name}`);
  });
}

/** The rows of the table in docs/reference/embedding.md. Each name is exported by one of its row's paths in `dist/`. */
export function readDocumentedExports(): { paths: string[]; names: string[] }[] {
  const manual = readFileSync(join(packageRoot(), 'docs/reference/embedding.md'), 'utf8');
  return Array.from(manual.matchAll(/^\| `dist\/.*/gm), ([row]) => {
    const [, paths = [], names = []] = row
      .split('|')
      .map((cell) => Array.from(cell.matchAll(/`(?:dist\/)?(.+?)`/g), ([, word = '']) => word));
    return { paths, names };
  });
}

export function readReleaseRecord(release: string, aspect: PublicInterfaceKind): PublicInterfaceListing {
  const lines = readFileSync(join(RELEASE_RECORDS_FOLDER, release, `${aspect}.tsv`), 'utf8')
    .trimEnd()
    .split('\n');
  return Object.fromEntries(lines.map((line) => line.split(SEPARATOR)).map(([subject, ...names]) => [subject, names]));
}

export function formatReleaseRecord(listing: PublicInterfaceListing): string {
  const lines = Object.entries(listing).map(([subject, names]) =>
    [subject, ...new Set(names.toSorted())].join(SEPARATOR),
  );
  return `${lines.sort().join('\n')}\n`;
}

async function inspect(aspect: string, packageFolder: string): Promise<PublicInterfaceListing> {
  const args = [join(packageRoot(), 'dist/test/support/releases/inspect-main.js'), aspect, packageFolder];
  const { stdout } = await promisify(execFile)(process.execPath, args, {
    timeout: PROCESS_HANG_MS,
    maxBuffer: 2 ** 26,
  });
  return JSON.parse(stdout) as PublicInterfaceListing;
}

/** Starts both programs, and collects the routes that they register. */
export async function describeRoutes(packageFolder: string): Promise<PublicInterfaceListing> {
  const nodeFlags = ['--import', join(packageRoot(), 'dist/test/support/releases/print-routes.js')];
  const onLoopback = (option: string) => ['--set', `${option}=["/ip4/127.0.0.1/tcp/0"]`];
  const routes: PublicInterfaceListing = {};
  for (const [name, more] of [
    ['galaxy-node', []],
    ['galaxy-coordinator', ['--network', 'test', ...onLoopback('lobby.listen')]],
  ] as const) {
    const scratch = scratchFolder();
    const args = ['start', '--init', '--json', '--data', scratch.path, '--listen', '127.0.0.1:0'];
    const program = spawnProgram(name, [...args, ...onLoopback('network.listen'), ...more], {
      packageFolder,
      nodeFlags,
    });
    try {
      await program.ready;
    } finally {
      await program.stop();
      scratch.remove();
    }
    for (const line of program.output.filter((one) => one.startsWith('route '))) {
      const [, path = '', ...methods] = line.split(' ');
      // Normalise path parameter names, which clients never see, and the hash in the name of the page's script.
      const subject = `${name} ${path.replaceAll(/:\w+/g, ':id').replace(/page\.\w+\.js$/, 'page.HASH.js')}`;
      routes[subject] = [...(routes[subject] ?? []), ...methods];
    }
  }
  return routes;
}
