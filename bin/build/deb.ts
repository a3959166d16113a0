/**
 * `npm run package:deb` builds a Debian package for this machine's architecture from the output of `npm ci`. The
 * package includes the dependencies, the web client and the Node.js that runs this script, because Debian 12's Node.js
 * is too old.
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
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import { Command } from 'commander';
import { z } from 'zod';
import { fetchWebClient, getWebClientFolder } from '../../node/remote/assets/client-asset.js';
import {
  fetchVisualizations,
  folderOfVisualization,
  getVisualizationsCacheFolder,
  VISUALIZATION_ASSETS,
} from '../../node/remote/assets/visualization-assets.js';
import { writeDurably } from '../../protocol/runtime/data-folder.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { COMPLETION_SHELLS } from '../cli/help/completion.js';
import { printResult, useOneLineUsageErrors } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { downloadGeoIpDatabase, getGeoIpDatabaseFolder } from '../coordinator-commands/geo-asset.js';
import { writeServiceFile } from '../install/service.js';
import {
  getProgramName,
  getServiceDefaults,
  getServiceFilePaths,
  JOB_CGROUPS_DROP_IN,
  renderSystemdEnvironmentFile,
  renderSystemdUnit,
  renderSysusersEntry,
} from '../install/service-files.js';
import { runSystemCommand } from '../install/system.js';
import {
  DEB_INSTALL_FOLDER,
  DEB_MAINTAINER_SCRIPTS,
  DEB_TRIGGERS,
  JOB_CGROUPS_DROP_IN_PATH,
  PACKAGED_PROGRAM_KINDS,
} from './deb-scripts.js';

const debErrors = defineErrors('deb', {
  'not-as-locked': {
    kind: 'conflict',
    say: '{path} is {found}, but package-lock.json requires {version}.',
    mend: 'Run `npm ci`, then this command again.',
  },
  'node-not-portable': {
    kind: 'bad-request',
    say: 'Cannot include {path} in the package: {reason}.',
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
/**
 * Files of the npm package that are not copied. Libraries are copied from the lockfile instead, and the unbundled
 * modules are needed only by programs that import them.
 */
const EXCLUDED_FILES = /node_modules\/|^dist\/(node|coordinator|protocol|bin(?!\/galaxy-\w+\.js$))\//;
const source = packageRoot();
const readJson = (file: string): unknown => JSON.parse(readFileSync(file, 'utf8'));
const manifest = z
  .object({ name: z.string(), version: z.string(), engines: z.object({ node: z.string() }) })
  .parse(readJson(join(source, 'package.json')));
const DOCUMENTS = `/usr/share/doc/${manifest.name}`;

async function build(flags: Flags): Promise<string> {
  const architecture = runSystemCommand(['dpkg', '--print-architecture']).trim();
  // dpkg sorts a pre-release before its release only if the separator is a tilde.
  const version = `${manifest.version.replace('-', '~')}-${flags.revision}`;
  const file = resolve(flags.output, `${manifest.name}_${version}_${architecture}.deb`);
  process.umask(0o022);
  const stage = mkdtempSync(join(tmpdir(), 'galaxy-deb-'));
  try {
    if (!flags.systemNode) addNode(stage);
    await addProgram(stage);
    await addDownloads(stage);
    await fitSbom(stage, flags);
    addServices(stage, flags);
    addControl(stage, { ...flags, architecture, version });
    mkdirSync(dirname(file), { recursive: true });
    const compression = flags.fast ? ['-Zgzip', '-z1'] : ['-Zxz'];
    runSystemCommand(['dpkg-deb', '--root-owner-group', ...compression, '--build', stage, file], { timeout: BUILD_MS });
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
  const foreign = runSystemCommand(['ldd', path]).match(
    /\blib(?!(?:c|m|dl|rt|pthread|gcc_s|stdc\+\+|atomic)\.)[\w+-]+\.so/,
  );
  if (foreign) throw debErrors('node-not-portable', { path, reason: `it needs ${foreign[0]}` });
  const license = ['../LICENSE', '../share/doc/nodejs/LICENSE', '../share/doc/nodejs/copyright']
    .map((name) => join(dirname(path), name))
    .find((name) => existsSync(name));
  if (license === undefined) throw debErrors('node-not-portable', { path, reason: 'its licence file was not found' });
  copy(path, join(stage, DEB_INSTALL_FOLDER, 'runtime/node'));
  copy(license, join(stage, DOCUMENTS, 'LICENSE.node'));
}

/** Stages the files that `npm pack` would include, and the production dependencies from the lockfile. */
async function addProgram(stage: string): Promise<void> {
  await fetchWebClient({ folder: getWebClientFolder() });
  const packed = z.object({ files: z.array(z.object({ path: z.string() })) });
  const packOutput: unknown = JSON.parse(
    runSystemCommand(['npm', 'pack', '--dry-run', '--json', '--ignore-scripts'], { cwd: source, timeout: BUILD_MS }),
  );
  for (const { path } of packed.parse(Object.values(packOutput ?? {})[0]).files) {
    if (!EXCLUDED_FILES.test(path)) copy(join(source, path), join(stage, DEB_INSTALL_FOLDER, path));
  }
  const locked = z.object({ version: z.string(), dev: z.boolean().optional(), optional: z.boolean().optional() });
  const lock = z.object({ packages: z.record(z.string(), locked) }).parse(readJson(join(source, 'package-lock.json')));
  for (const [path, { version, dev, optional }] of Object.entries(lock.packages)) {
    const manifestFile = join(source, path, 'package.json');
    if (path === '' || dev || (optional && !existsSync(manifestFile))) continue;
    const found = existsSync(manifestFile)
      ? z.object({ version: z.string() }).parse(readJson(manifestFile)).version
      : 'missing';
    if (found !== version) throw debErrors('not-as-locked', { path, found, version });
    copy(join(source, path), join(stage, DEB_INSTALL_FOLDER, path));
  }
  link(stage, `${DOCUMENTS}/docs`, `${DEB_INSTALL_FOLDER}/docs`);
  const terms = ['LICENSE', 'NOTICE', 'node/web/client-licenses.txt'].map((name) =>
    readFileSync(join(source, name), 'utf8'),
  );
  writeServiceFile(stage, { path: `${DOCUMENTS}/copyright`, text: terms.join('\n\n'), mode: 0o644 });
}

/** Stages the downloads that `npm pack` leaves out, because the target machine may lack npm or internet access. */
async function addDownloads(stage: string): Promise<void> {
  await fetchVisualizations({ folder: getVisualizationsCacheFolder() });
  await downloadGeoIpDatabase(getGeoIpDatabaseFolder());
  const visualizations = VISUALIZATION_ASSETS.map((pin) => folderOfVisualization(getVisualizationsCacheFolder(), pin));
  for (const folder of [getGeoIpDatabaseFolder(), ...visualizations]) {
    if (existsSync(folder)) copy(folder, join(stage, DEB_INSTALL_FOLDER, relative(source, folder)));
  }
}

/** Makes the bill of materials name what is staged: Node.js, and only this platform's native modules. */
async function fitSbom(stage: string, { systemNode }: Flags): Promise<void> {
  const { updateSbom } = (await import(pathToFileURL(join(source, 'bin/build/sbom.mjs')).href)) as {
    updateSbom(change: { added: object[]; keeps: (location: string) => boolean; folder: string }): void;
  };
  const folder = join(stage, DEB_INSTALL_FOLDER);
  const runtime = { name: 'node', version: process.versions.node, license: 'MIT', location: 'runtime/node' };
  const added = systemNode ? [] : [{ ...runtime, type: 'application', purlType: 'generic' }];
  updateSbom({ added, keeps: (location) => existsSync(join(folder, location)), folder });
  link(stage, `${DOCUMENTS}/sbom.cdx.json`, `${DEB_INSTALL_FOLDER}/dist/sbom.cdx.json`);
}

function addServices(stage: string, { systemNode }: Flags): void {
  const put = (path: string, text: string, mode = 0o644) => writeServiceFile(stage, { path, text, mode });
  put(JOB_CGROUPS_DROP_IN_PATH, JOB_CGROUPS_DROP_IN);
  for (const kind of PACKAGED_PROGRAM_KINDS) {
    const program = getProgramName(kind);
    const paths = getServiceFilePaths(kind, 'package');
    const service = { ...getServiceDefaults(kind), command: [`/usr/bin/${program}`] };
    const node = systemNode ? '/usr/bin/node' : '"$home/runtime/node"';
    // When invoked through a name without ".js", the program prints that name in its messages.
    link(stage, `${DEB_INSTALL_FOLDER}/runtime/${program}`, `${DEB_INSTALL_FOLDER}/dist/bin/${program}.js`);
    const home = `home=$(dirname "$(readlink -f "$0")")/${relative('/usr/bin', DEB_INSTALL_FOLDER)}`;
    put(`/usr/bin/${program}`, `#!/bin/sh\n${home}\nexec ${node} "$home/runtime/${program}" "$@"\n`, 0o755);
    put(paths.unit, renderSystemdUnit(service));
    put(paths.user, renderSysusersEntry(service));
    put(paths.environment, renderSystemdEnvironmentFile(kind), 0o600);
    // Run the staged copy, which also verifies that the staged files are complete.
    const runStaged = (...args: string[]) =>
      runSystemCommand([process.execPath, join(stage, DEB_INSTALL_FOLDER, 'runtime', program), ...args]);
    for (const shell of COMPLETION_SHELLS) put(paths.completion[shell], runStaged('completion', shell));
    const manual = join(stage, `${paths.manual}.gz`);
    mkdirSync(dirname(manual), { recursive: true });
    writeDurably(dirname(manual), `${program}.1.gz`, gzipSync(runStaged('manual'), { level: 9 }), 0o644);
  }
}

function addControl(stage: string, info: Flags & { architecture: string; version: string }): void {
  const settings = PACKAGED_PROGRAM_KINDS.map((kind) => getServiceFilePaths(kind, 'package').environment);
  const sums: string[] = [];
  let kibibytes = 0;
  chmodSync(stage, 0o755);
  for (const entry of readdirSync(stage, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name);
    const path = relative(stage, file);
    if (entry.isSymbolicLink() || settings.includes(`/${path}`)) continue;
    // The service user must be able to read every file, whatever the umask of the checkout.
    const { mode, size } = statSync(file);
    chmodSync(file, mode & 0o100 ? 0o755 : 0o644);
    kibibytes += Math.ceil(size / 1024);
    if (entry.isFile()) sums.push(`${createHash('md5').update(readFileSync(file)).digest('hex')}  ${path}\n`);
  }
  // The official builds of Node.js need libatomic from version 25 on, and minimal systems lack it.
  const runtime = info.systemNode
    ? `nodejs (>= ${/[\d.]+/.exec(manifest.engines.node)?.[0]})`
    : 'libc6 (>= 2.28), libatomic1';
  const control = `Package: ${manifest.name}
Version: ${info.version}
Architecture: ${info.architecture}
Maintainer: ${info.maintainer}
Installed-Size: ${kibibytes}
Depends: ${runtime}, libgcc-s1, libstdc++6, bubblewrap, mercurial, init-system-helpers, systemd-standalone-sysusers | systemd | systemd-sysusers
Recommends: ca-certificates
Suggests: age, bcftools, bedtools, bowtie, bowtie2, bwa, caddy, datamash, fastp, fastqc, minimap2, openbabel, python3-biom-format, samtools, seqtk, tabix
Section: science
Priority: optional
Description: peer-to-peer network of Galaxy nodes
 galaxy-node runs a complete Galaxy server, standalone or in a network of institutions.
 galaxy-coordinator runs the registry and repository of such a network.
`;
  const put = (name: string, text: string, mode = 0o644) =>
    writeServiceFile(stage, { path: `DEBIAN/${name}`, text, mode });
  put('control', control);
  put('conffiles', `${settings.join('\n')}\n`);
  put('triggers', DEB_TRIGGERS);
  put('md5sums', sums.sort().join(''));
  for (const [name, text] of Object.entries(DEB_MAINTAINER_SCRIPTS)) put(name, text, 0o755);
}

await useOneLineUsageErrors(new Command('npm run package:deb --'))
  .description('Build the Debian package.')
  .option('--output <folder>', 'folder to write the package to', '.')
  .option('--revision <revision>', 'Debian revision; a higher revision upgrades the same version', '1')
  .option('--maintainer <name>', "value of the package's Maintainer field", 'Local build <root@localhost>')
  .option('--system-node', 'depend on the nodejs package instead of including this Node.js')
  .option('--fast', 'use faster, weaker compression')
  .option('--json', 'print one JSON object for scripts')
  .action((flags: Flags) =>
    runCommandAndExit(async () => {
      const file = await build(flags);
      printResult(flags, { file }, () => [`Built the package ${file}.`, `Next: sudo apt install ${file}`]);
      return 0;
    }, flags),
  )
  .parseAsync();
