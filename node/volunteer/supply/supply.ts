/**
 * This folder gets a volunteer the tools, programs and reference data of the jobs that its sponsor asks about. This
 * file decides what a job lacks, and installs that in the background.
 *
 * An installation is `running`, or after a failure `waiting` for its back-off, and then `due`. A due one starts again
 * only when the sponsor asks again, so nothing that is no longer wanted is retried.
 */

import { join } from 'node:path';
import {
  describeToolOrDataRequirement,
  getToolOrDataRequirementKey,
  type RequiredDataTableRow,
  UNHASHED_FILES_DIGEST_PREFIX,
} from '../../../protocol/account/needs.js';
import type { LendingRejection } from '../../../protocol/calls/lending.js';
import type { VolunteerJobKind } from '../../../protocol/calls/volunteer.js';
import {
  describeSponsorProgramsCall,
  requestVolunteerBundleCall,
  type SuppliedItemRef,
  type SuppliedToolRef,
} from '../../../protocol/calls/volunteer-supply.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { callPeer } from '../../../protocol/wire/rpc.js';
import { clipText } from '../../data/datasets/outcome-size.js';
import { ToolOrDataBundleInstaller, type ToolOrDataBundleInstallerDeps } from '../../network/bundles/installer.js';
import type { ContainerImagePolicy } from '../../toolbox/requirements/image-choice.js';
import {
  getRequiredPackages,
  getRequirementsKey,
  type ToolDependencyResolver,
} from '../../toolbox/requirements/requirements.js';
import { BundleSupply } from './bundles.js';
import { createVolunteerEnvironments, type EnvironmentSupplyOptions } from './environments.js';
import { pullVolunteerImage } from './images.js';
import { describeMissingPrograms } from './missing-programs.js';
import { ProgramSupply, type ProgramSupplyDeps } from './programs.js';
import { SupplyShelf, type SupplyShelfDeps } from './shelf.js';

type JobNeeds = Pick<VolunteerJobKind, 'tool' | 'toolVersion' | 'references'>;

export interface VolunteerSupplyDeps
  extends Pick<ToolOrDataBundleInstallerDeps, 'host' | 'held' | 'local' | 'clock' | 'log'>,
    Pick<SupplyShelfDeps, 'disk' | 'store' | 'refreshPrograms' | 'say'> {
  programs: ToolDependencyResolver;
  random: Random;
  /** Returns the jobs that the volunteer has accepted and not finished. */
  listJobs(): JobNeeds[];
}

export interface VolunteerSupplyOptions {
  /** The sponsor's PeerId. */
  sponsor: string;
  dataFolder: string;
  minFreeBytes: number;
  /** The PATH of jobs. */
  path: string;
  conda: EnvironmentSupplyOptions;
  container: ContainerImagePolicy | null;
}

interface Installation {
  state: 'running' | 'waiting' | 'due';
  failures: number;
  /** Why jobs are rejected meanwhile, as a clause. */
  reason: string;
}

export const SUPPLY_BACKOFF = { firstMs: 10_000, mostMs: 30 * 60_000 };
const INSTALLATION_MS_MAX = 24 * 3_600_000;
const INSTALLATIONS_MAX = 5000;
const REASON_CHARS_MAX = 480;

export class VolunteerSupply implements LifecycleService {
  /** The report's `toolsRevision`. `changes` tells when it has grown. */
  revision = 0;
  readonly changes = new Listeners();
  readonly shelf: SupplyShelf;
  private readonly background: BackgroundTasks;
  private readonly installer: ToolOrDataBundleInstaller;
  private readonly bundles: BundleSupply;
  private readonly programs: ProgramSupply;
  private readonly installations = new LruCache<string, Installation>(INSTALLATIONS_MAX);
  /** One installation of each kind runs at a time, so that a tool does not wait for a genome. */
  private readonly lanes = { tool: new Semaphore(1), reference: new Semaphore(1), programs: new Semaphore(1) };

  constructor(
    private readonly deps: VolunteerSupplyDeps,
    private readonly options: VolunteerSupplyOptions,
  ) {
    const installer = new ToolOrDataBundleInstaller({ ...deps, advertise: async () => {} }, options);
    const shelf = new SupplyShelf(
      { ...deps, installer, listNeeded: () => deps.listJobs().flatMap((job) => this.listItems(job)) },
      { environmentsFolder: join(options.conda.folder, 'envs') },
    );
    const requestBundle = (item: SuppliedItemRef, signal: AbortSignal) =>
      callPeer(deps.host, options.sponsor, requestVolunteerBundleCall, item, signal, deps.clock);
    const createEnvironments: ProgramSupplyDeps['createEnvironments'] = (requirements, sponsorChannels, signal) =>
      createVolunteerEnvironments({ ...deps, shelf }, options.conda, { requirements, sponsorChannels }, signal);
    const { container } = options;
    const pullImage: ProgramSupplyDeps['pullImage'] = container
      ? (image, signal) => pullVolunteerImage(container, options.conda, image, signal)
      : undefined;
    this.background = new BackgroundTasks(deps);
    this.installer = installer;
    this.shelf = shelf;
    this.bundles = new BundleSupply({ ...deps, installer, shelf, sponsor: { peer: options.sponsor, requestBundle } });
    this.programs = new ProgramSupply({ ...deps, createEnvironments, pullImage }, options);
  }

  async start(): Promise<void> {
    await this.installer.start();
    await this.shelf.start();
    for (const line of describeMissingPrograms(this.options.conda)) this.deps.say(line);
  }

  async stop(): Promise<void> {
    await this.background.stop();
    await this.shelf.stop();
  }

  /** Returns why the volunteer cannot run such a job yet, and starts to install everything that it lacks. */
  check(job: VolunteerJobKind): LendingRejection | undefined {
    if (!this.shelf.use(this.listItems(job))) return { of: 'busy', reason: 'it is freeing disk space' };
    const rejections = [this.checkTool(job), ...(job.references ?? []).map((row) => this.checkReference(row))];
    return rejections.find((one) => one?.of === 'tool') ?? rejections.find((one) => one !== undefined);
  }

  private checkTool(job: VolunteerJobKind): LendingRejection | undefined {
    const { tool: id, toolVersion: version, toolDigest: digest } = job;
    if (digest === undefined) return { of: 'tool', reason: 'the sponsor did not identify its copy of the tool' };
    const item: SuppliedToolRef = { kind: 'tool', id, version, digest };
    const tool = this.deps.local.toolbox.tool(id, version);
    if (tool === undefined || !this.bundles.hasTool(item)) return this.installBundle(item, () => this.checkTool(job));
    const state = this.programs.stateOf(tool);
    if (state === 'ready') return undefined;
    const names = getRequiredPackages(tool).map(({ name }) => name);
    const what = names.join(', ') || `the container of the tool "${id}"`;
    const rejection = this.install(getRequirementsKey(tool), what, this.lanes.programs, async (signal) => {
      const { host, clock } = this.deps;
      const sponsor = await callPeer(host, this.options.sponsor, describeSponsorProgramsCall, item, signal, clock);
      await this.programs.install(tool, sponsor, signal);
    });
    return state === 'missing' ? rejection : undefined;
  }

  private checkReference(row: RequiredDataTableRow): LendingRejection | undefined {
    const { table, key, digest } = row;
    const name = describeToolOrDataRequirement({ ...row, kind: 'reference' });
    if (digest === undefined || digest.startsWith(UNHASHED_FILES_DIGEST_PREFIX))
      return { of: 'tool', reason: clipText(`the sponsor has not hashed ${name}`, REASON_CHARS_MAX) };
    if (this.deps.local.capabilities.references.stateOf(row) === 'present') return undefined;
    return this.installBundle({ kind: 'reference', table, key, digest });
  }

  private installBundle(item: SuppliedItemRef, goOn?: () => void): LendingRejection {
    const [key, what] = [getToolOrDataRequirementKey(item), describeToolOrDataRequirement(item)];
    return this.install(key, what, this.lanes[item.kind], async (signal) => {
      await this.bundles.install(item, signal);
      goOn?.();
    });
  }

  /** Starts an installation, unless it is running or has just failed. Returns the rejection for the meantime. */
  private install(
    key: string,
    what: string,
    lane: Semaphore,
    work: (signal: AbortSignal) => Promise<void>,
  ): LendingRejection {
    const { clock, log, say } = this.deps;
    const installation = this.installations.getOrMake(key, () => ({ state: 'due', failures: 0, reason: '' }));
    const transition = (state: Installation['state'], reason: string) =>
      Object.assign(installation, { state, reason: clipText(reason, REASON_CHARS_MAX) });
    if (installation.state === 'due') {
      transition('running', `it is installing ${what}`);
      this.background.run('installing for a volunteer', async (signal) => {
        try {
          await lane.run(() => runWithTimeout(clock, INSTALLATION_MS_MAX, signal, work));
          this.installations.delete(key);
        } catch (err) {
          signal.throwIfAborted();
          const delayMs = getExponentialDelayMs(installation.failures++, SUPPLY_BACKOFF);
          log.warn({ what, err }, 'failed to install what a job needs');
          transition('waiting', `it could not install ${what}. ${getErrorMessage(err)}`);
          say(
            `Could not install ${what} (next attempt in ${formatDuration(delayMs)} or later). ${getErrorMessage(err)}`,
          );
          this.announceChange();
          await sleep(clock, delayMs, signal);
          transition('due', installation.reason);
        }
        this.announceChange();
      });
    }
    return { of: 'tool', reason: installation.reason };
  }

  private announceChange(): void {
    this.revision++;
    this.changes.tell();
  }

  /** Returns the shelf's keys of what the volunteer has for a job. */
  private listItems({ tool: id, toolVersion: version, references = [] }: JobNeeds): string[] {
    const tool = this.deps.local.toolbox.tool(id, version);
    return [
      this.bundles.findToolBundle({ id, version }),
      ...references.map((row) => this.bundles.findDataBundle(row)),
      ...(tool ? this.programs.listEnvironments(tool) : []),
    ].filter((key) => key !== undefined);
  }
}
