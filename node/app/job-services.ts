/** Builds the services that run jobs and workflows. Called by services.ts. */

import { resolve } from 'node:path';
import { deriveEntityId } from '../../protocol/wire/ids.js';
import { UnloggedJobStateChangeTracker } from '../data/datasets/activity.js';
import type { LiveJobStates } from '../data/datasets/item-info.js';
import type { MetadataRefresher } from '../data/datasets/metadata-refresher.js';
import { createThreadedFileInspector } from '../formats/datatypes/inspection-thread.js';
import { DeletedOutputsJobCanceller } from '../jobs/dispatch/unwanted.js';
import { JOB_HANDLER_DEFAULTS } from '../jobs/handler/handler-pool.js';
import { ContainerNamespacePortConnector } from '../jobs/interactive/connector.js';
import { InteractiveTools } from '../jobs/interactive/interactive-tools.js';
import { JobIsolation } from '../jobs/isolation/job-isolation.js';
import type { JobManagerDeps } from '../jobs/manager/deps.js';
import { JOB_MANAGER_DEFAULT_OPTIONS, JobManager } from '../jobs/manager.js';
import type { JobEmailNotifier } from '../jobs/notices.js';
import { StoredFileIndexer } from '../jobs/outputs/stored-file-indexer.js';
import { forgetForeignRuns } from '../jobs/run-folder/foreign-runs.js';
import { getSharedJobsFolder } from '../jobs/run-folder/shared-run.js';
import type { NetworkDataReplicationClient } from '../network/network-client.js';
import { WorkerJsIsolate } from '../toolbox/user-tool/isolate.js';
import { WorkflowToolAndDataVersionPinner } from '../workflows/invocations/requirements.js';
import { InvocationScheduler } from '../workflows/invocations/scheduler.js';
import { WorkflowStepRunner } from '../workflows/invocations/step-run.js';
import { describeRunJob } from '../workflows/samples/job-samples.js';
import { loadWorkflowDefinition } from '../workflows/versions.js';
import type { NodeCore } from './core.js';
import { createLinkedFileReader, type FetchAccountBlob } from './data-services.js';
import { getJobIsolationOptions } from './isolation-options.js';
import { getJobLimits, loadJobRules, logJobRoutingProblems } from './job-options.js';
import type { ToolServices } from './tool-services.js';

export async function createJobManager(
  core: NodeCore,
  tools: ToolServices,
  fetchBlob: NetworkDataReplicationClient['bringBlob'] = (...request) => core.neighbours.now.bringBlob(...request),
  refresher?: MetadataRefresher,
  /** What only a node's job manager has, or what a volunteer's has in its place. */
  replacements: Partial<JobManagerDeps> & Pick<JobManagerDeps, 'confinement'> = { confinement: undefined },
): Promise<JobManager> {
  const { options, live, lifecycle, folder, key, store, ids, log, blobs, accounts, membership, neighbours } = core;
  const { clock, logger } = core.runtime;
  const { toolbox, tables, programs, dataManagers } = tools;
  const pool = lifecycle.add(
    'job handlers',
    core.runtime.createExecutor(
      { clock, log: logger },
      live.follow(() => ({
        ...JOB_HANDLER_DEFAULTS,
        handlers: options['jobs.handlers'],
        slots: options['jobs.slots'],
        bounds: options['jobs.bounds'],
        probesIsolation: options['jobs.isolation'] !== 'off',
        logLevel: options.logLevel,
      })),
    ),
  );
  const isolation = lifecycle.add(
    'job isolation',
    new JobIsolation(
      {
        executor: pool,
        reachability: core.reachability,
        coordinator: () => membership.record?.coordinator,
        storageFolders: () => blobs.folders?.hiddenPaths ?? [],
        foreignFolders: () => blobs.folders?.foreignRoots ?? [],
        secretFiles: () => core.adminFiles.paths,
        clock,
        log: logger,
      },
      live.follow(() => getJobIsolationOptions(core)),
    ),
  );
  const rules = await loadJobRules(options, { clock, dataFolder: folder.path, adminFiles: core.adminFiles });
  logJobRoutingProblems(logger, rules);
  const { sharedFolder } = core;
  const foreignRoots = blobs.folders?.foreignRoots ?? [];
  await forgetForeignRuns(folder.file('jobs'), { foreignRoots, sharedFolder, peerId: key.peerId });
  return lifecycle.add(
    'jobs',
    new JobManager(
      {
        log,
        store,
        leases: core.guests,
        blobs,
        toolbox,
        tables,
        programs,
        capabilities: tools.capabilities,
        isolation,
        datatypes: createThreadedFileInspector({ datatypes: tools.datatypes, clock }),
        refresher,
        dataManagers,
        toolCredentials: accounts.toolCredentials,
        secrets: core.secrets,
        releaseGate: core.releaseGate,
        executor: pool,
        ...rules,
        belongsTo: (account, use) => accounts.membershipsOf(account, use),
        fileSourceCatalog: core.fileSourceCatalog,
        isInstitutionNode: (peer) => core.institutions.idOfNode(peer) === core.institutions.id,
        nodeName: () => membership.record?.name ?? options.name,
        home: {
          deliver: (...message) => neighbours.now.jobCalls.deliver(...message),
          gaveUp: (...message) => neighbours.now.jobCalls.gaveUp(...message),
        },
        requireRoom: (account) => accounts.usage.requireRoom(account),
        bringBlob: (_account, blob, signal, from, size) => fetchBlob(blob, signal, undefined, from, size),
        clock,
        logger,
        ids,
        derivedId: deriveEntityId,
        describeJob: (view, job) => describeRunJob(view, job, ({ id }) => toolbox.tool(id)?.name),
        reuse: undefined,
        historyImporter: undefined,
        ...replacements,
      },
      live.follow(() => ({
        ...JOB_MANAGER_DEFAULT_OPTIONS,
        dataFolder: folder.path,
        sharedJobsFolder: sharedFolder === null ? undefined : getSharedJobsFolder(sharedFolder, key.peerId),
        peerId: key.peerId,
        ...getJobLimits(options),
        fileSources: core.fileSourceCatalog.linkedFolders,
        startsClosed: true,
      })),
    ),
  );
}

/** `jobs` is a function, because the job manager needs the service that uses this one. */
export function createStoredFileIndexer({ folder, runtime }: NodeCore, tools: ToolServices, jobs: () => JobManager) {
  return new StoredFileIndexer(
    {
      clock: runtime.clock,
      findProgram: (name) => tools.anyPrograms.find(name),
      getSandbox: () => jobs().getIndexingSandbox(),
    },
    { jobsFolder: resolve(folder.file('jobs')), path: tools.path },
  );
}

interface JobServicesDeps {
  jobs: JobManager;
  bringBlob: FetchAccountBlob;
  missingFiles: Pick<LiveJobStates, 'isLost' | 'placeOf' | 'lostSuffixes'>;
  /**
   * Returns the service that e-mails users about their jobs. It is built later because it must start after the mail
   * service.
   */
  notices(): JobEmailNotifier;
}

/** Builds the services that submit, watch or cancel jobs through the job manager. */
export function createJobServices(
  core: NodeCore,
  tools: ToolServices,
  { jobs, bringBlob, missingFiles, notices }: JobServicesDeps,
) {
  const { options, lifecycle, key, log, blobs, accounts, guests: leases } = core;
  const { clock, logger } = core.runtime;
  const { toolbox, tables, capabilities } = tools;
  const interactive = options['interactive.enabled']
    ? lifecycle.add(
        'interactive tools',
        new InteractiveTools({
          jobs,
          toolbox,
          clock,
          connector: (run) => new ContainerNamespacePortConnector({ ...run, path: tools.path }),
        }),
      )
    : undefined;
  const needs = new WorkflowToolAndDataVersionPinner({
    toolbox,
    tables,
    blobs,
    capabilities,
    log,
    ids: core.ids,
    definition: loadWorkflowDefinition,
  });
  const steps = new WorkflowStepRunner({
    needs,
    capabilities,
    log,
    jobs,
    toolbox,
    blobs,
    bringBlob,
    tables,
    clock,
    notices: { drafts: (account, ids) => notices().drafts(account, ids) },
    isolate: new WorkerJsIsolate({ clock }),
    inspection: {
      datatypes: createThreadedFileInspector({ datatypes: tools.datatypes, clock }),
      links: createLinkedFileReader(core),
    },
  });
  const scheduler = lifecycle.add(
    'workflow scheduler',
    new InvocationScheduler({
      log,
      leases,
      jobs,
      steps,
      needs,
      capabilities,
      releaseGate: core.releaseGate,
      definition: loadWorkflowDefinition,
      clock,
      logger,
    }),
  );
  accounts.visitors.onMoved((account) => jobs.takeUp(account));
  const unwanted = lifecycle.add('unwanted jobs', new DeletedOutputsJobCanceller({ log, leases, jobs, clock, logger }));
  // History polls compare activity times with log entry times, which may be ahead of the wall clock.
  const activity = new UnloggedJobStateChangeTracker(
    { jobs, clock: { now: () => log.times.next() }, times: log.times, missingFiles },
    key.peerId,
  );
  return { interactive, scheduler, unwanted, activity, workflowNeeds: needs };
}
