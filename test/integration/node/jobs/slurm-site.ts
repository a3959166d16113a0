/** A real Slurm cluster for a suite, with a new node for each test. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, vi } from 'vitest';
import { JobIsolation, type JobIsolationOptions } from '../../../../node/jobs/isolation/job-isolation.js';
import { JobSlotLender } from '../../../../node/jobs/lending/lender.js';
import { loadRouting } from '../../../../node/jobs/routing/load.js';
import { getSharedJobsFolder } from '../../../../node/jobs/run-folder/shared-run.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import type { JobOutcome } from '../../../../protocol/account/entries.js';
import { lentJobAccountDataSchema } from '../../../../protocol/calls/lending.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { compileEntry } from '../../../fixtures/compile.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  type JobManagerFixture,
  nextId,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { canRunSlurm, OneMachineSlurm } from '../../../support/slurm.js';
import { HandlerPoolFixture, pollForValue } from './handler-pool-fixture.js';

export const skipsSlurm = process.env.CI !== 'true' && !canRunSlurm();

/** Registers the suite's hooks. `onNode` is called with each new node. */
export function useSlurmSite(onNode: (node: HandlerPoolFixture, slurm: OneMachineSlurm) => void) {
  let slurm: OneMachineSlurm;
  let node: HandlerPoolFixture;
  let fixture: JobManagerFixture;
  let site: string;
  const at = (name: string) => join(site, name);

  beforeAll(async () => {
    site = mkdtempSync(join(tmpdir(), 'galaxy-site-'));
    for (const name of ['node-only', 'everywhere', 'real-share', 'scratch', 'bin', 'read-only']) mkdirSync(at(name));
    symlinkSync(at('real-share'), at('share'));
    slurm = new OneMachineSlurm(at('node-only'), at('read-only'));
    await slurm.start();
    vi.stubEnv('SLURM_CONF', slurm.conf);
  });

  afterAll(async () => {
    vi.unstubAllEnvs();
    await slurm.stop();
    rmSync(site, { recursive: true });
  });

  async function createNode(parent: string): Promise<void> {
    node = await HandlerPoolFixture.create(compileEntry('test/integration/node/jobs/handler-entry.ts'), at(parent));
    fixture = node.fixture;
    onNode(node, slurm);
  }

  beforeEach(() => createNode('everywhere'));

  afterEach(() => node.remove());

  /** Gives the node a data folder that the cluster cannot see, and a shared folder. Returns its folder for runs. */
  async function useSharedFolder(): Promise<string> {
    await createNode('node-only');
    fixture.blobFolder = mkdtempSync(at('share/node-'));
    fixture.options.sharedJobsFolder = getSharedJobsFolder(at('share'), 'node-a');
    return fixture.options.sharedJobsFolder;
  }

  function isolate(mode: JobIsolationOptions['mode'] = 'auto', read: string[] = []): void {
    const none = { read: [], write: [], hidden: [] };
    fixture.toolbox.tool = (id) => ({ id, version: '1', file: '' }) as Tool;
    fixture.deps.isolation = new JobIsolation(
      {
        executor: {},
        reachability: { isReachable: false },
        coordinator: () => undefined,
        storageFolders: () => [],
        foreignFolders: () => [],
        secretFiles: () => [],
        clock: systemClock,
        log: silentLogger,
      },
      {
        ...{
          mode,
          dataFolder: fixture.folder,
          managedFolder: node.file('managed'),
          fileSources: [],
          searchFolders: [],
          homes: [],
          ownFolders: [],
          packageParts: [],
        },
        defaults: { ...none, read: [slurm.conf, ...read], hidden: [at('share'), at('read-only')] },
        added: { ...none, write: [at('scratch'), '/only/on/other/machines'] },
      },
    );
  }

  async function start(specification: string, parameters = {}): Promise<void> {
    const jobConf = node.file('job_conf.yml');
    const cluster = {
      runner: 'slurm',
      native_specification: specification,
      env: [{ name: 'SITE', value: 'here' }],
      ...parameters,
    };
    const runners = { slurm: { load: 'galaxy.jobs.runners.slurm:SlurmJobRunner' } };
    writeFileSync(jobConf, JSON.stringify({ runners, execution: { default: 'cluster', environments: { cluster } } }));
    fixture.deps.routing = await loadRouting({ jobConf, tpv: [] }, { cores: 1, memoryMb: null, walltimeMs: null });
    await node.start({ slots: 1 });
  }

  /** Offers a job of another node. Resolves with its outcome, or with the reason for which it was returned. */
  async function borrow(script: string): Promise<JobOutcome | string> {
    const report = new Promise<JobOutcome | string>((resolve) => {
      fixture.deps.home = {
        deliver: async (_account, outcome) => resolve(outcome),
        gaveUp: async (_account, _job, reason) => resolve(reason),
      };
    });
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    // A borrowed job is isolated even if the node's own jobs are not.
    isolate('off');
    await start('--partition=main');
    const lender = new JobSlotLender(
      { side: fixture.jobs.jobSide, renew: async () => false, nameOf: () => 'Uppsala', epochOf: () => 1 },
      { slots: 1, mayHoldFrom: null, cluster: { cores: 4, budgets: [], waitMs: 600_000 } },
    );
    const [id, out] = [nextId(), nextId()];
    const about = { history: JOB_HISTORY_ID, createdAt: 1 };
    const records = lentJobAccountDataSchema.parse({
      job: { ...about, id, tool: 'sh', toolVersion: '1', params: { script }, inputs: {}, outputs: { out } },
      datasets: [{ ...about, id: out, hid: 1, uuid: out, name: 'out', extension: 'txt', metadata: {} }],
      collections: [],
    });
    const resources = { cores: 3, memoryMb: 300, gpus: 0, walltimeMs: null, outputBytesMax: null };
    await pollForValue(() => node.pool.isReady());
    expect(
      await lender.offer('node-b', { account: ANNA_ACCOUNT_ID, lease: '', attempt: 1, records, resources }),
    ).toBeUndefined();
    return report;
  }

  return { at, createNode, useSharedFolder, isolate, start, borrow };
}
