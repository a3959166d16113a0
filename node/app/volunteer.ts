/**
 * The composition root of a volunteer: a node's core, tools, job manager and lender, without a web server, users or
 * membership. The services of node/volunteer/ connect them to the sponsor.
 */

import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { type ControlCommandHandler, ControlSocketServer } from '../../protocol/runtime/control.js';
import type { DataFolder } from '../../protocol/runtime/data-folder.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { createLogger } from '../../protocol/runtime/logging/logger.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { deleteRows } from '../../protocol/runtime/store/delete-rows.js';
import type { VolunteerInvitation } from '../../protocol/trust/volunteer-invitation.js';
import { JobSlotLender } from '../jobs/lending/lender.js';
import type { JobManager } from '../jobs/manager.js';
import { JOB_DB_NAMESPACES } from '../jobs/namespaces.js';
import { killJobProcessesUnderFolder } from '../jobs/run-folder/process-sweep.js';
import { listJobRunFolders, listPersistedJobRunStates, removeJobRunFolders } from '../jobs/run-folder/run-state.js';
import { createCommandExecutor } from '../jobs/runners/local.js';
import { removeRunCgroups } from '../jobs/runners/resource-limits.js';
import { getJobSearchPath } from '../toolbox/requirements/job-path.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../toolbox/tool-folders.js';
import { VolunteerFileCache } from '../volunteer/cache.js';
import { probeEnforcement } from '../volunteer/enforcement.js';
import { volunteerMachineErrors } from '../volunteer/errors.js';
import { chooseEnrolment, type VolunteerEnrolment, writeVolunteerEnrolment } from '../volunteer/folder.js';
import { VolunteerHandlerPool } from '../volunteer/handlers.js';
import { SponsorLink } from '../volunteer/link.js';
import { LinuxMachine, type VolunteerMachine } from '../volunteer/machine.js';
import { OwnerNotices } from '../volunteer/notices.js';
import { getVolunteerCapacity, toNodeOptions, type VolunteerOptions } from '../volunteer/options.js';
import { createRunProcessFinder } from '../volunteer/processes.js';
import { AssignedResourceRules } from '../volunteer/resources.js';
import { VolunteerRuns } from '../volunteer/runs.js';
import { VolunteerSandbox } from '../volunteer/sandbox.js';
import type { VolunteerStatus } from '../volunteer/status.js';
import { VolunteerSupply } from '../volunteer/supply/supply.js';
import { VolunteerService } from '../volunteer/volunteer.js';
import { type NodeCore, type NodeSystemInterfaces, openNodeCore, systemRuntime } from './core.js';
import { createJobManager } from './job-services.js';
import { createToolServices, type ToolServices } from './tool-services.js';

export interface VolunteerSetup {
  options: VolunteerOptions;
  /** A folder from `openVolunteerFolder`. */
  folder: DataFolder;
  /** Needed until the volunteer has enrolled. The caller must have the owner's consent. */
  invitation?: VolunteerInvitation | undefined;
}

export interface VolunteerSystemInterfaces extends NodeSystemInterfaces {
  machine?: VolunteerMachine;
  /** Replaces the control socket. */
  createControl?: (core: NodeCore, commands: Record<string, ControlCommandHandler>) => LifecycleService;
}

export interface GalaxyVolunteer extends LifecycleService {
  /** Starts the services, without waiting for the sponsor. */
  start(): Promise<void>;
  /** Returns the running jobs to the sponsor, deletes all users' files and stops. */
  stop(): Promise<void>;
  /** Takes no new jobs. `done` resolves when the running ones have been delivered. */
  finish(): void;
  setPaused(isPaused: boolean, isUrgent?: boolean): void;
  describe(): VolunteerStatus;
  /** Subscribes to the sentences that tell the owner what happens. */
  onNotice(listener: (text: string) => void): () => void;
  /** Resolves at the sponsor's first response. */
  readonly connected: Promise<void>;
  /** Settles once the volunteer has stopped. Rejects if the sponsor has revoked it or rejected its invitation. */
  readonly done: Promise<void>;
  readonly parts: Pick<NodeCore, 'blobs' | 'store' | 'key'> & { jobs: JobManager; tools: ToolServices };
}

const RESULT_FOLDERS_MAX = 16;

export async function createVolunteer(
  setup: VolunteerSetup,
  system?: VolunteerSystemInterfaces,
): Promise<GalaxyVolunteer> {
  const { options, folder } = setup;
  if (!folder.info.isVolunteer) throw volunteerMachineErrors('other-folder', { folder: folder.path, found: 'node' });
  const enrolment = chooseEnrolment(folder, setup.invitation, options.name);
  const nodeOptions = toNodeOptions(options, folder.path);
  const base = system ?? systemRuntime(nodeOptions);
  const { logLevel: level } = options;
  const notices = new OwnerNotices(
    { clock: base.clock, write: (line) => process.stderr.write(`${line}\n`) },
    { folder: folder.path, isVerbose: level === 'info' || level === 'debug' },
  );
  const output = { write: (line: string) => notices.showLogLine(line) };
  const runtime = system ?? { ...base, logger: createLogger({ level, name: 'galaxy-node', output }) };
  const core = await openNodeCore(nodeOptions, folder, runtime);
  try {
    return await assemble(core, setup, enrolment, runtime, notices);
  } catch (error) {
    await core.lifecycle.stop();
    throw error;
  }
}

async function assemble(
  core: NodeCore,
  { options, folder, invitation }: VolunteerSetup,
  enrolment: VolunteerEnrolment,
  system: VolunteerSystemInterfaces,
  notices: OwnerNotices,
): Promise<GalaxyVolunteer> {
  const { lifecycle, key, store, blobs } = core;
  const { clock, random, logger: log } = core.runtime;
  const { sponsor } = enrolment;
  const { machine = new LinuxMachine({ clock }) } = system;
  const capacity = getVolunteerCapacity(options, machine.size);
  const notify = (text: string) => notices.show(text);
  const toolFolders = options['tools.folders'].map((path) => resolve(path));
  const sandbox = new VolunteerSandbox({ folder: folder.path, toolFolders, readable: options['jobs.readable'] });
  // Another executor than the pool of handlers starts no processes.
  const hasProcesses = system.createExecutor === undefined;
  if (hasProcesses) lifecycle.add('sandbox', sandbox);
  const { cores, gaps } = hasProcesses
    ? await probeEnforcement(options, { ...capacity, folder: folder.path }, random)
    : { cores: undefined, gaps: [] };
  const exec = createCommandExecutor({ PATH: getJobSearchPath() });
  const findProcesses = hasProcesses ? createRunProcessFinder(exec, cores) : undefined;

  const host = await core.runtime.createHost(
    { key, gate: { admits: (peer) => peer === sponsor }, check: undefined, log, clock },
    { listen: [], announce: [], keptPorts: undefined, gossip: false, dht: false },
  );
  const link = lifecycle.add('sponsor', new SponsorLink({ host, blobs, clock, log }, enrolment));
  const tools = await createToolServices(core, { isVolunteer: true });
  const { heldBundles: held, localTools: local, programs, refreshPrograms, path } = tools;
  const supplier: VolunteerSupply = lifecycle.add(
    'supplies',
    new VolunteerSupply(
      {
        ...{ host, held, local, programs, refreshPrograms, store, clock, random, log, say: notify },
        listJobs: () => runs.listKinds(),
        disk: { allowanceBytes: () => cache.installableBytes, trim: async () => void (await cache.sweep()) },
      },
      {
        ...{ sponsor, dataFolder: folder.path, path },
        minFreeBytes: options['storage.minFreeBytes'],
        container: options['tools.container'],
        conda: {
          folder: folder.file(TOOL_PATHS_IN_DATA_FOLDER.conda),
          channels: options['tools.condaChannels'],
          path,
          environment: process.env,
        },
      },
    ),
  );
  const folders = [folder.path, packageRoot(), ...toolFolders].filter((path) => path.length >= 4);
  const runs: VolunteerRuns = new VolunteerRuns(
    { jobs: () => jobs, lender: () => lender, cache: () => cache, link, blobs, supplier, findProcesses, clock, notify },
    { sponsor, capacity, host: hostname(), folders: folders.slice(0, RESULT_FOLDERS_MAX) },
  );
  const cache = lifecycle.add(
    'file cache',
    new VolunteerFileCache(
      { blobs, store, needs: runs, installed: supplier.shelf, clock },
      { diskBytes: options.diskBytes, blobFolder: folder.file('blobs') },
    ),
  );
  // The sponsor gives the jobs of an absent volunteer to others, so no run is worth recovering.
  const dropRuns = () => removeAllRuns(core).then(() => runs.clear());
  lifecycle.add('leftover runs', { start: dropRuns, stop: dropRuns });
  const events = { onLogLine: notices.showLogLine.bind(notices), onShortage: runs.recordShortage.bind(runs) };
  const createExecutor: NodeCore['runtime']['createExecutor'] =
    system.createExecutor ?? ((deps, pool) => new VolunteerHandlerPool({ ...deps, ...events }, { ...pool, cores }));
  const jobCore = { ...core, runtime: { ...core.runtime, createExecutor } };
  const jobs = await createJobManager(jobCore, tools, undefined, undefined, {
    // Without a lease, the job manager treats every account as another node's.
    leases: { current: () => undefined },
    home: runs,
    bringBlob: (_account, blob, signal, _from, size) => runs.fetchInput(blob, size, signal),
    routing: new AssignedResourceRules((job) => runs.resourcesOf(job)),
    confinement: sandbox,
    tables: sandbox.confineTables(tools.tables),
    nodeName: (): string => service.name,
  });
  const lender = lifecycle.add(
    'lent slots',
    new JobSlotLender(
      // The responses to reports name the obsolete runs.
      { side: jobs.jobSide, renew: async () => false, nameOf: () => enrolment.institution, epochOf: () => 0 },
      { slots: core.options['jobs.slots'], mayHoldFrom: null },
    ),
  );
  lifecycle.add('job intake', { start: async () => jobs.open() });
  const save = (changed: VolunteerEnrolment) => writeVolunteerEnrolment(folder, changed);
  const storedBytes = () => blobs.usage().bytes;
  const service = new VolunteerService(
    { link, runs, cache, jobs, supplier, machine, storedBytes, save, notify, clock, random, log },
    { folder: folder.path, owner: options, capacity, enrolment, secret: invitation?.secret, gaps },
  );
  const commands = createControlCommands(service);
  lifecycle.add(
    'control',
    system.createControl?.(core, commands) ?? new ControlSocketServer({ folder, log, clock }, commands),
  );
  lifecycle.add('volunteer', service);

  const done = service.exit.ended.then(async () => {
    await lifecycle.stop();
    if (service.failure) throw service.failure;
  });
  // A caller that only uses `stop` need not handle `done`.
  done.catch(() => {});
  return {
    start: () => lifecycle.start(),
    stop: () => lifecycle.stop(),
    finish: () => service.finish(),
    setPaused: (...change) => service.setPaused(...change),
    describe: () => service.describe(),
    onNotice: (listener) => notices.subscribe(listener),
    connected: service.contact.ended,
    done,
    parts: { blobs, store, key, jobs, tools },
  };
}

function createControlCommands(service: VolunteerService): Record<string, ControlCommandHandler> {
  const command =
    (act: (isNow: boolean) => void): ControlCommandHandler =>
    async ({ now }) => {
      act(now === true);
      return service.describe();
    };
  return {
    status: command(() => {}),
    pause: command((isNow) => service.setPaused(true, isNow)),
    resume: command(() => service.setPaused(false)),
    stop: command((isNow) => (isNow ? service.leave() : service.finish())),
  };
}

/** Kills all processes of jobs, and deletes their folders and records. The job manager must not be running. */
async function removeAllRuns({ folder, store }: NodeCore): Promise<void> {
  const jobsFolder = folder.file('jobs');
  killJobProcessesUnderFolder(jobsFolder);
  for (const { spec } of listPersistedJobRunStates(jobsFolder)) removeRunCgroups(spec);
  for (const namespace of [JOB_DB_NAMESPACES.queue, JOB_DB_NAMESPACES.outbox]) await deleteRows(store, namespace, {});
  for (const run of listJobRunFolders(jobsFolder)) await removeJobRunFolders(run);
}
