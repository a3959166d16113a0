/**
 * Runs real wrappers in each kind of environment: the administrator's set-up script, the sandbox, conda and containers.
 */

import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { JobHandlerProcessPool } from '../../../../node/jobs/handler/handler-pool.js';
import { findJobProcessesUnderFolder } from '../../../../node/jobs/run-folder/process-sweep.js';
import { getJobRunFolderPaths } from '../../../../node/jobs/run-spec.js';
import { canDisableUserNamespaces } from '../../../../node/jobs/runners/sandbox-program.js';
import {
  type ToolContainerConfig,
  ToolDependencyResolver,
  type ToolDependencyResolverOptions,
} from '../../../../node/toolbox/requirements/requirements.js';
import { ImageAndCondaEnvInventory } from '../../../../node/toolbox/requirements/software-inventory.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import { sleep, systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { expectMemoryNear, holdMemory, untilSampled } from '../../../fixtures/node/jobs/known-use.js';
import { openPodman, TEST_CONTAINER_IMAGE, type TestPodman, unpackImage } from '../../../support/podman.js';
import { createVersionPolicy } from '../../../support/program-versions.js';
import { itWithPrograms } from '../../../support/programs.js';
import { createHandlerPool } from './real-handlers.js';

let fixture: JobManagerFixture;
let pool: JobHandlerProcessPool;
let now: number;

beforeEach(async () => {
  now = 0;
  fixture = await JobManagerFixture.create();
  pool = createHandlerPool();
  fixture.executor = pool;
  await pool.start();
});

afterEach(async () => {
  await fixture.jobs?.stop();
  await pool.stop();
  await removeJobFixtures();
});

interface Wrapper {
  command: string;
  requirements?: string;
  confined?: boolean;
  bundled?: boolean;
  more?: string;
}

/** Starts the fixture with a single tool, whose id is `it` and which has one output. */
async function open(wrapper: Wrapper, options: Partial<ToolDependencyResolverOptions> = {}): Promise<void> {
  const { command, requirements = '', confined = false, more = '' } = wrapper;
  const folder = join(fixture.folder, 'tools');
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    join(folder, 'it.xml'),
    `<tool id="it" name="it" version="1" profile="23.0"><requirements>${requirements}</requirements>${more}
    <command><![CDATA[${command}]]></command>
    <inputs><param name="input" type="data" format="data" optional="true"/></inputs>
    <outputs><data name="out" format="txt"/></outputs></tool>`,
  );
  const settings = { path: process.env.PATH ?? '', environment: null, container: null, ...options };
  const stock = new ImageAndCondaEnvInventory({ clock: systemClock, log: silentLogger }, settings);
  await stock.look();
  const programs = new ToolDependencyResolver(
    { versions: createVersionPolicy({ acceptsAll: true }), clock: { monotonic: () => now }, stock },
    settings,
  );
  const toolbox = await createToolbox(
    { datatypes: createDatatypes(), log: silentLogger, programs },
    { folders: [folder], bundled: false },
  );
  const tool = toolbox.tool('it');
  if (tool === undefined) throw new Error(JSON.stringify(toolbox.problems()));
  if (wrapper.bundled) tool.bundled = true;
  if (confined) tool.confine = 'sandbox';
  fixture.deps = { ...fixture.deps, toolbox, programs };
  await fixture.open();
}

async function upload(text: string): Promise<string> {
  const path = join(fixture.folder, 'upload.txt');
  writeFileSync(path, text);
  const item = { name: 'a', extension: 'txt', genomeBuild: '?', toPosixLines: false, spaceToTab: false, tags: [] };
  const { job, outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
    history: JOB_HISTORY_ID,
    tool: '__DATA_FETCH__',
    items: [{ ...item, autoDecompress: false, source: { kind: 'file', path } }],
  });
  expect(await fixture.ended(job)).toMatchObject({ state: 'ok' });
  return outputs.output0 ?? '';
}

async function submit(input?: string): Promise<{ job: string; out: string }> {
  const output = { name: 'out', label: 'out', extension: 'txt', hidden: false };
  const [submitted] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, [
    {
      tool: 'it',
      toolVersion: '1',
      history: JOB_HISTORY_ID,
      state: { input: input === undefined ? null : { src: 'hda', id: input } },
      inputs: input === undefined ? {} : { input: [{ kind: 'dataset', id: input }] },
      outputs: [output],
    },
  ]);
  return { job: submitted?.job ?? '', out: submitted?.outputs.out ?? '' };
}

/** Polls for the marker file that shows that the tool's first process has started. */
async function waitForToolStart(job: string, attempt: number): Promise<void> {
  const { entered: mark } = getJobRunFolderPaths(join(fixture.folder, 'jobs', `${job}-${attempt}`));
  while (!existsSync(mark)) await sleep(systemClock, 10);
}

async function run(input?: string) {
  const { job, out } = await submit(input);
  const outcome = await fixture.ended(job);
  return { outcome, text: outcome.state === 'ok' ? (await fixture.bytes(out)).toString() : '' };
}

function writeScript(path: string, text: string): void {
  mkdirSync(join(path, '..'), { recursive: true });
  writeFileSync(path, `#!/bin/sh\n${text}\n`);
  chmodSync(path, 0o755);
}

const PACKAGE = '<requirement type="package" version="1.2">galaxy-test-aligner</requirement>';

describe('a tool whose programs are missing', () => {
  it('is rejected at submission, and no job is created', async () => {
    await open({ command: "galaxy-test-aligner > '$out'", requirements: PACKAGE });
    await expect(submit()).rejects.toMatchObject({
      code: 'toolbox/programs',
      message: expect.stringContaining('galaxy-test-aligner 1.2 is not installed'),
    });
    expect([...(await fixture.view()).list('job')]).toEqual([]);
    expect(fixture.jobs.counts()).toMatchObject({ queued: 0, running: 0 });
  });

  it('is marked as unavailable in the tool panel and form', async () => {
    await open({ command: 'true', requirements: PACKAGE });
    const { toolbox } = fixture.deps as { toolbox: Awaited<ReturnType<typeof createToolbox>> };
    const tool = toolbox.tool('it');
    if (tool === undefined) throw new Error('no tool');
    expect(toolbox.describe(tool, { ioDetails: false, linkDetails: true }).description).toBe(
      '(cannot run on this node: galaxy-test-aligner 1.2 is not installed)',
    );
  });

  it('fails with the reason if the programs were removed while the job was queued', async () => {
    const bin = join(fixture.folder, 'bin');
    writeScript(join(bin, 'galaxy-test-aligner'), 'echo aligned');
    fixture.options = { startsClosed: true };
    await open({ command: "galaxy-test-aligner > '$out'", requirements: PACKAGE }, { path: bin });
    const { job } = await submit();
    rmSync(bin, { recursive: true });
    now += 60_000;
    fixture.jobs.open();
    expect(await fixture.ended(job)).toMatchObject({
      state: 'error',
      message: expect.stringContaining('galaxy-test-aligner 1.2 is not installed'),
    });
  });
});

describe("a wrapper's environment", () => {
  const command = String.raw`{ printf 'ü' | wc -m; printf 'a\nB\n' | sort | head -n 1; echo "[\$PYTHONWARNINGS]"; } | xargs > '$out'`;
  const more = `<environment_variables><environment_variable name="LANG">C</environment_variable>
    <environment_variable name="PYTHONWARNINGS">error</environment_variable></environment_variables>`;

  it.each([
    ['has UTF-8, the order of bytes and no Python warnings', {}, '1 B [ignore]\n'],
    ["keeps the wrapper's own variables", { more }, '2 B [error]\n'],
    ['has the C locale if the tool is bundled', { bundled: true }, '2 B []\n'],
  ])('%s', async (_, wrapper, text) => {
    await open({ command, ...wrapper });
    expect(await run()).toMatchObject({ outcome: { stderr: '' }, text });
  });

  it('has a python command where the set-up code leaves only python3, and keeps its locale', async () => {
    const bin = join(fixture.folder, 'bin');
    writeScript(join(bin, 'python3'), 'echo "three $1 $LC_ALL$LANG"');
    await open(
      { command: "/usr/bin/env python 'a b' > '$out'", requirements: PACKAGE },
      { environment: `export PATH=${bin} LC_ALL=POSIX` },
    );
    expect(await run()).toMatchObject({ outcome: { stderr: '' }, text: 'three a b POSIX\n' });
  });

  it('has a program under its original name if PATH has it under another', async () => {
    const bin = join(fixture.folder, 'bin');
    writeScript(join(bin, 'PicardCommandLine'), 'echo "renamed $1"');
    await open(
      {
        command: "/usr/bin/env picard 'a b' > '$out'",
        requirements: `<requirement type="package">picard</requirement>${PACKAGE}`,
      },
      { path: bin, environment: `export PATH=${bin}:$PATH` },
    );
    expect(await run()).toMatchObject({ outcome: { stderr: '' }, text: 'renamed a b\n' });
  });
});

describe("the administrator's set-up script", () => {
  it('is sourced once per package, before the command and the version command', async () => {
    const modules = join(fixture.folder, 'modules');
    writeScript(join(modules, 'galaxy-test-aligner', '1.2', 'bin', 'galaxy-test-aligner'), 'echo "aligned $1"');
    await open(
      {
        command: 'galaxy-test-aligner "\\$LOADED" > \'$out\'',
        requirements: `${PACKAGE}<requirement type="package" version="7">galaxy-test-other</requirement>`,
        more: '<version_command>galaxy-test-aligner version</version_command>',
      },
      { environment: `PATH=${modules}/{name}/{version}/bin:$PATH\nexport LOADED="\${LOADED:-}+{name}"` },
    );
    const { outcome, text } = await run();
    expect(text).toBe('aligned +galaxy-test-aligner+galaxy-test-other\n');
    expect(outcome).toMatchObject({ state: 'ok', toolVersion: 'aligned version' });
  });

  it.each([
    ['fails', 'echo "no module {name}" >&2; false'],
    ['exits the shell', 'echo "no module {name}" >&2; exit 0'],
  ])('fails the job with its error output when it %s, and the tool does not run', async (_, environment) => {
    const ran = join(fixture.folder, 'ran');
    await open({ command: `touch ${ran}; echo x > '$out'`, requirements: PACKAGE }, { environment });
    const { outcome } = await run();
    expect(outcome).toMatchObject({
      state: 'error',
      message: expect.stringContaining(
        'The programs of this tool could not be set up on this node: no module galaxy-test-aligner.',
      ),
    });
    expect(() => readFileSync(ran)).toThrow('ENOENT');
  });
});

/** Starts a local TCP server that counts incoming connections. */
async function startListener(): Promise<{ server: Server; port: number; countConnections: () => number }> {
  let count = 0;
  const server = createServer((socket) => {
    count += 1;
    socket.end('hello');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  const port = typeof address === 'object' && address !== null ? address.port : 0;
  return { server, port, countConnections: () => count };
}

/** A command that writes to each temporary folder, and then prints the notes in the run's folder. */
const LEAVE_NOTES = `for f in /tmp /var/tmp /dev/shm; do test ! -e \\$f/note && echo a > \\$f/note || exit 1; done;
  cat ../*/note > '$out'`;

async function expectOwnTemporaryFolders(): Promise<void> {
  for (let job = 0; job < 2; job++) expect(await run()).toMatchObject({ outcome: { state: 'ok' }, text: 'a\na\na\n' });
}

describe('a tool in the sandbox', () => {
  itWithPrograms('bwrap')("has its temporary folders and shared memory in the run's folder", async () => {
    await open({ confined: true, command: LEAVE_NOTES });
    await expectOwnTemporaryFolders();
  });

  itWithPrograms('bwrap')(
    'reads its inputs, writes its outputs, and has its environment and its temporary files',
    async () => {
      await open({
        confined: true,
        command:
          "tr a-z A-Z < '$input' > '$out' && echo \"\\$ODD\" >> '$out' && echo \"\\$GALAXY_SLOTS\" > /tmp/x && cat /tmp/x >> '$out' && test -w \"\\$HOME\"",
        more: '<environment_variables><environment_variable name="ODD">it\'s "two"</environment_variable></environment_variables>',
      });
      const { outcome, text } = await run(await upload('acgt\n'));
      expect(outcome.message).toBeUndefined();
      expect(text).toBe('ACGT\nit\'s "two"\n1\n');
    },
  );

  itWithPrograms('bwrap')('cannot read other files of the node, nor see its processes, nor become root', async () => {
    const secret = join(fixture.folder, 'secret');
    writeFileSync(secret, 'a secret');
    await open({
      confined: true,
      command: `(cat ${secret} || echo refused; ls ${fixture.folder}; ls -d /proc/[0-9]* | wc -l; cat /etc/shadow || echo hidden; grep CapEff /proc/self/status) > '$out' 2>/dev/null`,
    });
    const { text } = await run();
    const [first, ...rest] = text.trim().split('\n');
    expect(first).toBe('refused');
    expect(text).not.toContain('a secret');
    // The sandbox exposes only this job's folder from the data folder.
    expect(rest[0]).toBe('jobs');
    expect(Number(rest[1])).toBeLessThan(12);
    expect(rest.slice(2)).toEqual(['hidden', 'CapEff:\t0000000000000000']);
  });

  itWithPrograms('bwrap')(
    'cannot connect to a local port that the same tool can reach outside the sandbox',
    async () => {
      const { server, port, countConnections } = await startListener();
      const command = `bash -c 'exec 3<>/dev/tcp/127.0.0.1/${port} && cat <&3' > '$out' 2>/dev/null || echo refused > '$out'`;
      await open({ command });
      expect((await run()).text).toBe('hello');
      expect(countConnections()).toBe(1);
      await fixture.close();
      await open({ command, confined: true });
      expect((await run()).text).toBe('refused\n');
      expect(countConnections()).toBe(1);
      server.close();
    },
  );

  itWithPrograms('bwrap')('cannot write outside its own folders or replace its log file with a link', async () => {
    const victim = join(fixture.folder, 'victim');
    writeFileSync(victim, 'untouched');
    await open({
      confined: true,
      command: `(ln -sf ${victim} ../stdout || echo kept; touch ../x || echo kept; touch /usr/x || echo kept) > '$out' 2>/dev/null; echo noise`,
    });
    const { outcome, text } = await run();
    expect(text).toBe('kept\nkept\nkept\n');
    expect(outcome).toMatchObject({ state: 'ok', stdout: 'noise\n' });
    expect(readFileSync(victim, 'utf8')).toBe('untouched');
  });

  itWithPrograms('bwrap')('can clear its temporary folder, including the start marker file', async () => {
    await open({ confined: true, command: "rm -f /tmp/.[a-z]*; echo done > '$out'" });
    expect(await run()).toMatchObject({ outcome: { state: 'ok', exitCode: 0 }, text: 'done\n' });
  });

  itWithPrograms('bwrap')('is cancelled with all its processes', async () => {
    await open({ confined: true, command: "sleep 1000 & sleep 1000 > '$out'" });
    const { job } = await submit();
    await waitForToolStart(job, 1);
    // Poll, because processes are identified by their environment, which is unreadable during an exec.
    while (findJobProcessesUnderFolder(join(fixture.folder, 'jobs')).length < 2) await sleep(systemClock, 10);
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'deleted' });
    expect(findJobProcessesUnderFolder(join(fixture.folder, 'jobs'))).toEqual([]);
  });

  itWithPrograms('bwrap')('cannot create a user namespace if bubblewrap supports disabling them', async () => {
    await open({ confined: true, command: "(unshare --user true && echo made || echo refused) > '$out' 2>/dev/null" });
    expect((await run()).text).toBe(canDisableUserNamespaces(process.env.PATH ?? '') ? 'refused\n' : 'made\n');
  });

  itWithPrograms('bwrap', 'samtools')('has its outputs indexed inside the sandbox too', async () => {
    const ran = join(fixture.folder, 'ran');
    const bin = join(fixture.folder, 'bin');
    // This fake samtools is not visible in the sandbox, which finds the system's samtools instead.
    writeScript(join(bin, 'samtools'), `echo outside > ${ran}; exit 1`);
    await pool.stop();
    const path = process.env.PATH;
    process.env.PATH = `${bin}:${path}`;
    await pool.start();
    process.env.PATH = path;
    const sam = '@HD\\tVN:1.6\\n@SQ\\tSN:chrM\\tLN:90\\nr\\t0\\tchrM\\t5\\t9\\t2M\\t*\\t0\\t0\\tAC\\tII\\n';
    await open({
      confined: true,
      command: `printf '${sam}' | samtools sort -o '$out' - && echo '{"out": {"ext": "bam"}}' > galaxy.json`,
    });
    const { outcome } = await run();
    expect(outcome).toMatchObject({ state: 'ok', outputs: { out: { metadata: { reference_names: ['chrM'] } } } });
    expect(outcome.outputs.out?.files.map(({ role, path: name }) => [role, name])).toEqual([
      ['primary', ''],
      ['metadata', 'bam_index'],
    ]);
    expect(existsSync(ran)).toBe(false);
  });

  it('is rejected at submission if the machine has no sandbox', async () => {
    await open({ confined: true, command: "echo x > '$out'" }, { path: join(fixture.folder, 'nothing') });
    await expect(submit()).rejects.toMatchObject({ code: 'toolbox/unconfined' });
  });

  it('fails if the job manager has no requirement resolver', async () => {
    await open({ confined: true, command: "echo x > '$out'" });
    await fixture.close();
    const { programs: _, ...deps } = fixture.deps;
    fixture.deps = deps;
    await fixture.open();
    const { outcome } = await run();
    expect(outcome).toMatchObject({ state: 'error', message: expect.stringContaining('must run in a sandbox') });
  });

  /** Runs a job with a shell script in place of bubblewrap. */
  async function runWithBubblewrap(script: string) {
    const bin = join(fixture.folder, 'bin');
    writeScript(join(bin, 'bwrap'), script);
    await pool.stop();
    const path = process.env.PATH;
    process.env.PATH = `${bin}:${path}`;
    await pool.start();
    process.env.PATH = path;
    await open({ confined: true, command: "echo x > '$out'" }, { path: bin });
    return (await run()).outcome;
  }

  it('starts again if a folder was removed while the sandbox was being built', async () => {
    const seen = join(fixture.folder, 'seen');
    const outcome = await runWithBubblewrap(`export PATH='${process.env.PATH}'
case "$*" in *'${fixture.folder}'*) [ -e '${seen}' ] || { : > '${seen}'; exec bwrap --ro-bind / / --tmpfs '${seen}-gone' true; };; esac
exec bwrap "$@"`);
    expect(outcome).toMatchObject({ state: 'ok', attempt: 2 });
  });

  it("fails with bubblewrap's error if the sandbox cannot start", async () => {
    const outcome = await runWithBubblewrap('echo "bwrap: No permissions to create new namespace" >&2; exit 1');
    expect(outcome).toMatchObject({
      state: 'error',
      message: 'The sandbox for this tool could not be started: bwrap: No permissions to create new namespace.',
    });
  });
});

describe('a tool whose package is in a folder of images', () => {
  /** Sets up a folder of Apptainer images in which the highest build is a link to an unpacked image, as on CVMFS. */
  async function setUpApptainer(wrapper: Wrapper, choice: Partial<ToolContainerConfig> = {}): Promise<void> {
    const [folder, root] = [join(fixture.folder, 'all'), join(fixture.folder, 'unpacked')];
    unpackImage(root);
    writeScript(join(root, 'bin', 'galaxy-test-aligner'), 'tr a-z A-Z');
    mkdirSync(folder);
    writeFileSync(join(folder, 'galaxy-test-aligner:1.2--h9_2'), 'no image');
    symlinkSync(root, join(folder, 'galaxy-test-aligner:1.2--h1_10'));
    const container: ToolContainerConfig = {
      engine: 'apptainer',
      folder,
      images: {},
      readable: [],
      network: false,
      limits: true,
      ...choice,
    };
    await open(
      { requirements: PACKAGE, ...wrapper },
      { container, referenceFolders: [join(fixture.folder, 'tool-data')] },
    );
  }

  itWithPrograms('apptainer', 'busybox')('runs in the highest build, with no engine messages in its log', async () => {
    await setUpApptainer({ command: "galaxy-test-aligner < '$input' > '$out'" });
    const { outcome, text } = await run(await upload('acgt\n'));
    expect(outcome).toMatchObject({ state: 'ok', stderr: '', metrics: { cpu_seconds: expect.any(Number) } });
    expect(text).toBe('ACGT\n');
  });

  itWithPrograms('apptainer', 'busybox')(
    "has its temporary folders and shared memory in the run's folder",
    async () => {
      await setUpApptainer({ command: LEAVE_NOTES });
      await expectOwnTemporaryFolders();
    },
  );

  itWithPrograms('apptainer', 'busybox')(
    "has its packages' variables, the reference data and the engine's arguments",
    async () => {
      const genome = join(fixture.folder, 'tool-data/managed/genome');
      writeScript(genome, 'echo ACGT');
      const command = `(echo "\\$CONFIG \\$GIVEN"; sh ${genome}) > '$out'`;
      await setUpApptainer({ command }, { arguments: ['--env=GIVEN=yes'] });
      const scripts = join(fixture.folder, 'unpacked/usr/local/etc/conda/activate.d');
      writeScript(join(scripts, 'aligner.sh'), 'export CONFIG=$CONDA_PREFIX/config');
      writeScript(join(scripts, 'activate-gcc.sh'), 'exit 1');
      expect((await run()).text).toBe('/usr/local/config yes\nACGT\n');
    },
  );

  for (const [listed, confined, connections] of [
    ['it', false, 1],
    ['other', false, 0],
    ['it', true, 0],
  ] as const) {
    itWithPrograms('apptainer', 'busybox')(
      `makes ${connections} connections with networkFor ${listed}, confined: ${confined}`,
      async () => {
        const { server, port, countConnections } = await startListener();
        await setUpApptainer(
          { confined, command: `nc 127.0.0.1 ${port} </dev/null > '$out' 2>&1 || true` },
          { networkFor: [listed] },
        );
        const { outcome } = await run().finally(() => server.close());
        expect([outcome.state, countConnections()]).toEqual(['ok', connections]);
      },
    );
  }

  itWithPrograms('apptainer', 'busybox')('is confined in the container if it requires a sandbox', async () => {
    const other = join(fixture.folder, 'other');
    writeFileSync(other, 'of somebody else');
    await setUpApptainer({
      confined: true,
      command: `(touch ../x || echo kept; touch /bin/x || echo kept; cat ${other} || echo hidden; ls /sys/class/net) > '$out' 2>/dev/null`,
    });
    expect((await run()).text).toBe('kept\nkept\nhidden\nlo\n');
  });
});

describe('a tool whose package is in a conda environment', () => {
  async function setUpConda(wrapper: Wrapper): Promise<string> {
    const conda = join(fixture.folder, "conda's own");
    const prefix = join(conda, 'envs', '__galaxy-test-aligner@1.2');
    mkdirSync(join(prefix, 'conda-meta'), { recursive: true });
    writeScript(join(prefix, 'bin', 'galaxy-test-aligner'), 'echo "aligned $ALIGNER_MODE"');
    writeScript(join(prefix, 'etc', 'conda', 'activate.d', 'mode.sh'), 'export ALIGNER_MODE=well; false');
    await open({ requirements: PACKAGE, ...wrapper }, { conda });
    return prefix;
  }

  it("runs with the environment's programs and activation scripts, and fails if the environment is broken", async () => {
    const prefix = await setUpConda({ command: "galaxy-test-aligner > '$out'" });
    writeFileSync(join(prefix, 'conda-meta', 'galaxy-test-aligner-1.2.7-h1_0.json'), '{}');
    now += 3_600_000;
    expect(await run()).toMatchObject({ text: 'aligned well\n', outcome: { programs: [{ found: '1.2.7' }] } });
    rmSync(join(prefix, 'conda-meta'), { recursive: true });
    expect((await run()).outcome).toMatchObject({
      state: 'error',
      message: expect.stringContaining(`${prefix} is not a conda environment`),
    });
  });

  itWithPrograms('bwrap')(
    'stays in the sandbox when it must be confined, and can only read the environment',
    async () => {
      await setUpConda({
        confined: true,
        command: `(galaxy-test-aligner; touch "\\$CONDA_PREFIX/x" || echo kept) > '$out' 2>/dev/null`,
      });
      expect((await run()).text).toBe('aligned well\nkept\n');
    },
  );
});

describe('a tool in a container', () => {
  let podman: TestPodman | undefined;

  afterEach(async () => {
    await podman?.remove();
    podman = undefined;
  });

  async function setUpPodman(wrapper: Wrapper, choice: Partial<ToolContainerConfig> = {}): Promise<TestPodman> {
    podman = await openPodman(join(fixture.folder, 'podman'));
    const container: ToolContainerConfig = {
      engine: 'podman',
      images: {},
      readable: [],
      network: false,
      limits: true,
      ...choice,
    };
    const requirements = `<container type="docker">${TEST_CONTAINER_IMAGE}</container>`;
    await open({ requirements, ...wrapper }, { container, engineEnvironment: podman.environment });
    return podman;
  }

  itWithPrograms('podman', 'busybox')('runs in the locally available BioContainers image for its package', async () => {
    podman = await openPodman(join(fixture.folder, 'podman'));
    await podman.tag('quay.io/biocontainers/galaxy-test-aligner:1.2--h1_0');
    const container: ToolContainerConfig = { engine: 'podman', images: {}, readable: [], network: false, limits: true };
    await open(
      { command: "ls /bin/busybox /usr > '$out' 2>&1 || true", requirements: PACKAGE },
      { container, engineEnvironment: podman.environment },
    );
    expect((await run()).text).toBe('ls: /usr: No such file or directory\n/bin/busybox\n');
  });

  itWithPrograms('podman', 'busybox')("has the figures of its programs, and not the engine's", async () => {
    const hold = holdMemory(100, untilSampled('"$TMPDIR/.usage"', 100)).replace(/\b(dd|awk|sleep) /g, 'busybox $1 ');
    await setUpPodman({ command: `${hold.replaceAll('$', '\\$')}; cat '$input' '$input' > '$out'` });
    const { metrics } = (await run(await upload('acgt\n'))).outcome;
    expectMemoryNear(metrics?.memory_peak_bytes, 100);
    expect(metrics).toMatchObject({ cpu_seconds: expect.any(Number), input_bytes: 5, output_bytes: 10 });
  });

  itWithPrograms('podman', 'busybox')('sees its input and output at the same paths as on the host', async () => {
    const references = join(fixture.folder, 'ref, "1":a');
    mkdirSync(references);
    writeFileSync(join(references, 'genome'), 'the genome\n');
    const opened = await setUpPodman(
      {
        command: `cat '$input' > '$out' && cat '${references}/genome' >> '$out' && echo "\\$ODD" >> '$out' && (ls /usr || true) >> '$out' 2>&1; cat '$__tool_directory__/it.xml' | wc -l >> '$out'; echo "\\$GALAXY_SLOTS" >> '$out'`,
        more: '<environment_variables><environment_variable name="ODD">it\'s two</environment_variable></environment_variables><version_command>echo version one</version_command>',
      },
      { readable: [references] },
    );
    const { outcome, text } = await run(await upload('acgt\n'));
    expect(outcome.message).toBeUndefined();
    expect(text.split('\n').slice(0, 6)).toEqual([
      'acgt',
      'the genome',
      "it's two",
      'ls: /usr: No such file or directory',
      '3',
      '1',
    ]);
    expect(outcome).toMatchObject({ state: 'ok', exitCode: 0, toolVersion: 'version one' });
    expect(await opened.containers()).toEqual([]);
  });

  itWithPrograms('podman', 'busybox')(
    'reports its own exit code, and has no capabilities or network access',
    async () => {
      const { server, port, countConnections } = await startListener();
      await setUpPodman({
        command: `(cat /proc/self/status | while read -r name value; do test "\\$name" = CapEff: && echo "\\$value" || true; done; nc 127.0.0.1 ${port} </dev/null || echo refused) > '$out' 2>/dev/null; exit 3`,
      });
      const { job, out } = await submit();
      expect(await fixture.ended(job)).toMatchObject({ state: 'error', exitCode: 3 });
      expect((await fixture.bytes(out)).toString()).toBe('0000000000000000\nrefused\n');
      expect(countConnections()).toBe(0);
      server.close();
    },
  );

  itWithPrograms('podman', 'busybox')('can write only to its own folders if it requires a sandbox', async () => {
    const victim = join(fixture.folder, 'victim');
    writeFileSync(victim, 'untouched');
    await setUpPodman({
      confined: true,
      command: `(ln -sf ${victim} ../stdout || echo kept; touch /bin/x || echo kept; cat ${victim} || echo hidden; echo t > /tmp/t; cat /tmp/t) > '$out' 2>/dev/null; echo noise`,
    });
    const { outcome, text } = await run();
    expect(text).toBe('kept\nkept\nhidden\nt\n');
    expect(outcome).toMatchObject({ state: 'ok', stdout: 'noise\n' });
    expect(readFileSync(victim, 'utf8')).toBe('untouched');
  });

  itWithPrograms('podman', 'busybox')("has its temporary folders and shared memory in the run's folder", async () => {
    await setUpPodman({ confined: true, command: LEAVE_NOTES });
    await expectOwnTemporaryFolders();
  });

  itWithPrograms('podman', 'busybox')('has its container removed when the job is cancelled', async () => {
    const opened = await setUpPodman({ command: `echo on > '$out'; sleep 1000 & sleep 1000` });
    const { job } = await submit();
    await waitForToolStart(job, 1);
    expect(await opened.containers()).toHaveLength(1);
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'deleted' });
    expect(findJobProcessesUnderFolder(join(fixture.folder, 'jobs'))).toEqual([]);
    expect(await opened.containers()).toEqual([]);
  });

  itWithPrograms('podman', 'busybox')('is killed when its supervisor dies, before the job is retried', async () => {
    const opened = await setUpPodman({
      command: `echo "\\$HOME" > '$out'; case "\\$HOME" in *-1/home) sleep 1000;; esac`,
    });
    const { job, out } = await submit();
    await waitForToolStart(job, 1);
    const [supervisor] = readFileSync(join(fixture.folder, 'jobs', `${job}-1.run`, 'id'), 'utf8').split(':');
    process.kill(Number(supervisor), 'SIGKILL');
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 2 });
    expect((await fixture.bytes(out)).toString()).toBe(`${join(fixture.folder, 'jobs', `${job}-2`, 'home')}\n`);
    expect(findJobProcessesUnderFolder(join(fixture.folder, 'jobs'))).toEqual([]);
    expect((await opened.containers()).filter((name) => name.includes('-2-'))).toEqual([]);
  });

  itWithPrograms('podman', 'busybox')('fails with a clear message if its image is missing', async () => {
    const name = 'localhost/galaxy-test/none:1';
    await setUpPodman({
      confined: true,
      command: "echo x > '$out'",
      requirements: `<container type="docker">${name}</container>`,
    });
    const { outcome } = await run();
    expect(outcome).toMatchObject({ state: 'error' });
    expect(outcome.message).toMatch(
      /^The container for this tool \(podman, localhost\/galaxy-test\/none:1\) could not be started: Error: .*image not known\. The image of this tool is not downloaded automatically; ask the administrator to run "podman pull localhost\/galaxy-test\/none:1"\.$/,
    );
  });
});
