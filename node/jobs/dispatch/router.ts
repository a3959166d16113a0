/** Applies the administrator's routing rules (routing/) to jobs, and converts the result to a run's resources. */

import { type AccountView, getDatasetContent, type JobRecord } from '../../../protocol/account/records.js';
import type { JobResources, JobSlotAvailabilityRequest } from '../../../protocol/calls/lending.js';
import type { FileSourceCatalog } from '../../data/file-sources/catalog.js';
import {
  hasPersonalUris,
  listSourceUris,
  type OfferedFileSource,
  toUnavailableSource,
} from '../../data/file-sources/file-sources.js';
import type { BareUriPlace } from '../../data/file-sources/institution-uris.js';
import { getSourceOwner } from '../../data/file-sources/source-places.js';
import { getEffectiveExtension } from '../../toolbox/dataset-attributes.js';
import { canUseThreads } from '../../toolbox/threads.js';
import type { Tool } from '../../toolbox/tool.js';
import type { JobDestination } from '../destination.js';
import type { SpooledUploadItem } from '../job.js';
import { isJobAt } from '../queue/place.js';
import type { JobSlotKind } from '../queue/slots.js';
import type { TrackedJob } from '../queue/tracked.js';
import { buildTransferClaim, type TransferLimits } from '../queue/transfer-allowance.js';
import {
  type JobResubmission,
  type JobRoutingInput,
  type JobRoutingResult,
  JobRoutingRules,
} from '../routing/routing.js';
import type { JobRoutingDataset } from '../routing/types.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import { sumFileSizes } from '../rules/loan.js';
import { chooseAnnouncedMemoryMb } from '../rules/machine-shares.js';
import type { JobRunResourceLimits, JobRunResult, JobRunSpec } from '../run-spec.js';
import {
  createConvertedInputLookup,
  type DatatypeConversionDeps,
  findJobTool,
  getDeferredDownloads,
} from '../submit/conversions.js';
import { fitBorrowedDestination } from './borrowed-destination.js';

export interface JobRouterDeps {
  /** The routing rules, if any are configured. */
  routing?: JobRoutingRules;
  /** The names of an account's roles and groups at this node. */
  belongsTo: (account: string, use?: 'routing') => { roles: string[]; groups: string[]; isAdmin?: boolean };
  fileSourceCatalog: Pick<FileSourceCatalog, 'sourcesFor' | 'places'>;
  /** Whether a PeerId is that of this node, or of another node of its institution. */
  isInstitutionNode: (peer: string) => boolean;
  executor: { slots(): number };
}

export interface JobRouterOptions {
  /** Number of cores announced to a job when no rule sets it. */
  cores: number;
  /** Number of threads for a tool that can use several, when neither a rule nor `limits` sets its cores. */
  threads: number | undefined;
  /** The memory of one slot, or the limit in `limits`. */
  memoryMb: number;
  memoryMbMin: number;
  machineMemoryMb: number;
  limits: JobRunResourceLimits;
  transfers: TransferLimits;
}

export type JobRunResources = Pick<JobRunSpec, 'cores' | 'memoryMb' | 'limits' | 'slots' | 'batch'>;

/** Checks of volunteers go before all other jobs, because results are held back until they end. */
const CHECK_SHARE = { group: { name: '\0checks', weight: 1e6 } };

export class JobRouter {
  /** Returns the number of slots that this node lends. The lender replaces it. */
  lentSlots = (): number => Number.POSITIVE_INFINITY;
  private readonly withoutRules: JobRoutingRules;

  constructor(
    private readonly deps: JobRouterDeps &
      Partial<Pick<DatatypeConversionDeps, 'toolbox' | 'blobs'>> &
      Pick<JobRoutingInput, 'tables'>,
    private readonly options: JobRouterOptions,
  ) {
    const { cores, limits } = options;
    const defaults = { cores, memoryMb: limits.memoryMbMax ?? null, walltimeMs: limits.walltimeMs };
    this.withoutRules = JobRoutingRules.none(defaults);
  }

  private get routing(): JobRoutingRules {
    return this.deps.routing ?? this.withoutRules;
  }

  route(view: AccountView, job: JobRecord, note?: TrackedJob['note']): JobRoutingResult {
    if (note?.loan) return this.routeBorrowed(this.buildRoutingInput(view, job, note), note.loan.resources);
    const threads = this.threadsOf(job.tool, job.toolVersion);
    if (!this.routing.isEmpty || threads !== undefined)
      return this.routing.route({ ...this.buildRoutingInput(view, job, note), threads });
    return {
      is: 'placed',
      destination: this.routing.withoutRules,
      steps: ['No routing rules are configured, so the job runs on this machine.'],
    };
  }

  /**
   * Routes a job that a peer only asks about, without its owner and parameters. Unless `isCertain`, the rules may route
   * the job itself differently.
   */
  predict(query: JobSlotAvailabilityRequest): { route: JobRoutingResult; isCertain: boolean } {
    const input = {
      ...{ job: '', params: {}, datasets: () => [], tables: this.deps.tables },
      tool: { id: query.tool, version: query.toolVersion },
      user: { id: '', email: '', name: '', roles: [], groups: [] },
      inputBytes: sumFileSizes(query.files),
    };
    return { route: this.routeBorrowed(input, query.resources), isCertain: this.routing.dependsOnlyOnTool };
  }

  private routeBorrowed(input: JobRoutingInput, wanted: JobResources | undefined): JobRoutingResult {
    const { limits, memoryMb } = this.options;
    const slots = this.deps.executor.slots();
    const cores = wanted && limits.coresMax === undefined ? Math.ceil(wanted.cores) : undefined;
    const ownThreads = wanted === undefined ? this.threadsOf(input.tool.id, input.tool.version) : undefined;
    const route = this.routing.route({ ...input, cores, threads: wanted?.mayShareCores ? cores : ownThreads });
    if (route.is !== 'placed') return route;
    const machine = { slots, memoryMb: memoryMb * slots, lentSlots: this.lentSlots() };
    const destination = fitBorrowedDestination(route.destination, wanted, machine);
    return 'why' in destination
      ? { is: 'fails', reason: destination.why, steps: route.steps }
      : { ...route, destination };
  }

  private threadsOf(id: string, version: string): number | undefined {
    const { threads = 1, limits } = this.options;
    const tool = threads > 1 && limits.coresMax === undefined ? this.deps.toolbox?.tool(id, version) : undefined;
    return tool && canUseThreads(tool) ? threads : undefined;
  }

  /** Sets the kind and number of slots that the job needs. Must not be called while the job is in the queue. */
  place(item: TrackedJob, destination: JobDestination | undefined): void {
    if (item.transfer) {
      const claim = buildTransferClaim(item.account, this.options.transfers);
      Object.assign(item, { destination: undefined, lane: 'transfer', cost: 0, claim });
      return;
    }
    const { lane, cost } = this.slotsFor(destination, item.note.loan !== undefined);
    const claim = destination && isJobAt(item, 'check') ? { ...destination.claim, ...CHECK_SHARE } : destination?.claim;
    Object.assign(item, { destination, lane, cost, claim });
  }

  slotsFor(destination: JobDestination | undefined, isLoan: boolean): { lane: JobSlotKind; cost: number } {
    if (destination === undefined) return { lane: 'upload', cost: 1 };
    const cores = Math.ceil(destination.cores);
    if (destination.institution !== undefined) return { lane: 'remote', cost: cores };
    if (destination.runner !== 'local') return { lane: 'batch', cost: cores };
    const isUnlimited = this.routing.isEmpty && this.options.limits.coresMax === undefined && !isLoan;
    const slots = destination.sharedCores ?? (isUnlimited ? 1 : cores);
    // A job that needs more cores than the machine has takes all slots.
    return { lane: 'local', cost: Math.max(1, Math.min(slots, this.deps.executor.slots())) };
  }

  provision(
    item: Pick<TrackedJob, 'destination' | 'cost'> & { note: Pick<TrackedJob['note'], 'loan'> },
  ): JobRunResources {
    const { destination, cost = 1 } = item;
    const { cores, memoryMb, limits } = this.options;
    if (destination === undefined) return { cores, memoryMb, limits, ...(cost === 0 && { slots: 0 }) };
    const { loan } = item.note;
    const { runner, gpus, submitArguments, walltimeMs, outputBytesMax, sharedCores } = destination;
    const isPlain = this.routing.isEmpty && loan?.resources === undefined;
    if (isPlain && sharedCores === undefined)
      return { cores, memoryMb: this.chooseMemoryMb(destination, cost, limits.memoryMbMax), limits, slots: cost };
    const given = Math.ceil(destination.cores);
    const memoryMbMax = destination.memoryMb === null ? undefined : Math.ceil(destination.memoryMb);
    return {
      cores: given,
      memoryMb: this.chooseMemoryMb(destination, given, memoryMbMax ?? limits.memoryMbMax),
      limits: {
        ...limits,
        walltimeMs,
        // Without rules, a borrowed job of one core shares the machine like this node's own.
        coresMax:
          isPlain || (this.routing.isEmpty && given === 1) ? limits.coresMax : (sharedCores ?? destination.cores),
        ...(memoryMbMax === undefined ? {} : { memoryMbMax }),
        ...(outputBytesMax === null ? {} : { outputBytesMax }),
      },
      ...(runner === 'local'
        ? { slots: cost }
        : { slots: 0, batch: { system: runner, gpus, arguments: submitArguments, ...(loan && { isBorrowed: true }) } }),
    };
  }

  private chooseMemoryMb(destination: JobDestination, cores: number, limitMb: number | undefined): number {
    const { memoryMb, memoryMbMin: floorMb, machineMemoryMb: machineMb } = this.options;
    const shareMb = memoryMb * Math.min(cores, this.deps.executor.slots());
    // This machine's size says nothing about a cluster, whose job script reads the real allocation.
    if (destination.runner !== 'local') return limitMb ?? shareMb;
    return chooseAnnouncedMemoryMb({ machineMb, shareMb, floorMb, limitMb, assignedMb: destination.announcedMemoryMb });
  }

  /** Returns the resubmission that the rules prescribe for a failed run, if any. */
  resubmission(
    view: AccountView,
    item: TrackedJob,
    result: Pick<JobRunResult, 'failure' | 'startedAt' | 'endedAt'>,
  ): JobResubmission | undefined {
    const job = view.get('job', item.job);
    const { failure, startedAt, endedAt } = result;
    if (job === undefined || failure === undefined || this.routing.isEmpty) return undefined;
    const [secondsRunning, secondsSinceQueued] = [(endedAt - startedAt) / 1000, (endedAt - job.createdAt) / 1000];
    return this.routing.resubmit(this.buildRoutingInput(view, job, item.note), {
      failure,
      secondsRunning,
      secondsSinceQueued,
    });
  }

  /** Returns the file sources of an upload. They are resolved now, as a deferred one starts long after its request. */
  async fileSourcesOf(
    view: AccountView,
    job: JobRecord,
    items: readonly SpooledUploadItem[],
  ): Promise<OfferedFileSource[]> {
    const { fileSourceCatalog: catalog } = this.deps;
    // An upload into a library is stored in the library's account.
    const account = job.library?.uploader ?? view.account;
    const deferred = Object.values(job.outputs).flatMap((id) => view.get('dataset', id)?.derivedFrom ?? []);
    const sources = await catalog.sourcesFor(
      account,
      listSourceUris(items),
      await this.findRecordedPlace(view, items, deferred[0]),
    );
    // A deferred dataset may be a copy of another user's, or come from an archive.
    const problem = 'it has other files for each user, so a deferred dataset cannot name one. Import the file itself';
    return sources.map((source) =>
      deferred.length > 0 && hasPersonalUris(source) ? toUnavailableSource(source, problem) : source,
    );
  }

  /** Where the bare URIs of an upload were chosen, if that is known. `deferred` is the dataset that it downloads. */
  private async findRecordedPlace(
    view: AccountView,
    items: readonly SpooledUploadItem[],
    deferred: string | undefined,
  ): Promise<BareUriPlace | undefined> {
    const { fileSourceCatalog: catalog, isInstitutionNode } = this.deps;
    const isForeign = (node: string) => !isInstitutionNode(node);
    const recorded = [...new Set(items.flatMap(({ sourceNode }) => sourceNode ?? []))];
    if (recorded.length > 0) return recorded.some(isForeign) ? 'elsewhere' : 'here';
    if (deferred === undefined) return undefined;
    return catalog.places?.findOwnerPlace(items[0]?.sourceOwner ?? getSourceOwner(view, deferred), view.account);
  }

  private buildRoutingInput(view: AccountView, job: JobRecord, note: TrackedJob['note'] | undefined): JobRoutingInput {
    const { account } = view;
    const { email = '', username = '' } = view.get('account', account) ?? {};
    const { toolbox, blobs, tables } = this.deps;
    const { roles, groups, isAdmin = false } = this.deps.belongsTo(account, 'routing');
    const contentsOf = (instead?: DownloadLookup) =>
      listJobInputDatasets(view, job, instead).map(({ dataset }) => dataset && getDatasetContent(view, dataset));
    const given = contentsOf();
    // Only the download of a deferred input has its size and datatype.
    const instead =
      toolbox && blobs && tables && given.some((content) => content?.deferred)
        ? createConvertedInputLookup(getDeferredDownloads({ toolbox, blobs, tables }, view, job))
        : undefined;
    const sizes = (instead ? contentsOf(instead) : given).map((content) => content?.size ?? 0);
    return {
      job: job.id,
      tool: {
        id: job.tool,
        version: job.toolVersion,
        type: getToolType(toolbox && findJobTool({ toolbox }, view, job)),
      },
      user: { id: account, email, name: username, roles, groups, isAdmin },
      inputBytes: sizes.reduce((sum, size) => sum + size, 0),
      params: job.params,
      resubmitted: note?.resubmitted,
      datasets: () => listRoutingDatasets(view, job, instead),
      historyTags: view.get('history', job.history)?.tags,
      tables,
    };
  }
}

/** Returns Galaxy's `tool_type` for a tool that is routed. */
function getToolType(tool: Tool | undefined): string {
  if (tool?.confine) return 'user_defined';
  if (tool?.entryPoints) return 'interactive';
  if (tool?.dataManager) return 'manage_data';
  return tool?.dataSource ? 'data_source' : 'default';
}

type DownloadLookup = ReturnType<typeof createConvertedInputLookup>;

function listRoutingDatasets(view: AccountView, job: JobRecord, instead?: DownloadLookup): JobRoutingDataset[] {
  return Object.entries(job.inputs).flatMap(([parameter, given]) =>
    listJobInputDatasets(view, { inputs: { [parameter]: given } }, instead).map(({ id, dataset }) => {
      const content = dataset && getDatasetContent(view, dataset);
      const extension = dataset ? getEffectiveExtension({ record: dataset, content, hid: 0 }) : 'data';
      return { id, parameter, extension, bytes: content?.size ?? 0 };
    }),
  );
}
