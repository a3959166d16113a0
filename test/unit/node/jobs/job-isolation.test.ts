import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import { readAuthConf } from '../../../../node/accounts/ldap/auth-conf.js';
import type { NodeCore } from '../../../../node/app/core.js';
import { getJobIsolationOptions } from '../../../../node/app/isolation-options.js';
import { AdminFiles } from '../../../../node/formats/admin-files.js';
import { JobIsolation, type JobSandboxAccessNeeds } from '../../../../node/jobs/isolation/job-isolation.js';
import { findPathRule } from '../../../../node/jobs/isolation/mount-plan.js';
import { describeHiddenModule, describeHiddenPath } from '../../../../node/jobs/outputs/hidden-path.js';
import type { BubblewrapInfo } from '../../../../node/jobs/run-spec.js';
import { findContainerRemedy } from '../../../../node/jobs/runners/bubblewrap.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { scratchFolder } from '../../../support/processes.js';

const scratch = scratchFolder('job-isolation-');
const at = (path: string) => join(scratch.path, path);
afterAll(() => scratch.remove());

/**
 * Computes the isolation rules of a data manager job that reads `reference`. Returns a function that gives a path's
 * access level.
 */
async function accessOfJob(sources: string[], reference: string, more = {}) {
  const isolation = await isolateJob(sources, reference, more);
  return (name: string) => isolation?.rules.findLast(({ path }) => path === at(name))?.access;
}

function isolateJob(sources: string[], reference: string, more = {}, needs = {}, deps = {}) {
  return createIsolation(sources, more, deps).of(describeJob(reference, needs));
}

function createIsolation(sources: string[], more = {}, deps = {}) {
  for (const name of ['node', ...sources]) mkdirSync(at(name), { recursive: true });
  const options = {
    'jobs.isolation': 'auto',
    'jobs.readable': [],
    'jobs.writable': [],
    'jobs.hidden': [],
    'uploads.fileSources': sources.map((name) => ({ folder: at(name) })),
    ...more,
  };
  const folder = { path: at('node'), file: (name: string) => at(`node/${name}`) };
  const executor = { isolationSupport: () => ({}) as BubblewrapInfo };
  return new JobIsolation(
    {
      executor,
      reachability: { isReachable: false },
      coordinator: () => undefined,
      storageFolders: () => [],
      foreignFolders: () => [],
      secretFiles: () => [],
      clock: new ManualClock(),
      log: silentLogger,
      ...deps,
    },
    getJobIsolationOptions({ options, folder, runtime: { sources: {} } } as unknown as NodeCore),
  );
}

function describeJob(reference: string, needs = {}) {
  return {
    tool: { file: at('tools/tool.xml'), dataManager: {} },
    command: { script: `cat ${at(reference)}`, configFiles: [], environment: {} },
    blobs: [],
    linkedFiles: [],
    tables: [[[at(reference)]]],
    environment: {},
    ...needs,
  } as unknown as JobSandboxAccessNeeds;
}

it("exposes a reference's index files, but no other files in its folder", async () => {
  const shown = ['hg38.fa', 'hg38.fa.fai', 'hg38.dict', 'hg38.fa_index'];
  const names = [...shown, 'hg380.fa', 'patients.tsv'];
  mkdirSync(at('genomes'));
  for (const name of names) writeFileSync(at(`genomes/${name}`), '');
  const access = await accessOfJob(['genomes'], 'genomes/hg38.fa');
  expect(names.filter((name) => access(`genomes/${name}`) === 'read')).toEqual(shown);
});

it('exposes a file source that the job needs, unless it contains secrets', async () => {
  const sources = ['tools', 'index', 'managed', 'index_private', 'shared'];
  const access = await accessOfJob(sources, 'index', {
    'tools.dataManagerFolder': at('managed'),
    'tools.folders': [at('shared')],
    'storage.sharedFolder': at('shared'),
  });
  expect(sources.map(access)).toEqual(['read', 'read', 'write', 'hidden', 'hidden']);
});

it('hides the client key that auth_conf.xml names, also after a reload', async () => {
  const writeConf = (key: string) => {
    const settings = {
      server: 'ldaps://ldap.uni.example',
      'ldap-options': `OPT_X_TLS_KEYFILE=${at(key)}`,
      'bind-user': 'uid={username},dc=example',
      'bind-password': '{password}',
    };
    const text = Object.entries(settings).map(([name, value]) => `<${name}>${value}</${name}>`);
    const authenticator = `<authenticator><type>ldap</type><options>${text.join('')}</options></authenticator>`;
    writeFileSync(at(key), 'key');
    writeFileSync(at('auth_conf.xml'), `<auth>${authenticator}</auth>`);
  };
  const adminFiles = new AdminFiles();
  for (const key of ['first.key', 'second.key', 'rejected.key']) {
    writeConf(key);
    const apply = await adminFiles.prepareChange((pending) =>
      readAuthConf(at('auth_conf.xml'), pending).then(() => () => {}),
    );
    if (key !== 'rejected.key') apply();
  }
  const isolation = await isolateJob([], 'index', {}, {}, { secretFiles: () => adminFiles.paths });
  const getAccess = (key: string) => isolation?.rules.findLast(({ path }) => path === at(key))?.access;
  expect(['first.key', 'second.key', 'rejected.key'].map(getAccess)).toEqual(['hidden', 'hidden', undefined]);
});

it('exposes the libraries of an environment on the PATH', async () => {
  vi.stubEnv('PATH', `${at('source/env/bin')}:${at('bin')}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const access = await accessOfJob(['source', 'share'], 'index');
  for (const name of ['bin', 'lib', 'lib64', 'libexec', 'share']) expect(access(`source/env/${name}`)).toBe('read');
  expect(['source/env', 'share'].map(access)).toEqual([undefined, 'hidden']);
});

it('keeps the temporary folders private unless an option names one', async () => {
  const needs = { environment: { TMPDIR: '/tmp' } };
  expect(await isolateJob([], 'index', { 'jobs.writable': ['/dev/shm/'] }, needs)).toMatchObject({
    privateFolders: ['/tmp', '/var/tmp'],
  });
});

/** Creates `shown` and `unseen` as files, and expects that the job can read only the former. */
async function expectVisible(shown: string[], unseen: string[], isolate: () => ReturnType<typeof isolateJob>) {
  for (const name of [...shown, ...unseen]) if (!existsSync(at(name))) put(name);
  const rules = (await isolate())?.rules ?? [];
  const isShown = (name: string) => (findPathRule(rules, at(name))?.access ?? 'hidden') !== 'hidden';
  expect([...shown, ...unseen].filter(isShown)).toEqual(shown);
}

function put(name: string, text = ''): string {
  mkdirSync(dirname(at(name)), { recursive: true });
  writeFileSync(at(name), text);
  return at(name);
}

it('shows the programs in a home folder and those that links lead to, but no documents', async () => {
  vi.stubEnv('HOME', at('ada'));
  vi.stubEnv('PATH', ['ada', 'ada/.local/bin', 'ada/.pyenv/shims', 'ada/conda/bin'].map(at).join(':'));
  onTestFinished(() => void vi.unstubAllEnvs());
  put('ada/.local/bin/own');
  for (const target of ['ada/project/script', 'apps/qc/qc', 'apps/mapper/bin/mapper', 'server/run.sh'])
    symlinkSync(put(target), at(`ada/.local/bin/${target.replaceAll('/', '-')}`));
  await expectVisible(
    ['ada/.local/lib/a', 'ada/.pyenv/versions/a', 'ada/conda/conda-meta/a', 'apps/qc/qc.jar', 'apps/mapper/share/a'],
    ['ada/notes', 'ada/.local/share/keyring', 'ada/project/data', 'apps/mapper/private', 'server/config/galaxy.yml'],
    () => isolateJob([], 'index'),
  );
});

it('shows what set-up code and variables name, but no Galaxy server and no hidden folder', async () => {
  const script = put('site/env.sh', `export PATH=${at('site/aligner/bin')}:$PATH\nSECRET_FILE=${at('site/secret')}`);
  const setUp = `. ${script}\n. ${at('base/etc/profile.d/conda.sh')}\nexport CONDA_PREFIX='${at('my envs/one')}'
    # ${at('comment')}\ncd "$PREFIX"${at('suffix')}`;
  const variables = `export BLASTDB=${at('blast')} GALAXY_ROOT=${at('old')} RUNS=${at('runs/a')}`;
  await expectVisible(
    ['site/aligner/lib/a', 'base/conda-meta/a', 'base/envs/b/bin/a', 'my envs/one/conda-meta/a', 'blast/nt'],
    ['site/secret', 'comment', 'suffix', 'old/config/galaxy.yml', 'runs/a/b'],
    () => isolateJob(['runs'], 'index', {}, { setUp: `${setUp}\n${variables}` }),
  );
});

it('shows a reference that the command names without its extension, but never the root', async () => {
  const needs = { tables: [[['/'], [at('shortened/hg38.fa')], [at('shortened/mm10.fa')]]] };
  await expectVisible(['shortened/hg38.fa', 'shortened/hg38.1.bt2'], ['shortened/mm10.fa'], () =>
    isolateJob([], 'shortened/hg38', {}, needs),
  );
});

it.each([
  ['auto', false, []],
  ['auto', true, ['installed']],
  ['required', false, ['bundled', 'installed']],
  ['off', true, []],
])(
  'without bubblewrap, with the mode %s on a node that is reachable (%s), refuses %j',
  async (mode, isReachable, refused) => {
    const executor = { isolationSupport: () => ({ cause: 'it is broken', remedy: 'Repair it.' }) };
    const isolation = createIsolation([], { 'jobs.isolation': mode }, { executor, reachability: { isReachable } });
    for (const kind of ['bundled', 'installed']) {
      const job = describeJob('index', { tool: { file: at('tools/tool.xml'), bundled: kind === 'bundled' } });
      const isRefused = (refused as string[]).includes(kind);
      if (isRefused) await expect(isolation.of(job)).rejects.toMatchObject({ code: 'jobs/not-isolated' });
      else expect(await isolation.of(job)).toBeUndefined();
      expect((await isolation.ofBatchJob(job, false))?.isRequired ?? false).toBe(isRefused);
    }
  },
);

it('names the flags of the engine in whose container the node runs', () => {
  expect(findContainerRemedy((file) => file === '/.dockerenv')).toContain('systempaths=unconfined');
  expect(findContainerRemedy((file) => file === '/run/.containerenv')).toContain('unmask=ALL');
  expect(findContainerRemedy(() => false)).toBeUndefined();
});

it('tells a failed job of a missing path only if the sandbox lacks it', async () => {
  const isolation = {
    rules: [{ path: '/srv/tools', access: 'read' as const }],
    privateFolders: ['/tmp'],
    blobs: ['/d/b/x'],
  };
  const describe = (path: string) => describeHiddenPath(`cat: ${path}: No such file or directory`, isolation, '/d/job');
  expect(await describe('/srv/db/nt')).toMatch(/cannot see \/srv\/db\/nt,.*jobs\.readable/);
  for (const path of ['/srv/tools/a', '/usr/bin/a', '/etc/python3/a', '/tmp/a', '/d/job/a', '/d/b/x.bai', 'a/b/c'])
    expect(await describe(path)).toBeUndefined();
  expect(await describeHiddenPath('reading /srv/db/nt', isolation, '/d/job')).toBeUndefined();
});

it('names the hidden target of a link, and reads no link that the job cannot see', async () => {
  for (const name of ['shown/bin', 'shown/closed', 'unlisted']) mkdirSync(at(name), { recursive: true });
  const links = {
    'shown/bin/m2.conf': at('unlisted/m2.conf'),
    'shown/bin/chain': 'm2.conf',
    'shown/conf': '../unlisted',
    'shown/broken': 'bin/absent',
    'shown/loop': 'loop',
    'shown/closed/link': at('unlisted/secret'),
  };
  for (const [link, target] of Object.entries(links)) symlinkSync(target, at(link));
  const rules = [
    { path: at('shown'), access: 'read' as const },
    { path: at('shown/closed'), access: 'hidden' as const },
  ];
  const describe = (name: string) =>
    describeHiddenPath(`java.nio.file.NoSuchFileException: ${at(name)}`, { rules, blobs: [] }, '/d/job');
  for (const name of ['shown/bin/m2.conf', 'shown/bin/chain', 'shown/conf/m2.conf'])
    expect(await describe(name)).toContain(`cannot see ${at('unlisted/m2.conf')}, to which ${at(name)} links`);
  for (const name of ['shown/broken', 'shown/loop']) expect(await describe(name)).toBeUndefined();
  expect(await describe('shown/closed/link')).not.toContain('secret');
});

it("tells a job that lacks a module's program to have its folder listed", () => {
  expect(describeHiddenModule('bwa: command not found', 'module load bwa/0.7')).toContain('jobs.readable');
  expect(describeHiddenModule('bwa: command not found', 'export A=1')).toBeUndefined();
});

it('lets jobs write to the temporary folders that the administrator names, but not to programs or through links', async () => {
  const site = mkdtempSync('/var/tmp/job-isolation-');
  onTestFinished(() => rmSync(site, { recursive: true }));
  for (const name of ['users', 'java', 'runs', 'work', 'bin', 'lib', 'modules', 'kept/env', 'conda'])
    mkdirSync(join(site, name), { recursive: true });
  writeFileSync(join(site, 'modules/init.sh'), '');
  symlinkSync(scratch.path, join(site, 'link'));
  const isolation = await isolateJob(
    [],
    'index',
    { 'jobs.readable': [`${site}/kept`] },
    {
      environment: {
        TMPDIR: `${site}/users/$USER`,
        _JAVA_OPTIONS: `-Djava.io.tmpdir=${site}/java`,
        CALIBRATION_DIR: `${site}/runs`,
        LD_LIBRARY_PATH: `${site}/lib`,
        JAVA_HOME: `${site}/lib`,
        OTHERS: `${site}/kept/env:${site}/link/node:/var/tmp/../lib`,
      },
      setUp: `export ENVIRONMENT=${site}/conda`,
      destinationSetUp: `. ${site}/modules/$VERSION/init.sh\nmodule use -a ${site}/modules\nINIT=${site}/modules/init.sh\nexport PATH="${site}/bin:$PATH"\nmkdir -p "${site}/work/new/deep"`,
    },
  );
  const access = new Map(isolation?.rules.map(({ path, access }) => [path, access]));
  expect([...access.keys()].filter((path) => path.startsWith('/var/') && access.get(path) === 'write')).toEqual(
    ['work', 'users', 'java', 'runs', 'users/$USER'].map((name) => join(site, name)),
  );
});
