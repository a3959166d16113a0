/**
 * As an administrator does it: the packed package goes into an empty prefix, its service into an empty root, and root gives commands.
 * The tests follow one another. They need root, to be other users.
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
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { CLIENT_ASSET } from '../../node/remote/assets/client-asset.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { differencesFromLock, nameOf, RUNTIME } from '../support/install/lock.js';
import { fromFolder, startRegistry } from '../support/install/registry.js';
import { type ProgramReadyInfo, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { DESCRIBERS, missingFrom, RELEASES, readRecord } from '../support/releases/interface.js';
import { eventually } from '../support/stand-alone.js';

const canRun = process.getuid?.() === 0 && ['systemd-sysusers', 'systemd-analyze', 'setpriv'].every(programPath);
/** Nobody of this machine. */
const INSTALLER = { uid: 54_321, gid: 54_321 };
const EMBEDDER = { uid: 54_322, gid: 54_322 };
const PACKED_FROM = /^(bin|coordinator|dist|docs|node|protocol|package\.json|\.(gitignore|npmrc)|[A-Z]+(\.md)?)$/;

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
  const surroundings = () => ({
    cwd: at('roots-home'),
    env: {
      PATH: process.env.PATH,
      HOME: at('roots-home'),
      GALAXY_SERVICE_ROOT: at('root'),
      npm_config_registry: registry?.url,
    },
  });
  let installing = '';

  function run(program: string, args: string[], options: ExecFileOptions = {}, input = '') {
    return new Promise<{ code: unknown; stdout: string; stderr: string }>((resolve) => {
      const all = { ...surroundings(), timeout: PROCESS_HANG_MS, ...options, encoding: 'utf8' as const };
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
    // Packing adds the libraries to dist/, and other tests use the checkout's meanwhile.
    for (const name of readdirSync(packageRoot()).filter((one) => PACKED_FROM.test(one)))
      cpSync(join(packageRoot(), name), at('clone', name), { recursive: true });
    // Through a symbolic link npm would pack the bundled packages without what they need. Hard links need one file system.
    const modules = [realpathSync(join(packageRoot(), 'node_modules')), at('clone/node_modules')];
    if ((await run('cp', ['-alT', ...modules])).code !== 0) await output(run('cp', ['-aT', ...modules]));
    await output(run(process.execPath, [at('clone/bin/build/libraries.mjs')]));
    const pack = async (...what: string[]) => {
      const args = ['pack', ...what, '--offline', '--ignore-scripts', '--silent', '--pack-destination', scratch.path];
      return at((await output(run('npm', args, { cwd: at('clone'), env: process.env }))).trim());
    };
    // The client is in npm's cache since `npm ci` fetched it.
    const [archive, client] = await Promise.all([pack(), pack(`${CLIENT_ASSET.name}@${CLIENT_ASSET.version}`)]);
    const native = RUNTIME.filter(([, { inBundle }]) => !inBundle).map(([path]) => join(packageRoot(), path));
    // A native module asks for this one by a range. A release that came after the lock must not be taken.
    mkdirSync(at('later'));
    writeFileSync(at('later/package.json'), JSON.stringify({ name: 'detect-libc', version: '2.99.0' }));
    registry = await startRegistry([
      ...native.filter((path) => existsSync(path)).map(fromFolder),
      fromFolder(at('later')),
      { manifest: { name: CLIENT_ASSET.name, version: CLIENT_ASSET.version }, archive: readFileSync(client) },
    ]);
    const env = { ...surroundings().env, HOME: at('prefix') };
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
    installing = stderr;
  });
  afterAll(() => {
    registry?.close();
    scratch.remove();
  });

  it('is installed by a user without privileges, with the locked versions and no warning about Node.js', () => {
    expect(installing).not.toMatch(/EBADENGINE|deprecated/);
    expect(differencesFromLock(installed())).toEqual([]);
  });

  it('has no tests and no sources, and its programs import only what is installed with it', () => {
    const files = readdirSync(installed(), { recursive: true, encoding: 'utf8' }).filter(
      (path) => !path.startsWith('node_modules'),
    );
    expect(files.filter((path) => /^(dist\/)?test\b|^\.|\.(ts|js\.map|log|tgz|deb)$/.test(path))).toEqual([]);
    expect(files).toContain('dist/dashboard/index.html');
    const code = files
      .filter((path) => /^dist\/bundled\/.*\.js$/.test(path))
      .map((path) => readFileSync(installed(path), 'utf8'));
    const imports =
      /(?:^(?:let [\w$]+ = )?require\(|\bimportApart\(|\bawait \(?import\(|\.href\)\()"((?:@[\w-]+\/)?\w[\w.-]*)["/]/gm;
    const names = new Set(code.flatMap((text) => Array.from(text.matchAll(imports), ([, name = '']) => name)));
    expect(names).toContain('level');
    const there = new Set(RUNTIME.map(([path]) => nameOf(path)));
    const { builtinModules } = process.getBuiltinModule('node:module');
    expect([...names].filter((name) => !there.has(name) && !builtinModules.includes(name))).toEqual([]);
  });

  it('gives a program every module and name of each release, with libraries that work', async () => {
    const modules = await DESCRIBERS.modules(installed());
    expect(RELEASES.flatMap((release) => missingFrom(modules, readRecord(release, 'modules')))).toEqual([]);
    const program = `const load = (path) => import('distributed-galaxy/dist/' + path);
      console.log(String((await (await load('protocol/trust/identity.js')).NodeKey.generate()).peerId));`;
    const args = ['--input-type=module', '--eval', program];
    expect(await output(run(process.execPath, args, { cwd: at('prefix/lib') }))).toMatch(/^12D3KooW\w+\n$/);
  });

  it('runs the example of docs/reference/embedding.md', async () => {
    const [, example = ''] =
      /```js\n(.*?)```/s.exec(readFileSync(installed('docs/reference/embedding.md'), 'utf8')) ?? [];
    writeFileSync(at('prefix/lib/example.mjs'), example);
    // As a user who cannot write into the package, where a later test expects no web client.
    mkdirSync(at('embedder'));
    chownSync(at('embedder'), EMBEDDER.uid, EMBEDDER.gid);
    const printed = await output(
      run(process.execPath, [at('prefix/lib/example.mjs')], { ...EMBEDDER, cwd: at('embedder') }),
    );
    expect(JSON.parse(printed)).toHaveProperty('version_major');
  });

  it('shows its unit to everybody, and installs it for root alone', async () => {
    const asUser = { ...INSTALLER, cwd: '/' };
    expect(await output(node('service install --print', asUser))).toContain(
      'galaxy-node start --data /var/lib/galaxy-node\n',
    );
    expect(JSON.parse((await node('service install --json', asUser)).stdout).error.code).toBe('service/not-root');
    expect(existsSync(at('root'))).toBe(false);
  });

  it('gives no folder with other files to the service', async () => {
    mkdirSync(at('root/srv'), { recursive: true });
    writeFileSync(at('root/srv/thesis.tex'), '');
    expect((await node('service install --data /srv')).stderr).toContain('holds other files (thesis.tex)');
    expect(readdirSync(at('root'))).toEqual(['srv']);
    expect(owners(at('root'))).toEqual(['0:0']);
  });

  it('makes a user, a folder and a unit that systemd takes, for each program', async () => {
    for (const program of ['galaxy-node', 'galaxy-coordinator']) {
      const said = await output(run(at('prefix/bin', program), ['service', 'install', '--root', at('root'), '--json']));
      const { files } = JSON.parse(said) as { files: string[] };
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

  it('root finds the folder without a flag, reads her own files, and leaves none there', async () => {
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

  it('started by root it runs as its user, who has no home and fetches the client into the data folder', async () => {
    const child = spawn(at('prefix/bin/galaxy-node'), ['start', '--json', '--data', folder()], {
      ...surroundings(),
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    const ended = once(child, 'exit');
    onTestFinished(() => void child.kill('SIGKILL'));
    const [line] = await Promise.race([once(createInterface({ input: child.stdout }), 'line'), ended]);
    const { url, pid } = JSON.parse(String(line)) as ProgramReadyInfo;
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

    const isServed = async () => (await fetch(`${url}/static/dist/base.css`, { method: 'HEAD' })).ok;
    await eventually('the client is served', isServed);
    expect(existsSync(folder('galaxy-client', CLIENT_ASSET.version, 'asset.json'))).toBe(true);
    expect(await output(run(at('prefix/bin/galaxy-node'), ['query', '--csv', 'SELECT tool FROM jobs']))).toMatch(
      /shout/,
    );
    mkdirSync(at('roots-home/backups'), { mode: 0o700 });
    await output(node('backup backups'));
    await output(node('stop'));
    expect(await ended).toEqual([0, null]);
    expect(owners(folder())).toEqual([account('galaxy-node')]);
  });

  it('root keeps a target of her own, prunes that of the service, and restores for the service', async () => {
    expect(owners(at('roots-home/backups'))).toEqual(['0:0']);
    await output(node('backup new-backups'));
    await output(node('backup prune new-backups --keep 1'));
    expect(owners(at('roots-home/new-backups'))).toEqual([account('galaxy-node')]);
    for (const disk of ['none', 'new']) {
      renameSync(folder(), at(`lost-${disk}`));
      if (disk === 'new') mkdirSync(folder());
      await output(node(`restore backups --data ${folder()}`));
      expect(owners(folder())).toEqual([account('galaxy-node')]);
    }
  });

  it('a signal to root’s command reaches the process that does the work', async () => {
    const args = ['user', 'passwd', 'ada@example.org', '--password-stdin'];
    const child = spawn(at('prefix/bin/galaxy-node'), args, surroundings());
    const ended = once(child, 'close');
    // SIGWINCH is bit 28, and the last of those that are passed on.
    const isPassingOn = () => /^SigCgt:\t\w{9}[89a-f]/m.test(readFileSync(`/proc/${child.pid}/status`, 'utf8'));
    await eventually('the command runs', isPassingOn);
    child.kill('SIGTERM');
    expect(await ended).toEqual([143, null]);
  });

  it('a folder beside the caller comes before that of the service', async () => {
    await output(node('init --name Own'));
    expect(JSON.parse(await output(node('config show --json'))).name).toBe('Own');
    expect(owners(at('roots-home/galaxy-data'))).toEqual(['0:0']);
  });

  it('where the owner cannot reach her folder, commands work and a start is refused', async () => {
    cpSync(at('roots-home/galaxy-data'), at('roots-home/hers'), { recursive: true });
    await output(run('chown', ['-R', `${INSTALLER.uid}:${INSTALLER.gid}`, 'hers']));
    await output(node('rejoin --data hers'));
    expect(owners(at('roots-home/hers'))).toEqual([`${INSTALLER.uid}:${INSTALLER.gid}`]);
    expect(JSON.parse((await node('start --data hers --json')).stdout).error.code).toBe('service/out-of-reach');
  });

  it('installed again it keeps the environment; uninstalled it keeps the data; a foreign unit it leaves alone', async () => {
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
