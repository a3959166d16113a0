/** Tests jobs in a real Slurm cluster, and the handling of batch system errors. */
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { getSharedJobsFolder } from '../../../../node/jobs/run-folder/shared-run.js';
import { buildSbatchArguments, SlurmBatchSystem } from '../../../../node/jobs/runners/slurm.js';
import type { JobOutcome } from '../../../../protocol/account/entries.js';
import { ANNA_ACCOUNT_ID, type JobManagerFixture } from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { waitForPidExit } from '../../../fixtures/node/jobs/processes.js';
import type { OneMachineSlurm } from '../../../support/slurm.js';
import { type HandlerPoolFixture, pollForValue } from './handler-pool-fixture.js';
import { skipsSlurm, useSlurmSite } from './slurm-site.js';

describe.skipIf(skipsSlurm)('a job in Slurm', () => {
  let slurm: OneMachineSlurm;
  let node: HandlerPoolFixture;
  let fixture: JobManagerFixture;
  const { at, useSharedFolder, isolate, start, borrow } = useSlurmSite((created, cluster) => {
    [node, fixture, slurm] = [created, created.fixture, cluster];
  });

  it('runs once across restarts of the node, slurmctld and slurmd, and uses no local slot', async () => {
    await start('--cpus-per-task=2 --mem=300 --partition=main');
    const said = 'echo $SITE $GALAXY_SLOTS $SLURM_CPUS_PER_TASK $SLURM_MEM_PER_NODE $SLURM_JOB_ID';
    const { job, output } = await fixture.submit(`${node.held}; ${said} > $out_out`);
    await node.started();
    await fixture.untilState(job, 'running');
    expect(node.pool.free()).toBe(1);
    await node.stop('crash');
    await Promise.all([slurm.end('slurmctld'), slurm.end('slurmd')]);
    await node.start({ slots: 1 });
    // A job submitted during the outage waits for the controller and reports why.
    const { job: later } = await fixture.submit('true');
    await pollForValue(() => fixture.jobs.local(later)?.reason.includes('Slurm is not accepting jobs at the moment'));
    slurm.begin('slurmctld');
    slurm.begin('slurmd');
    expect(await fixture.ended(later)).toMatchObject({ state: 'ok', attempt: 1 });
    node.release();
    const { state, attempt, metrics } = await fixture.ended(job);
    expect([state, attempt, node.starts().length]).toEqual(['ok', 1, 1]);
    expect(metrics).toMatchObject({ runner: 'slurm', environment: 'cluster' });
    expect(metrics).toMatchObject({ cpu_seconds: expect.any(Number), memory_peak_bytes: expect.any(Number) });
    expect(await node.text(output)).toBe(`here 2 2 300 ${metrics?.external_id}\n`);
  });

  it.each([
    ['--ntasks=4 --time=24:00 --gres=gres:gpu:1', '4 800 200 0 1-00:00:00'],
    ['--exclusive --mem=0', '8 4000 500 UNLIMITED'],
  ])('is told the cores, memory and GPUs that Slurm allocated for %s', async (specification, expected) => {
    await start(specification);
    const gpus = specification.includes('gpu') ? '$CUDA_VISIBLE_DEVICES' : '';
    const { job, output } = await fixture.submit(
      `echo $GALAXY_SLOTS $GALAXY_MEMORY_MB $GALAXY_MEMORY_MB_PER_SLOT ${gpus} $(squeue -h -j $SLURM_JOB_ID -o %l) > $out_out`,
    );
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', stderr: '' });
    expect(await node.text(output)).toBe(`${expected}\n`);
  });

  it('can be cancelled while running or pending', async () => {
    await start('--cpus-per-task=8');
    const { job: runs } = await fixture.submit(node.held);
    const pid = await node.started();
    const { job: pending } = await fixture.submit('true');
    await pollForValue(() => fixture.jobs.local(pending)?.reason.startsWith('waiting in Slurm as job'));
    expect(fixture.jobs.local(pending)?.state).toBe('queued');
    for (const job of [pending, runs]) {
      await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job);
      expect(await fixture.ended(job)).toMatchObject({ state: 'deleted' });
    }
    await waitForPidExit(pid);
    await pollForValue(() => slurm.ask('squeue', '-h') === '');
  });

  it('that exceeds its memory limit fails as out of memory', async () => {
    await start('--mem=50');
    const { job } = await fixture.submit('echo begun; { head -c 150000000 /dev/zero; sleep 60; } | tail > /dev/null');
    expect(await fixture.ended(job)).toMatchObject({
      state: 'error',
      attempt: 1,
      stdout: 'begun\n',
      message: expect.stringContaining('ran out of memory'),
    });
  });

  it("that sbatch rejects fails with Slurm's error message", async () => {
    await start('--partition=none');
    const { message } = await fixture.ended((await fixture.submit('true')).job);
    expect(message).toMatch(/Slurm rejected the job: .*partition/i);
  });

  it.each(['data', 'shared'])(
    "in the %s folder sees its input, but not the node's data or another job's files",
    async (place) => {
      const runs = place === 'shared' ? await useSharedFolder() : node.file('jobs');
      isolate();
      await start('--cpus-per-task=2');
      writeFileSync(node.file('key'), 'secret');
      const [started, go] = [at(`scratch/started-${place}`), at(`scratch/go-${place}`)];
      const other = await fixture.submit(
        `echo mine > $out_out; touch ${started}; until test -e ${go}; do sleep 0.05; done`,
      );
      const [input, unrelated] = [
        await fixture.submit('echo given > $out_out'),
        await fixture.submit('echo no > $out_out'),
      ];
      await Promise.all([fixture.ended(input.job), pollForValue(() => existsSync(started))]);
      const blob = (await fixture.ended(unrelated.job)).outputs.out?.files[0]?.blob ?? '';
      const forbidden = [
        node.file('key'),
        at('bin'),
        fixture.blobs.path(blob),
        `${runs}/${other.job}-1/outputs`,
        `${runs}/${other.job}-1.run`,
      ];
      expect(forbidden.filter(existsSync)).toEqual(forbidden);
      const { job, output } = await fixture.submit(
        `{ cat $in; pwd; echo $SITE $GALAXY_SLOTS $GALAXY_MEMORY_MB; ls -d ${forbidden.join(' ')}; ls ${slurm.folder}/spool
        test -S ${slurm.folder}/munge.socket && echo munge; touch /outside && echo wrote; touch /dev/shm/a /tmp/a && echo temporary
      } > $out_out 2>/dev/null`,
        { input: input.output },
      );
      expect(await fixture.ended(job)).toMatchObject({ state: 'ok', stderr: '' });
      expect(await node.text(output)).toBe(`given\n${runs}/${job}-1/working\nhere 2 400\ntemporary\n`);
      writeFileSync(go, '');
      expect(await fixture.ended(other.job)).toMatchObject({ state: 'ok' });
      await pollForValue(() => readdirSync(runs).every((name) => name === 'spool'));
    },
  );

  it('sees the programs that its variables name through a link, but no link that a job has left', async () => {
    mkdirSync(at('software/1.0/bin'), { recursive: true });
    writeFileSync(at('software/1.0/bin/hello'), '#!/bin/sh\necho hello\n', { mode: 0o755 });
    writeFileSync(at('software/licence'), 'secret');
    symlinkSync('1.0', at('software/current'));
    symlinkSync(at('software/licence'), at('scratch/planted'));
    isolate('required', [at('scratch/planted')]);
    await start('--mem=100', { env: [{ execute: `export PATH=${at('software/current/bin')}:$PATH` }] });
    const { job } = await fixture.submit(`hello; id -un; cat ${at('scratch/planted')} ${at('software/licence')}`);
    expect(await fixture.ended(job)).toMatchObject({ state: 'error', stdout: `hello\n${userInfo().username}\n` });
  });

  it("runs without the data folder, survives a restart, and leaves other nodes' runs alone", async () => {
    const runs = await useSharedFolder();
    isolate('required');
    await start('--mem=100', { job_isolation: 'off' });
    const [started, go] = [at('scratch/started'), at('scratch/go')];
    // The destination is not isolated, so the job can use Slurm, and sees all that its machine has.
    const { job, output } = await fixture.submit(
      `touch ${started}; until test -e ${go}; do sleep 0.05; done; { ls -A ${at('node-only')}; srun echo step; } > $out_out`,
    );
    await pollForValue(() => existsSync(started));
    expect(readdirSync(`${runs}/${job}-1.run`).filter((name) => /^(run\.|id$)/.test(name))).toEqual([]);
    await node.stop('crash');
    const [leftover, sibling] = [join(runs, 'old-1'), join(getSharedJobsFolder(at('share'), 'node-b'), 'theirs-1')];
    for (const folder of [leftover, sibling]) mkdirSync(folder, { recursive: true });
    await node.start({ slots: 1 });
    writeFileSync(go, '');
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
    expect([await node.text(output), existsSync(leftover), existsSync(sibling)]).toEqual(['step\n', false, true]);
  });

  it('that is isolated has time to clean up when it is cancelled', async () => {
    const runs = await useSharedFolder();
    isolate();
    await start('--mem=100');
    const [started, cleaned] = [at('scratch/trapping'), at('scratch/cleaned')];
    // Slurm and the supervisor both send the signal, and the later one would kill `touch`. Slurm signals one process at
    // a time, so without the loop the shell could end with its child before its own signal arrives.
    const { job } = await fixture.submit(
      `trap 'trap "" TERM; sleep 0.2; touch ${cleaned}; exit' TERM; touch ${started}; for _ in 1 2 3; do sleep 20 & wait; done`,
    );
    await pollForValue(() => existsSync(started));
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'deleted' });
    expect(existsSync(cleaned)).toBe(true);
    await pollForValue(() => slurm.ask('squeue', '-h') === '' && readdirSync(runs).length === 0);
  });

  it('that started in the data folder is recovered by a node that uses the shared folder', async () => {
    await start('--mem=100');
    const { job, output } = await fixture.submit(`${node.held}; echo kept > $out_out`);
    await node.started();
    await node.stop();
    // Earlier releases write no such marker.
    rmSync(`${node.folderOf(job)}.run/unchecked`);
    fixture.options.sharedJobsFolder = getSharedJobsFolder(at('share'), 'node-a');
    isolate('required');
    await node.start({ slots: 1 });
    node.release();
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
    expect(await node.text(output)).toBe('kept\n');
    await pollForValue(() => !existsSync(node.folderOf(job)));
  });

  it("that is borrowed runs isolated, with the home's resources and behind other jobs", async () => {
    await useSharedFolder();
    writeFileSync(at('share/private'), '');
    const outcome = await borrow(
      `echo $SITE $GALAXY_SLOTS $GALAXY_MEMORY_MB; ls ${at('share/private')} 2>/dev/null; echo x > $out_out`,
    );
    expect(outcome).toMatchObject({ state: 'ok', stdout: 'here 3 300\n', metrics: { runner: 'slurm' } });
    expect(
      slurm.ask('squeue', '-h', '-t', 'all', '-j', `${(outcome as JobOutcome).metrics?.external_id}`, '-O', 'nice'),
    ).toBe('1000000000');
  });

  describe('on a machine where bubblewrap does not work', () => {
    beforeEach(() => {
      const path = process.env.PATH;
      writeFileSync(at('bin/bwrap'), '#!/bin/sh\necho "no namespaces" >&2; exit 1\n', { mode: 0o755 });
      process.env.PATH = `${at('bin')}:${path}`;
      return () => {
        process.env.PATH = path;
      };
    });

    it('is returned if it is borrowed', async () => {
      expect(await borrow(`touch ${at('scratch/ran')}`)).toMatch(
        /runs only with isolation, but on \S+, bubblewrap does not work/,
      );
      expect(existsSync(at('scratch/ran'))).toBe(false);
    });

    it('edits only a copy of its input', async () => {
      isolate();
      await start('--mem=100');
      const given = await fixture.submit('echo given > $out_out');
      await fixture.ended(given.job);
      const { job } = await fixture.submit('chmod u+w $in; echo more >> $in; cat $in', { input: given.output });
      expect(await fixture.ended(job)).toMatchObject({ state: 'ok', stdout: 'given\nmore\n' });
      expect(await node.text(given.output)).toBe('given\n');
    });

    it.each([
      ['auto', { state: 'ok', stdout: 'ran\n' }],
      [
        'required',
        { state: 'error', stdout: '', message: expect.stringContaining('bubblewrap does not work (no namespaces)') },
      ],
    ] as const)('follows jobs.isolation: %s', async (mode, expected) => {
      isolate(mode);
      await start('--mem=100');
      expect(await fixture.ended((await fixture.submit('echo ran')).job)).toMatchObject(expected);
    });
  });
});

describe('SlurmBatchSystem', () => {
  const createSlurmStub = (exitCode: number | null, stdout: string, said = '') =>
    new SlurmBatchSystem(async () => ({ exitCode, stdout, said }));
  const job = { name: 'n', script: '/s', messages: '/100%/m', cores: 2, memoryMb: 10, gpus: 1, walltimeMs: 61_000 };

  it("orders sbatch arguments: the job's resources, the administrator's options, then the node's required options", () => {
    expect(buildSbatchArguments({ ...job, arguments: ['--qos=long'] }).join(' ')).toBe(
      '--ntasks=1 --cpus-per-task=2 --mem=10M --gpus=1 --time=2 --qos=long ' +
        '--parsable --no-requeue --job-name=n --chdir=/ --output=/100%%/m --error=/100%%/m /s',
    );
  });

  it("lowers a borrowed job's priority, whatever the administrator's options say", () => {
    expect(buildSbatchArguments({ ...job, arguments: ['--nice=0'], isBorrowed: true }).join(' ')).toContain(
      '--nice=0 --nice=1000000000',
    );
  });

  it('returns a job id or a rejection, and throws on a full queue so that submission is retried', async () => {
    const one = { ...job, arguments: [] };
    const policy = "Job violates accounting/QOS policy (job submit limit, user's size and/or time limits)";
    expect(await createSlurmStub(1, '', `QOSMaxWallDurationPerJobLimit; ${policy}`).submit(one)).toHaveProperty(
      'refused',
    );
    expect(await createSlurmStub(0, '1\n').submit({ ...job, arguments: ['-Mwest'] })).toHaveProperty('refused');
    expect(await createSlurmStub(0, '17;west\n').submit(one)).toEqual({ id: '17' });
    await expect(createSlurmStub(1, '', `QOSMaxSubmitJobPerUserLimit; ${policy}`).submit(one)).rejects.toThrow();
  });

  it.each([
    ['TIMEOUT\n', 'walltime_reached'],
    ['OUT_OF_MEMORY\n', 'memory_limit_reached'],
    ['CANCELLED by 0\n', 'unknown_error'],
    ['NODE_FAIL\n', undefined],
  ])('derives the failure reason from the sacct state %j', async (state, failure) => {
    expect((await createSlurmStub(0, state).explain('1', undefined, '')).failure).toBe(failure);
  });
});
