import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import { readAuthConf } from '../../../../node/accounts/ldap/auth-conf.js';
import type { NodeCore } from '../../../../node/app/core.js';
import { getJobIsolationOptions } from '../../../../node/app/isolation-options.js';
import { AdminFiles } from '../../../../node/formats/admin-files.js';
import { JobIsolation, type JobSandboxAccessNeeds } from '../../../../node/jobs/isolation/job-isolation.js';
import type { BubblewrapInfo } from '../../../../node/jobs/run-spec.js';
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

async function isolateJob(sources: string[], reference: string, more = {}, needs = {}, deps = {}) {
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
      coordinator: () => undefined,
      storageFolders: () => [],
      foreignFolders: () => [],
      secretFiles: () => [],
      clock: new ManualClock(),
      log: silentLogger,
      ...deps,
    },
    getJobIsolationOptions({ options, folder, runtime: { sources: {} } } as unknown as NodeCore),
  ).of({
    tool: { file: at('tools/tool.xml'), dataManager: {} },
    command: { script: `cat ${at(reference)}`, configFiles: [], environment: {} },
    blobs: [],
    linkedFiles: [],
    tables: [[[at(reference)]]],
    environment: {},
    ...needs,
  } as unknown as JobSandboxAccessNeeds);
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

it("keeps the temporary folders private unless an option names one, and lists the administrator's paths in them", async () => {
  const needs = { environment: { TMPDIR: '/tmp', DB: '/opt/tmp/a:/var/tmp/db/b' }, setUp: '. "/tmp/modules/init.sh"' };
  expect(await isolateJob([], 'index', { 'jobs.writable': ['/dev/shm/'] }, needs)).toMatchObject({
    privateFolders: ['/tmp', '/var/tmp'],
    configured: ['/tmp/modules', '/var/tmp/db'],
  });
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
