import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { addEngineArguments } from '../../../../node/jobs/dispatch/run-sandbox.js';
import type { ContainerSpec } from '../../../../node/jobs/run-spec.js';
import { buildContainerCommand } from '../../../../node/jobs/runners/container.js';
import {
  buildEnvironmentScript,
  buildSandboxEntryScript,
  type SandboxedJobLaunchRequest,
} from '../../../../node/jobs/runners/enclosed.js';
import { buildSandboxCommand } from '../../../../node/jobs/runners/sandbox.js';
import { canDisableUserNamespaces } from '../../../../node/jobs/runners/sandbox-program.js';

const NAMESPACES = '/proc/sys/user/max_user_namespaces';

const FOLDER = '/data/jobs/00000000000000c1-2';
const ANNA = { uid: 1000, gid: 1001 };
const ROOT = { uid: 0, gid: 0 };

function run(options: Partial<SandboxedJobLaunchRequest> = {}): SandboxedJobLaunchRequest {
  return {
    spec: { job: '00000000000000c1', attempt: 2, folder: FOLDER, cores: 4, memoryMb: 2048 },
    purpose: 'tool',
    cwd: `${FOLDER}/working`,
    writes: [],
    entry: `${FOLDER}/entry.sh`,
    ...options,
  };
}

function container(options: Partial<ContainerSpec> = {}): ContainerSpec {
  return {
    kind: 'container',
    engine: 'podman',
    image: 'quay.io/biocontainers/samtools:1.20--h50ea8bc_0',
    reads: ['/data/blobs/ab/abcd', '/srv/tools/samtools', '/srv/references'],
    pull: true,
    network: false,
    limits: true,
    confined: false,
    engineEnvironment: { HOME: '/home/anna' },
    ...options,
  };
}

describe('the command line of a container', () => {
  it("has one mount for 10,000 stored inputs, and none for them when it asks for the tool's version", () => {
    const stagedBlobs = Array.from({ length: 10_000 }, (_, index) => `/data/blobs/ab/${index}`);
    const place = container({ reads: stagedBlobs, stagedBlobs });
    const listMounts = (purpose: 'tool' | 'version') =>
      buildContainerCommand(run({ purpose }), place, ANNA).argv.filter((word) => word.includes('/data/blobs'));
    expect(listMounts('tool')).toEqual([
      expect.stringMatching(
        /^--mount=type=bind,source=\/data\/blobs\/[^/,]*inputs-[^/,]+,target=\/data\/blobs,readonly$/,
      ),
    ]);
    expect(listMounts('version')).toEqual([]);
  });

  it('for rootless podman keeps the user id, drops all capabilities and mounts everything at its host path', () => {
    expect(buildContainerCommand(run(), container(), ANNA)).toEqual({
      argv: [
        'podman',
        'run',
        '--rm',
        '--name=galaxy-job-00000000000000c1-2-9acdcf45',
        '--pull=missing',
        '--network=none',
        '--cap-drop=all',
        '--security-opt=no-new-privileges',
        '--security-opt=label=disable',
        '--log-driver=none',
        '--userns=keep-id',
        '--user=1000:1001',
        '--cpus=4',
        '--memory=2048m',
        '--pids-limit=4096',
        `--env=GALAXY_JOB_FOLDER=${FOLDER}`,
        `--mount=type=bind,source=${FOLDER}/tmp,target=/tmp`,
        '--mount=type=bind,source=/srv/references,target=/srv/references,readonly',
        '--mount=type=bind,source=/srv/tools/samtools,target=/srv/tools/samtools,readonly',
        `--mount=type=bind,source=${FOLDER},target=${FOLDER}`,
        '--mount=type=bind,source=/data/blobs/ab/abcd,target=/data/blobs/ab/abcd,readonly',
        `--workdir=${FOLDER}/working`,
        '--entrypoint=/bin/sh',
        'quay.io/biocontainers/samtools:1.20--h50ea8bc_0',
        `${FOLDER}/entry.sh`,
      ],
      environment: { HOME: '/home/anna' },
      end: ['podman', 'kill', 'galaxy-job-00000000000000c1-2-9acdcf45'],
    });
  });

  it('for docker sets the user, and allows network access and no limits if configured', () => {
    const sandbox = container({ engine: 'docker', network: true, limits: false, reads: [] });
    const { argv, end } = buildContainerCommand(run({ writes: ['/data/jobs/home'] }), sandbox, ANNA);
    expect(argv).toEqual([
      'docker',
      'run',
      '--rm',
      '--name=galaxy-job-00000000000000c1-2-9acdcf45',
      '--pull=missing',
      '--cap-drop=all',
      '--security-opt=no-new-privileges',
      '--security-opt=label=disable',
      '--log-driver=none',
      '--user=1000:1001',
      `--env=GALAXY_JOB_FOLDER=${FOLDER}`,
      `--mount=type=bind,source=${FOLDER}/tmp,target=/tmp`,
      '--mount=type=bind,source=/data/jobs/home,target=/data/jobs/home',
      `--mount=type=bind,source=${FOLDER},target=${FOLDER}`,
      `--workdir=${FOLDER}/working`,
      '--entrypoint=/bin/sh',
      'quay.io/biocontainers/samtools:1.20--h50ea8bc_0',
      `${FOLDER}/entry.sh`,
    ]);
    expect(end).toEqual(['docker', 'kill', 'galaxy-job-00000000000000c1-2-9acdcf45']);
  });

  it.each(['apptainer', 'singularity'] as const)(
    'for %s uses --containall and passes the run marker variable',
    (engine) => {
      const sandbox = container({ engine, image: 'docker://busybox:1.36', reads: ['/data/blobs/ab/abcd'] });
      expect(buildContainerCommand(run(), sandbox, ANNA)).toEqual({
        argv: [
          engine,
          '--silent',
          'exec',
          '--containall',
          '--cleanenv',
          '--no-home',
          '--no-privs',
          '--net',
          '--network=none',
          `--mount=type=bind,source=${FOLDER}/tmp,destination=/tmp`,
          `--mount=type=bind,source=${FOLDER},destination=${FOLDER}`,
          '--mount=type=bind,source=/data/blobs/ab/abcd,destination=/data/blobs/ab/abcd,ro',
          `--pwd=${FOLDER}/working`,
          'docker://busybox:1.36',
          '/bin/sh',
          `${FOLDER}/entry.sh`,
        ],
        environment: {
          HOME: '/home/anna',
          [engine === 'apptainer' ? 'APPTAINERENV_GALAXY_JOB_FOLDER' : 'SINGULARITYENV_GALAXY_JOB_FOLDER']: FOLDER,
        },
        end: undefined,
      });
    },
  );

  it('for an untrusted tool makes only its own folders writable, and pulls no image', () => {
    const sandbox = container({ confined: true, pull: false, reads: [] });
    const { argv } = buildContainerCommand(run(), sandbox, ROOT);
    expect(argv).toEqual([
      'podman',
      'run',
      '--rm',
      '--name=galaxy-job-00000000000000c1-2-9acdcf45',
      '--pull=never',
      '--network=none',
      '--cap-drop=all',
      '--security-opt=no-new-privileges',
      '--security-opt=label=disable',
      '--log-driver=none',
      '--user=0:0',
      '--read-only',
      '--cpus=4',
      '--memory=2048m',
      '--pids-limit=4096',
      `--env=GALAXY_JOB_FOLDER=${FOLDER}`,
      `--mount=type=bind,source=${FOLDER}/tmp,target=/tmp`,
      `--mount=type=bind,source=${FOLDER},target=${FOLDER},readonly`,
      `--mount=type=bind,source=${FOLDER}/working,target=${FOLDER}/working`,
      `--mount=type=bind,source=${FOLDER}/outputs,target=${FOLDER}/outputs`,
      `--mount=type=bind,source=${FOLDER}/tmp,target=${FOLDER}/tmp`,
      `--mount=type=bind,source=${FOLDER}/home,target=${FOLDER}/home`,
      `--workdir=${FOLDER}/working`,
      '--entrypoint=/bin/sh',
      'quay.io/biocontainers/samtools:1.20--h50ea8bc_0',
      `${FOLDER}/entry.sh`,
    ]);
  });

  it('quotes paths with commas, quotes, colons and spaces as CSV fields', () => {
    const odd = '/srv/a, b:c "d"';
    const listMounts = (engine: ContainerSpec['engine']) =>
      buildContainerCommand(run(), container({ engine, reads: [odd] }), ANNA).argv.filter((one) =>
        one.includes('a, b'),
      );
    expect(listMounts('podman')).toEqual([
      '--mount=type=bind,"source=/srv/a, b:c ""d""","target=/srv/a, b:c ""d""",readonly',
    ]);
    expect(listMounts('apptainer')).toEqual([
      '--mount=type=bind,"source=/srv/a, b:c ""d""","destination=/srv/a, b:c ""d""",ro',
    ]);
  });

  it.each(['--privileged', '-v/:/host', 'a b', '', 'dir\n/etc'])('rejects the image name %j', (image) => {
    for (const engine of ['podman', 'docker'] as const) {
      expect(() => buildContainerCommand(run(), container({ engine, image }), ANNA)).toThrow(
        /The container image name .* is not valid/s,
      );
    }
  });

  it('uses different container names for the version command and for another data folder', () => {
    const getName = (one: SandboxedJobLaunchRequest) => buildContainerCommand(one, container(), ANNA).end?.at(-1);
    const otherRun = run();
    otherRun.spec = { ...otherRun.spec, folder: '/other/jobs/00000000000000c1-2' };
    const names = [getName(run()), getName(run({ purpose: 'version' })), getName(otherRun)];
    expect(new Set(names).size).toBe(3);
  });

  it('rejects a job with more input files than fit on a command line', () => {
    const reads = Array.from({ length: 4001 }, (_, index) => `/data/blobs/${index}`);
    expect(() => buildContainerCommand(run(), container({ reads }), ANNA)).toThrow(
      'The job reads 4001 linked or reference files',
    );
  });
});

describe('the command line of the sandbox', () => {
  const system = [{ path: '/usr' }, { path: '/bin', link: 'usr/bin' }, { path: '/etc/alternatives' }];

  it("mounts the system and inputs read-only and the job's folders writable, and unshares all namespaces", () => {
    const sandbox = { kind: 'sandbox' as const, reads: ['/data/blobs/ab/abcd'] };
    expect(buildSandboxCommand(run(), sandbox, system, '/usr/bin:/bin', false)).toEqual([
      ...['/usr/bin/env', '-i', 'PATH=/usr/bin:/bin', `GALAXY_JOB_FOLDER=${FOLDER}`, 'bwrap'],
      ...['--ro-bind', '/usr', '/usr'],
      ...['--symlink', 'usr/bin', '/bin'],
      ...['--ro-bind', '/etc/alternatives', '/etc/alternatives'],
      ...['--proc', '/proc', '--dev', '/dev'],
      ...['--bind', `${FOLDER}/tmp`, '/tmp'],
      ...['--ro-bind', FOLDER, FOLDER],
      ...['--ro-bind', '/data/blobs/ab/abcd', '/data/blobs/ab/abcd'],
      ...['--bind', `${FOLDER}/working`, `${FOLDER}/working`],
      ...['--bind', `${FOLDER}/outputs`, `${FOLDER}/outputs`],
      ...['--bind', `${FOLDER}/tmp`, `${FOLDER}/tmp`],
      ...['--bind', `${FOLDER}/home`, `${FOLDER}/home`],
      ...['--chdir', `${FOLDER}/working`],
      ...['--unshare-all', '--die-with-parent', '--new-session', '--cap-drop', 'ALL'],
      ...['/bin/sh', `${FOLDER}/entry.sh`],
    ]);
  });

  it('disables user namespaces if bubblewrap supports it', () => {
    const argv = buildSandboxCommand(run(), { kind: 'sandbox', reads: [] }, system, '/usr/bin:/bin', true);
    const from = argv.indexOf('--unshare-all');
    expect(argv.slice(from, from + 8)).toEqual([
      ...['--unshare-all', '--die-with-parent', '--new-session', '--cap-drop', 'ALL'],
      ...['--unshare-user', '--disable-userns', '/bin/sh'],
    ]);
  });

  it('inspects the bubblewrap binary for that support', () => {
    const folder = mkdtempSync(join(tmpdir(), 'galaxy-bwrap-'));
    try {
      const program = (name: string, text: string, mode = 0o755) => {
        mkdirSync(join(folder, name));
        writeFileSync(join(folder, name, 'bwrap'), text);
        chmodSync(join(folder, name, 'bwrap'), mode);
        return join(folder, name);
      };
      const recent = program('new', 'usage: --disable-userns');
      const old = program('old', 'usage: --unshare-user');
      expect(canDisableUserNamespaces(`${join(folder, 'none')}:${old}:${recent}`)).toBe(false);
      expect(canDisableUserNamespaces(program('privileged', '--disable-userns', 0o4755))).toBe(false);
      expect(canDisableUserNamespaces('relative')).toBe(false);
      const system = existsSync(NAMESPACES) && Number(readFileSync(NAMESPACES, 'utf8')) > 0;
      expect(canDisableUserNamespaces(`${recent}:${old}`)).toBe(system);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it('is rejected if the data folder is inside a folder that every tool can read', () => {
    const inside = run();
    inside.spec = { ...inside.spec, folder: '/usr/local/galaxy-data/jobs/1' };
    expect(() => buildSandboxCommand(inside, { kind: 'sandbox', reads: [] }, system, '/usr/bin', false)).toThrow(
      'The data folder is inside /usr',
    );
  });
});

describe('the scripts that run inside a container or sandbox', () => {
  it('export the environment with safe quoting, except PATH', () => {
    const values = { PATH: '/host/bin', A: "it's", B: 'two\nlines', C: '$(id) `id` "x"' };
    expect(buildEnvironmentScript(values)).toBe(
      `export A='it'\\''s'\nexport B='two\nlines'\nexport C='$(id) \`id\` "x"'\n`,
    );
    expect(() => buildEnvironmentScript({ 'A;id': '1' })).toThrow('has an invalid name');
  });

  it('write a start marker, then exec the tool unless running as process 1', () => {
    expect(buildSandboxEntryScript({ entered: '/j/e', environment: "/j/it's", script: '/j/s' })).toBe(
      [
        ": >'/j/e' || exit 125",
        ". '/j/it'\\''s' || exit 125",
        `[ "$$" -eq 1 ] || exec /bin/sh '/j/s'`,
        `trap 'trap "" TERM; kill -TERM -1 2>/dev/null' TERM`,
        "/bin/sh '/j/s' &",
        'tool=$!',
        'while :; do wait "$tool"; code=$?; kill -0 "$tool" 2>/dev/null || exit "$code"; done',
        '',
      ].join('\n'),
    );
  });
});

describe("a destination's arguments for the engine", () => {
  const written = { docker: "--gpus all --label 'a b'", singularity: '--nv' };

  it('follow those of the node, for the engine in use', () => {
    expect(addEngineArguments(container({ arguments: ['--init'] }), written)).toMatchObject({
      arguments: ['--init', '--gpus', 'all', '--label', 'a b'],
    });
    expect(addEngineArguments(container({ engine: 'apptainer' }), written)).toMatchObject({ arguments: ['--nv'] });
  });

  it('are not given to an untrusted tool, and must not need a shell', () => {
    expect(addEngineArguments(container({ confined: true }), written)).not.toHaveProperty('arguments');
    expect(() => addEngineArguments(container(), { ...written, docker: '--gpus $N' })).toThrow('shell expansion');
  });
});
