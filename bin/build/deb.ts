/**
 * `npm run package:deb`: a Debian package of what `npm ci` has built and installed, for the architecture of this machine. It has all
 * that it needs: the dependencies, the web client, and the Node.js that runs this script, because Debian 12's own is too old.
 */

import { createHash } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import { Command } from 'commander';
import { z } from 'zod';
import { clientFolder, fetchClient } from '../../node/remote/assets/client-asset.js';
import {
  fetchVisualizations,
  folderOfVisualization,
  VISUALIZATION_ASSETS,
  visualizationsFolder,
} from '../../node/remote/assets/visualization-assets.js';
import { writeDurably } from '../../protocol/runtime/data-folder.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { SHELLS } from '../cli/help/completion.js';
import { oneLineErrors, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';
import { fetchGeoDatabase, geoFolder } from '../coordinator-commands/geo-asset.js';
import { writeFile } from '../install/service.js';
import {
  environmentText,
  JOB_GROUPS,
  placesOf,
  programOf,
  unitText,
  userText,
  usualService,
} from '../install/service-files.js';
import { run } from '../install/system.js';
import { HOME, JOB_GROUPS_FILE, KINDS, MAINTAINER_SCRIPTS } from './deb-scripts.js';

const debErrors = defineErrors('deb', {
  'not-as-locked': {
    kind: 'conflict',
    say: '{path} is {found}, but package-lock.json names {version}.',
    mend: 'Run `npm ci`, then this command again.',
  },
  'node-not-portable': {
    kind: 'bad-request',
    say: 'The package cannot carry {path}: {reason}.',
    mend: 'Build with a Node.js from nodejs.org, or depend on the nodejs package of the system: npm run package:deb -- --system-node',
  },
});

interface Flags {
  output: string;
  revision: string;
  maintainer: string;
  systemNode?: boolean;
  fast?: boolean;
  json?: boolean;
}

const BUILD_MS = 20 * 60_000;
/** The libraries are copied by the lock, and the single modules are only for those who import them from npm's package. */
const NOT_FOR_PROGRAMS = /node_modules\/|^dist\/(node|coordinator|protocol|bin(?!\/galaxy-\w+\.js$))\//;
const source = packageRoot();
const jsonIn = (file: string): unknown => JSON.parse(readFileSync(file, 'utf8'));
const manifest = z
  .object({ name: z.string(), version: z.string(), engines: z.object({ node: z.string() }) })
  .parse(jsonIn(join(source, 'package.json')));
const DOCUMENTS = `/usr/share/doc/${manifest.name}`;

async function build(flags: Flags): Promise<string> {
  const architecture = run(['dpkg', '--print-architecture']).trim();
  // For dpkg only a tilde comes before the release itself.
  const version = `${manifest.version.replace('-', '~')}-${flags.revision}`;
  const file = resolve(flags.output, `${manifest.name}_${version}_${architecture}.deb`);
  process.umask(0o022);
  const stage = mkdtempSync(join(tmpdir(), 'galaxy-deb-'));
  try {
    if (!flags.systemNode) addNode(stage);
    addProgram(stage);
    await addClient(stage);
    addServices(stage, flags);
    addControl(stage, { ...flags, architecture, version });
    mkdirSync(dirname(file), { recursive: true });
    const compression = flags.fast ? ['-Zgzip', '-z1'] : ['-Zxz'];
    run(['dpkg-deb', '--root-owner-group', ...compression, '--build', stage, file], { timeout: BUILD_MS });
    return file;
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
}

function copy(from: string, to: string): void {
  cpSync(from, to, { recursive: true, dereference: true });
}

function link(stage: string, path: string, target: string): void {
  mkdirSync(dirname(join(stage, path)), { recursive: true });
  symlinkSync(relative(dirname(path), target), join(stage, path));
}

function addNode(stage: string): void {
  const path = process.execPath;
  const foreign = run(['ldd', path]).match(/\blib(?!(?:c|m|dl|rt|pthread|gcc_s|stdc\+\+|atomic)\.)[\w+-]+\.so/);
  if (foreign) throw debErrors('node-not-portable', { path, reason: `it needs ${foreign[0]}` });
  const license = ['../LICENSE', '../share/doc/nodejs/LICENSE', '../share/doc/nodejs/copyright']
    .map((name) => join(dirname(path), name))
    .find((name) => existsSync(name));
  if (license === undefined) throw debErrors('node-not-portable', { path, reason: 'its licence is not beside it' });
  copy(path, join(stage, HOME, 'runtime/node'));
  copy(license, join(stage, DOCUMENTS, 'LICENSE.node'));
}

/** What npm would pack, and the dependencies as the lock names them. */
function addProgram(stage: string): void {
  const packed = z.object({ files: z.array(z.object({ path: z.string() })) });
  const said: unknown = JSON.parse(
    run(['npm', 'pack', '--dry-run', '--json', '--ignore-scripts'], { cwd: source, timeout: BUILD_MS }),
  );
  for (const { path } of packed.parse(Object.values(said ?? {})[0]).files) {
    if (!NOT_FOR_PROGRAMS.test(path)) copy(join(source, path), join(stage, HOME, path));
  }
  const locked = z.object({ version: z.string(), dev: z.boolean().optional(), optional: z.boolean().optional() });
  const lock = z.object({ packages: z.record(z.string(), locked) }).parse(jsonIn(join(source, 'package-lock.json')));
  for (const [path, { version, dev, optional }] of Object.entries(lock.packages)) {
    const about = join(source, path, 'package.json');
    if (path === '' || dev || (optional && !existsSync(about))) continue;
    const found = existsSync(about) ? z.object({ version: z.string() }).parse(jsonIn(about)).version : 'missing';
    if (found !== version) throw debErrors('not-as-locked', { path, found, version });
    copy(join(source, path), join(stage, HOME, path));
  }
  link(stage, `${DOCUMENTS}/docs`, `${HOME}/docs`);
  const terms = ['LICENSE', 'NOTICE'].map((name) => readFileSync(join(source, name), 'utf8'));
  writeFile(stage, { path: `${DOCUMENTS}/copyright`, text: terms.join('\n\n'), mode: 0o644 });
}

/** The machine that gets the package may have neither npm nor a way out. */
async function addClient(stage: string): Promise<void> {
  await fetchClient({ folder: clientFolder() });
  await fetchVisualizations({ folder: visualizationsFolder() });
  await fetchGeoDatabase(geoFolder());
  const visualizations = VISUALIZATION_ASSETS.map((pin) => folderOfVisualization(visualizationsFolder(), pin));
  for (const folder of [clientFolder(), geoFolder(), ...visualizations]) {
    if (existsSync(folder)) copy(folder, join(stage, HOME, relative(source, folder)));
  }
}

function addServices(stage: string, { systemNode }: Flags): void {
  const put = (path: string, text: string, mode = 0o644) => writeFile(stage, { path, text, mode });
  put(JOB_GROUPS_FILE, JOB_GROUPS);
  for (const kind of KINDS) {
    const program = programOf(kind);
    const places = placesOf(kind, 'package');
    const service = { ...usualService(kind), command: [`/usr/bin/${program}`] };
    const node = systemNode ? '/usr/bin/node' : '"$home/runtime/node"';
    // Under a name without ".js" the program calls itself by that name in what it prints.
    link(stage, `${HOME}/runtime/${program}`, `${HOME}/dist/bin/${program}.js`);
    const home = `home=$(dirname "$(readlink -f "$0")")/${relative('/usr/bin', HOME)}`;
    put(`/usr/bin/${program}`, `#!/bin/sh\n${home}\nexec ${node} "$home/runtime/${program}" "$@"\n`, 0o755);
    put(places.unit, unitText(service));
    put(places.user, userText(service));
    put(places.environment, environmentText(kind), 0o600);
    // The copy is asked, which shows that it runs with what was copied.
    const ask = (...words: string[]) => run([process.execPath, join(stage, HOME, 'runtime', program), ...words]);
    for (const shell of SHELLS) put(places.completion[shell], ask('completion', shell));
    const manual = join(stage, `${places.manual}.gz`);
    mkdirSync(dirname(manual), { recursive: true });
    writeDurably(dirname(manual), `${program}.1.gz`, gzipSync(ask('manual'), { level: 9 }), 0o644);
  }
}

function addControl(stage: string, facts: Flags & { architecture: string; version: string }): void {
  const settings = KINDS.map((kind) => placesOf(kind, 'package').environment);
  const sums: string[] = [];
  let kibibytes = 0;
  chmodSync(stage, 0o755);
  for (const entry of readdirSync(stage, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name);
    const path = relative(stage, file);
    if (entry.isSymbolicLink() || settings.includes(`/${path}`)) continue;
    // Whatever the mask of the checkout was, the service's user must read all of it.
    const { mode, size } = statSync(file);
    chmodSync(file, mode & 0o100 ? 0o755 : 0o644);
    kibibytes += Math.ceil(size / 1024);
    if (entry.isFile()) sums.push(`${createHash('md5').update(readFileSync(file)).digest('hex')}  ${path}\n`);
  }
  const runtime = facts.systemNode ? `nodejs (>= ${/[\d.]+/.exec(manifest.engines.node)?.[0]})` : 'libc6 (>= 2.28)';
  const control = `Package: ${manifest.name}
Version: ${facts.version}
Architecture: ${facts.architecture}
Maintainer: ${facts.maintainer}
Installed-Size: ${kibibytes}
Depends: ${runtime}, libgcc-s1, libstdc++6, bubblewrap, mercurial, init-system-helpers, systemd-standalone-sysusers | systemd | systemd-sysusers
Recommends: ca-certificates
Suggests: bcftools, bedtools, bowtie2, bwa, caddy, datamash, fastp, fastqc, minimap2, samtools, seqtk, tabix
Section: science
Priority: optional
Description: peer-to-peer network of Galaxy nodes
 galaxy-node runs a whole Galaxy, alone or in a network of institutions.
 galaxy-coordinator holds such a network together.
`;
  const put = (name: string, text: string, mode = 0o644) => writeFile(stage, { path: `DEBIAN/${name}`, text, mode });
  put('control', control);
  put('conffiles', `${settings.join('\n')}\n`);
  put('md5sums', sums.sort().join(''));
  for (const [name, text] of Object.entries(MAINTAINER_SCRIPTS)) put(name, text, 0o755);
}

await oneLineErrors(new Command('npm run package:deb --'))
  .description('Build the Debian package.')
  .option('--output <folder>', 'where it is written', '.')
  .option('--revision <revision>', 'what follows the version; a higher one upgrades the same version', '1')
  .option('--maintainer <name>', 'who answers for the package', 'Local build <root@localhost>')
  .option('--system-node', 'depend on the package nodejs instead of carrying this Node.js')
  .option('--fast', 'compress little')
  .option('--json', 'print one JSON object for scripts')
  .action((flags: Flags) =>
    runCommand(async () => {
      const file = await build(flags);
      printResult(flags, { file }, () => [`The package is ${file}.`, `Next: sudo apt install ${file}`]);
      return 0;
    }, flags),
  )
  .parseAsync();
