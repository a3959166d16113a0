/**
 * Installs the packed npm package into an empty prefix and its service into an empty root, then runs commands as root.
 * The tests build on each other, and need root to switch users.
 */
import { type ExecFileOptions, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, join, relative } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { getWebClientFolder, hasWebClient, WEB_CLIENT_PACKAGE } from '../../node/remote/assets/client-asset.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { findLockFileDifferences, getPackageNameFromPath, LOCKED_RUNTIME_PACKAGES } from '../support/install/lock.js';
import { packInstalledPackage, startRegistry } from '../support/install/registry.js';
import { findSchemaViolations, findUndeclaredContents, readSbom } from '../support/install/sbom.js';
import { type SpawnedProgramReadyMessage, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import {
  findRemovedInterfaceNames,
  PUBLIC_INTERFACE_READERS,
  RECORDED_RELEASES,
  readReleaseRecord,
} from '../support/releases/interface.js';
import { eventually } from '../support/stand-alone.js';

const canRun = process.getuid?.() === 0 && ['systemd-sysusers', 'systemd-analyze', 'setpriv'].every(programPath);
/** An unprivileged uid and gid that no real account uses. */
const INSTALLER = { uid: 54_321, gid: 54_321 };
const EMBEDDER = { uid: 54_322, gid: 54_322 };
const PACKED_FROM =
  /^(bin|coordinator|dist|docs|node|protocol|package(-lock)?\.json|\.(gitignore|npmrc)|[A-Z]+(\.md)?)$/;

const CLIENT_FOLDER = relative(packageRoot(), getWebClientFolder());

const WRAPPER = `<tool id="shout" name="Shout" version="1" profile="24.0">
  <command>tr a-z A-Z &lt; '$text' &gt; '$loud'; grep -E '^(Uid|CapEff)' /proc/self/status &gt;&gt; '$loud'</command>
  <inputs><param name="text" type="data" format="txt"/></inputs>
  <outputs><data name="loud" format="txt"/></outputs>
</tool>`;
const WORKFLOW = `class: GalaxyWorkflow
inputs: {text: data}
outputs: {loud: {outputSource: shout/loud}}
steps: {shout: {tool_id: shout, in: {text: text}}}
`;

describe.skipIf(!canRun && process.env.CI !== 'true')('the packed package', () => {
  let scratch: ReturnType<typeof scratchFolder>;
  let registry: Awaited<ReturnType<typeof startRegistry>> | undefined;
  const at = (...parts: string[]) => join(scratch.path, ...parts);
  const installed = (...parts: string[]) => at('prefix/lib/node_modules/distributed-galaxy', ...parts);
  const folder = (...parts: string[]) => at('root/var/lib/galaxy-node', ...parts);
  const unit = (program: string) => at(`root/etc/systemd/system/${program}.service`);
  const spawnOptions = () => ({
    cwd: at('roots-home'),
    env: {
      PATH: process.env.PATH,
      HOME: at('roots-home'),
      GALAXY_SERVICE_ROOT: at('root'),
      npm_config_registry: registry?.url,
    },
  });
  let installStderr = '';

  function run(program: string, args: string[], options: ExecFileOptions = {}, input = '') {
    return new Promise<{ code: unknown; stdout: string; stderr: string }>((resolve) => {
      const all = { ...spawnOptions(), timeout: PROCESS_HANG_MS, ...options, encoding: 'utf8' as const };
      const child = execFile(program, args, all, (error, stdout, stderr) =>
        resolve({ code: error ? (error.code ?? error.signal) : 0, stdout, stderr }),
      );
      child.stdin?.on('error', () => {}).end(input);
    });
  }
  const node = (line: string, options?: ExecFileOptions, input?: string) =>
    run(at('prefix/bin/galaxy-node'), line.split(' '), options, input);
  async function output(ending: ReturnType<typeof run>): Promise<string> {
    const { code, stdout, stderr } = await ending;
    expect(code, stderr).toBe(0);
    return stdout;
  }
  const owners = (path: string) => {
    const all = ['.', ...readdirSync(path, { recursive: true, encoding: 'utf8' })];
    const found = all.flatMap((name) => lstatSync(join(path, name), { throwIfNoEntry: false }) ?? []);
    return [...new Set(found.map(({ uid, gid }) => `${uid}:${gid}`))];
  };
  const account = (name: string) =>
    new RegExp(`^${name}:x:(\\d+:\\d+):`, 'm').exec(readFileSync(at('root/etc/passwd'), 'utf8'))?.[1];

  beforeAll(async () => {
    scratch = scratchFolder();
    chmodSync(scratch.path, 0o755);
    mkdirSync(at('roots-home'), { mode: 0o700 });
    mkdirSync(at('prefix'));
    chownSync(at('prefix'), INSTALLER.uid, INSTALLER.gid);
    // Pack a copy, because packing adds libraries to dist/ while other tests use the checkout's dist/.
    for (const name of readdirSync(packageRoot()).filter((one) => PACKED_FROM.test(one)))
      cpSync(join(packageRoot(), name), at('clone', name), { recursive: true });
    // Hard-link node_modules, or copy it across file systems: through a symlink, npm would omit the bundled packages'
    // dependencies.
    const modules = [realpathSync(join(packageRoot(), 'node_modules')), at('clone/node_modules')];
    if ((await run('cp', ['-alT', ...modules])).code !== 0) await output(run('cp', ['-aT', ...modules]));
    await output(run(process.execPath, [at('clone/bin/build/libraries.mjs')]));
    cpSync(getWebClientFolder(), at('clone', CLIENT_FOLDER), { recursive: true });
    const packing = ['pack', '--offline', '--ignore-scripts', '--silent', '--pack-destination', scratch.path];
    const archive = at((await output(run('npm', packing, { cwd: at('clone'), env: process.env }))).trim());
    const native = LOCKED_RUNTIME_PACKAGES.filter(([, { inBundle }]) => !inBundle).map(([path]) =>
      join(packageRoot(), path),
    );
    // A native module depends on a version range of detect-libc. Offer a newer release to check that the locked one is
    // installed.
    mkdirSync(at('later'));
    writeFileSync(at('later/package.json'), JSON.stringify({ name: 'detect-libc', version: '2.99.0' }));
    registry = await startRegistry([
      ...native.filter((path) => existsSync(path)).map(packInstalledPackage),
      packInstalledPackage(at('later')),
    ]);
    const env = { ...spawnOptions().env, HOME: at('prefix') };
    const args = [
      'install',
      '-g',
      '--prefix',
      at('prefix'),
      '--engine-strict',
      '--no-audit',
      '--no-update-notifier',
      archive,
    ];
    const { code, stderr } = await run('npm', args, { ...INSTALLER, env, cwd: at('prefix') });
    expect(code, stderr).toBe(0);
    installStderr = stderr;
  });
  afterAll(() => {
    registry?.close();
    scratch.remove();
  });

  it('is installed by a user without privileges, with the locked versions and no warning about Node.js', () => {
    expect(installStderr).not.toMatch(/EBADENGINE|deprecated/);
    expect(findLockFileDifferences(installed())).toEqual([]);
  });

  it('has no tests and no sources, and its programs import only what is installed with it', () => {
    const files = readdirSync(installed(), { recursive: true, encoding: 'utf8' }).filter(
      (path) => !path.startsWith('node_modules') && !path.startsWith(CLIENT_FOLDER) && !CLIENT_FOLDER.startsWith(path),
    );
    expect(files.filter((path) => /^(dist\/)?test\b|^\.|\.(ts|js\.map|log|tgz|deb)$/.test(path))).toEqual([]);
    expect(files).toContain('dist/dashboard/index.html');
    expect(files).toContain('dist/manual/users/guide.html');
    expect(files).toContain('dist/plotly/plotly-basic.min.js');
    const code = files
      .filter((path) => /^dist\/bundled\/.*\.js$/.test(path))
      .map((path) => readFileSync(installed(path), 'utf8'));
    const imports =
      /(?:^(?:let [\w$]+ = )?require\(|\bimportApart\(|\bawait \(?import\(|\.href\)\()"((?:@[\w-]+\/)?\w[\w.-]*)["/]/gm;
    const names = new Set(code.flatMap((text) => Array.from(text.matchAll(imports), ([, name = '']) => name)));
    expect(names).toContain('level');
    const there = new Set(LOCKED_RUNTIME_PACKAGES.map(([path]) => getPackageNameFromPath(path)));
    const { builtinModules } = process.getBuiltinModule('node:module');
    expect([...names].filter((name) => !there.has(name) && !builtinModules.includes(name))).toEqual([]);
  });

  it('contains the web client and the licences of its libraries', async () => {
    expect(await hasWebClient(installed(CLIENT_FOLDER))).toBe(true);
    expect(readFileSync(installed('node/web/client-licenses.txt'), 'utf8')).toMatch(/^vue 2\.\S+ \(MIT\)$/m);
  });

  it('is not packed without the web client, while a clone is installed without it', async () => {
    rmSync(at('clone/.cache'), { recursive: true });
    // Without the compiler, the script uses the existing build.
    rmSync(at('clone/node_modules/typescript-native'), { recursive: true });
    const env = { PATH: at('no-programs') };
    const script = (path: string, ...args: string[]) => [at('clone', path), ...args];
    const packing = await run(process.execPath, script('bin/build/prepare.mjs'), {
      env: { ...env, npm_command: 'pack' },
    });
    expect(packing).toMatchObject({ code: 1, stderr: expect.stringMatching(/python3-pip.*none was made/s) });
    const installing = await run(process.execPath, script('dist/bin/build/fetch-client.js', '--client-only'), { env });
    expect(installing).toMatchObject({ code: 0, stderr: expect.stringContaining('python3-pip') });
  });

  it('has a valid bill of materials, which also names the libraries for embedding', () => {
    const sbom = readSbom(installed());
    expect(findSchemaViolations(sbom)).toEqual([]);
    expect(findUndeclaredContents(installed())).toEqual([]);
    const undeclared = findUndeclaredContents(installed(), { ...sbom, components: [] });
    expect(undeclared).toContainEqual(expect.stringMatching(/^libp2p \S+ in dist\/node_modules$/));
  });

  it('has the supported exports of the last release, with working libraries', async () => {
    const modules = await PUBLIC_INTERFACE_READERS.modules(installed());
    expect(
      RECORDED_RELEASES.flatMap((release) => findRemovedInterfaceNames(modules, readReleaseRecord(release, 'modules'))),
    ).toEqual([]);
    const program = `const load = (path) => import('distributed-galaxy/dist/' + path);
      console.log(String((await (await load('protocol/trust/identity.js')).NodeKey.generate()).peerId));`;
    const args = ['--input-type=module', '--eval', program];
    expect(await output(run(process.execPath, args, { cwd: at('prefix/lib') }))).toMatch(/^12D3KooW\w+\n$/);
  });

  it('runs the example of docs/reference/embedding.md', async () => {
    const [, example = ''] =
      /```js\n(.*?)```/s.exec(readFileSync(installed('docs/reference/embedding.md'), 'utf8')) ?? [];
    writeFileSync(at('prefix/lib/example.mjs'), example);
    // Run as a user who cannot write to the package folder.
    mkdirSync(at('embedder'));
    chownSync(at('embedder'), EMBEDDER.uid, EMBEDDER.gid);
    const printed = await output(
      run(process.execPath, [at('prefix/lib/example.mjs')], { ...EMBEDDER, cwd: at('embedder') }),
    );
    expect(JSON.parse(printed)).toHaveProperty('version_major');
  });

  it('prints its systemd unit for any user, but installs it only for root', async () => {
    const asUser = { ...INSTALLER, cwd: '/' };
    expect(await output(node('service install --print', asUser))).toContain(
      'galaxy-node start --data /var/lib/galaxy-node\n',
    );
    expect(JSON.parse((await node('service install --json', asUser)).stdout).error.code).toBe('service/not-root');
    expect(existsSync(at('root'))).toBe(false);
  });

  it('refuses a service data folder that contains unrelated files', async () => {
    mkdirSync(at('root/srv'), { recursive: true });
    writeFileSync(at('root/srv/thesis.tex'), '');
    expect((await node('service install --data /srv')).stderr).toContain('is not empty (it contains thesis.tex)');
    expect(readdirSync(at('root'))).toEqual(['srv']);
    expect(owners(at('root'))).toEqual(['0:0']);
  });

  it('creates a user, a data folder and a valid systemd unit for each program', async () => {
    for (const program of ['galaxy-node', 'galaxy-coordinator']) {
      const report = await output(
        run(at('prefix/bin', program), ['service', 'install', '--root', at('root'), '--json']),
      );
      const { files } = JSON.parse(report) as { files: string[] };
      expect(files.map((path) => basename(path))).toEqual(
        expect.arrayContaining([`${program}.1`, `_${program}`, `${program}.fish`]),
      );
      expect(files.filter((path) => !existsSync(at('root', path)))).toEqual([]);
      expect(owners(at('root/var/lib', program))).toEqual([account(program)]);
      expect(statSync(at('root/var/lib', program)).mode & 0o777).toBe(0o700);
    }
    expect(account('galaxy-node')).not.toBe(account('galaxy-coordinator'));
    const verified = await run('systemd-analyze', ['verify', unit('galaxy-node'), unit('galaxy-coordinator')]);
    expect(verified).toEqual({ code: 0, stdout: '', stderr: '' });
  });

  it("run by root, finds the service's data folder, reads root's files, and leaves no root-owned files", async () => {
    writeFileSync(at('roots-home/shout.xml'), WRAPPER, { mode: 0o600 });
    await output(node('init --name Uppsala --listen 127.0.0.1:0 --set storage.minFreeBytes=0'));
    await output(node('user create --admin --email ada@example.org --password-stdin', {}, 'a long password\n'));
    await output(node('tool install shout.xml'));
    await output(run(at('prefix/bin/galaxy-coordinator'), ['init', '--network', 'test']));
    for (const program of ['galaxy-node', 'galaxy-coordinator']) {
      expect(existsSync(at('root/var/lib', program, 'folder.json'))).toBe(true);
      expect(owners(at('root/var/lib', program))).toEqual([account(program)]);
    }
    expect(await node('user link nobody@example.org')).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/^[^\n]+\n$/),
    });
  });

  it('started by root, runs as the service user and serves the package’s web client', async () => {
    const child = spawn(at('prefix/bin/galaxy-node'), ['start', '--json', '--data', folder()], {
      ...spawnOptions(),
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    const ended = once(child, 'exit');
    onTestFinished(() => void child.kill('SIGKILL'));
    const [line] = await Promise.race([once(createInterface({ input: child.stdout }), 'line'), ended]);
    const { url, pid } = JSON.parse(String(line)) as SpawnedProgramReadyMessage;
    const [uid, gid] = (account('galaxy-node') ?? '').split(':');
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    expect(status).toMatch(new RegExp(`^Uid:(\\t${uid}){4}\\nGid:(\\t${gid}){4}\\n.*\\nGroups:\\t${gid} $`, 'm'));
    expect(await output(node('status'))).toContain('Uppsala');

    writeFileSync(at('roots-home/shout.yml'), WORKFLOW, { mode: 0o600 });
    writeFileSync(at('roots-home/in.txt'), 'hello\n', { mode: 0o600 });
    await output(node('workflow run shout.yml --input text=in.txt --output out'));
    expect(readFileSync(at('roots-home/out/loud.txt'), 'utf8')).toMatch(
      new RegExp(`^HELLO\\nUid:(\\t${uid}){4}\\nCapEff:\\t0+\\n$`),
    );

    expect((await fetch(`${url}/galaxy-node/help/diagrams/drain.svg`)).status).toBe(200);
    const script = await fetch(`${url}/static/dist/${WEB_CLIENT_PACKAGE.version}/analysis.bundled.js`, {
      method: 'HEAD',
      headers: { 'accept-encoding': 'gzip, deflate, br, zstd' },
    });
    expect(script.headers.get('content-encoding')).toBe('gzip');
    expect(existsSync(folder('galaxy-client'))).toBe(false);
    expect(await output(run(at('prefix/bin/galaxy-node'), ['query', '--csv', 'SELECT tool FROM jobs']))).toMatch(
      /shout/,
    );
    mkdirSync(at('roots-home/backups'), { mode: 0o700 });
    await output(node('backup backups'));
    await output(node('stop'));
    expect(await ended).toEqual([0, null]);
    expect(owners(folder())).toEqual([account('galaxy-node')]);
  });

  it('run by root, preserves the owners of backup targets and restores for the service user', async () => {
    expect(owners(at('roots-home/backups'))).toEqual(['0:0']);
    await output(node('backup new-backups'));
    await output(node('backup prune new-backups --keep 1'));
    expect(owners(at('roots-home/new-backups'))).toEqual([account('galaxy-node')]);
    for (const disk of ['none', 'new']) {
      renameSync(folder(), at(`lost-${disk}`));
      if (disk === 'new') mkdirSync(folder());
      expect(await output(node(`restore backups --data ${folder()}`))).toMatch(
        /: sudo .*galaxy-node service install --data \S+ --domain .*\nNext: sudo systemctl enable --now galaxy-node\n$/,
      );
      expect(owners(folder())).toEqual([account('galaxy-node')]);
    }
  });

  it('forwards a signal from root’s command to the worker process', async () => {
    const args = ['user', 'passwd', 'ada@example.org', '--password-stdin'];
    const child = spawn(at('prefix/bin/galaxy-node'), args, spawnOptions());
    const ended = once(child, 'close');
    // Check bit 28 of SigCgt: SIGWINCH is the last signal for which the command installs a forwarding handler.
    const isForwardingSignals = () => /^SigCgt:\t\w{9}[89a-f]/m.test(readFileSync(`/proc/${child.pid}/status`, 'utf8'));
    await eventually('the command runs', isForwardingSignals);
    child.kill('SIGTERM');
    expect(await ended).toEqual([143, null]);
  });

  it("prefers a data folder in the working directory to the service's", async () => {
    await output(node('init --name Own'));
    expect(JSON.parse(await output(node('config show --json'))).name).toBe('Own');
    expect(owners(at('roots-home/galaxy-data'))).toEqual(['0:0']);
  });

  it("runs commands but refuses to start if the data folder's owner cannot reach it", async () => {
    cpSync(at('roots-home/galaxy-data'), at('roots-home/hers'), { recursive: true });
    await output(run('chown', ['-R', `${INSTALLER.uid}:${INSTALLER.gid}`, 'hers']));
    await output(node('rejoin --data hers'));
    expect(owners(at('roots-home/hers'))).toEqual([`${INSTALLER.uid}:${INSTALLER.gid}`]);
    expect(JSON.parse((await node('start --data hers --json')).stdout).error.code).toBe('service/out-of-reach');
  });

  it('keeps the environment file on reinstall and the data on uninstall, and leaves a foreign unit alone', async () => {
    const environment = at('root/etc/distributed-galaxy/galaxy-node.env');
    writeFileSync(environment, 'A=b\n');
    writeFileSync(folder('left-by-root'), '');
    await output(node('service install'));
    expect(owners(folder())).toEqual([account('galaxy-node')]);
    await output(node('service uninstall'));
    expect([unit('galaxy-node'), at('root/usr/local/share/man/man1/galaxy-node.1')].filter(existsSync)).toEqual([]);
    expect(readFileSync(environment, 'utf8')).toBe('A=b\n');
    expect(existsSync(folder('node.key'))).toBe(true);
    writeFileSync(unit('galaxy-node'), '[Service]\n');
    for (const command of ['install', 'uninstall'])
      expect((await node(`service ${command}`)).stderr).toContain('was not written by');
  });
});
