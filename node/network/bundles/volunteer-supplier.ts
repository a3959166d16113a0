/**
 * Gives a sponsor's volunteers the tools and reference data of the jobs for which they were probed. The bundles are
 * unsigned and have a store of their own, so members neither see nor fetch them, and a standalone node can create them.
 */
import { stat } from 'node:fs/promises';
import { getToolOrDataRequirementKey } from '../../../protocol/account/needs.js';
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { VolunteerJobKind } from '../../../protocol/calls/volunteer.js';
import {
  publicCondaChannelSchema,
  type SponsorPrograms,
  type SuppliedItemRef,
  type SuppliedToolRef,
  type VolunteerBundleResponse,
} from '../../../protocol/calls/volunteer-supply.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { toolOrDataBundleSummarySchema } from '../../../protocol/trust/bundle.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { digestOfJson } from '../../toolbox/data-tables/line-files.js';
import { describeProgramSources } from '../../toolbox/requirements/installed-versions.js';
import type { ToolDependencyResolver } from '../../toolbox/requirements/requirements.js';
import type { Tool } from '../../toolbox/tool.js';
import { hasToolDigest } from '../../toolbox/tool-digest.js';
import { toolOrDataBundleErrors } from './errors.js';
import { type StoredToolOrDataBundle, ToolAndDataBundleStore } from './held.js';
import type { NodeToolboxAndDataTables } from './local-tools.js';
import { buildBundleManifest } from './publisher.js';
import { findDataBundleSource, findToolBundleSource, type PublishableToolOrDataSource } from './sources.js';

export interface VolunteerSupplierDeps {
  local: NodeToolboxAndDataTables;
  programs: Pick<ToolDependencyResolver, 'resolve'>;
  store: Pick<KeyValueStore, 'get' | 'iterate' | 'commit'>;
  clock: Clock;
  log: Logger;
}

export interface VolunteerSupplierOptions {
  dataFolder: string;
  channels: readonly string[];
}

/** What one volunteer may ask for, and the bundles whose blobs it may read. */
interface Grants {
  items: LruCache<string, true>;
  bundles: LruCache<string, true>;
}

interface Preparation {
  done: Promise<void>;
  response?: VolunteerBundleResponse;
}

const STORE_PLACE = {
  records: NODE_DATABASE_NAMESPACES.volunteerBundles,
  hashes: NODE_DATABASE_NAMESPACES.volunteerBundleHashes,
  manifestsFolder: 'cache/volunteer-bundles',
};
const GRANTS_PER_VOLUNTEER_MAX = 2000;
const VOLUNTEERS_MAX = 10_000;
const PREPARATIONS_MAX = 2000;
/** How long a call waits for a bundle: half of the call's deadline. */
const WAIT_MS = 5000;
const CHANGED: VolunteerBundleResponse = { state: 'unavailable', reason: 'the sponsor no longer has that content' };

export class VolunteerSupplier implements LifecycleService {
  private readonly held: ToolAndDataBundleStore;
  private readonly background: BackgroundTasks;
  private readonly grants = new LruCache<string, Grants>(VOLUNTEERS_MAX);
  private readonly preparations = new LruCache<string, Preparation>(PREPARATIONS_MAX);
  private readonly building = new KeyedMutex();

  constructor(
    private readonly deps: VolunteerSupplierDeps,
    private readonly options: VolunteerSupplierOptions,
  ) {
    this.held = new ToolAndDataBundleStore(deps, { dataFolder: options.dataFolder, place: STORE_PLACE });
    this.background = new BackgroundTasks(deps);
  }

  start(): Promise<void> {
    return this.held.start();
  }

  async stop(): Promise<void> {
    await Promise.all([this.held.stop(), this.background.stop()]);
  }

  /** The `published` files of the blob server for volunteers. */
  get files() {
    const mayServe = (peer: string, blob: BlobId) =>
      this.held.listBundlesWith(blob).some((id) => this.grants.get(peer)?.bundles.get(id));
    return { blobs: this.held, mayServe };
  }

  /** Lets a volunteer ask for the tool and reference data of a job. Call it before the probe is sent. */
  allow(peer: string, { tool: id, toolVersion: version, toolDigest: digest, references = [] }: VolunteerJobKind): void {
    const { items } = this.grants.getOrMake(peer, () => ({
      items: new LruCache(GRANTS_PER_VOLUNTEER_MAX),
      bundles: new LruCache(GRANTS_PER_VOLUNTEER_MAX),
    }));
    items.set(getToolOrDataRequirementKey({ kind: 'tool', id, version, digest }), true);
    for (const row of references) items.set(getToolOrDataRequirementKey({ ...row, kind: 'reference' }), true);
  }

  /** Withdraws everything that a volunteer was allowed to ask for or read. */
  forget(peer: string): void {
    this.grants.delete(peer);
  }

  /** @throws `bundle/not-probed` */
  async provideBundle(peer: string, item: SuppliedItemRef): Promise<VolunteerBundleResponse> {
    const { bundles } = this.requireGrant(peer, item);
    const key = getToolOrDataRequirementKey(item);
    const preparation = this.preparations.getOrMake(key, () => this.startPreparation(item));
    await waitAtMost(this.deps.clock, WAIT_MS, preparation.done);
    const { response } = preparation;
    if (response === undefined) return { state: 'preparing' };
    // The next request must examine the files again.
    if (this.preparations.get(key) === preparation) this.preparations.delete(key);
    if (response.state === 'ready') bundles.set(response.bundle.id, true);
    return response;
  }

  /** @throws `bundle/not-probed` */
  async describePrograms(peer: string, item: SuppliedToolRef): Promise<SponsorPrograms> {
    this.requireGrant(peer, item);
    const tool = this.findTool(item);
    if (tool === undefined) throw toolOrDataBundleErrors('not-probed');
    return {
      // A private channel is left out whole, because its address without the credentials would fail every installation.
      channels: this.options.channels.filter((channel) => publicCondaChannelSchema.safeParse(channel).success),
      ...describeProgramSources(this.deps.programs.resolve(tool)),
    };
  }

  private requireGrant(peer: string, item: SuppliedItemRef): Grants {
    const grants = this.grants.get(peer);
    if (!grants?.items.get(getToolOrDataRequirementKey(item))) throw toolOrDataBundleErrors('not-probed');
    return grants;
  }

  private findTool({ id, version, digest }: SuppliedToolRef): Tool | undefined {
    const tool = this.deps.local.toolbox.tool(id, version);
    return tool && hasToolDigest(tool, digest) ? tool : undefined;
  }

  private startPreparation(item: SuppliedItemRef): Preparation {
    const preparation: Preparation = { done: Promise.resolve() };
    this.background.run('preparing a bundle for volunteers', (signal) => {
      preparation.done = this.prepare(item, signal)
        .catch((err: unknown): VolunteerBundleResponse => {
          if (!signal.aborted) this.deps.log.warn({ item, err }, 'failed to prepare a bundle for volunteers');
          // The error names this node's paths, which a volunteer need not know.
          const reason = isDomainError(err, 'bundle/doubtful-file')
            ? "a file beside its wrapper may not belong to the tool (the sponsor's log names it)"
            : 'the sponsor cannot bundle it (its log says why)';
          return { state: 'unavailable', reason };
        })
        .then((response) => {
          preparation.response = response;
        });
      return preparation.done;
    });
    return preparation;
  }

  private async prepare(item: SuppliedItemRef, signal: AbortSignal): Promise<VolunteerBundleResponse> {
    const { local } = this.deps;
    const tool = item.kind === 'tool' ? this.findTool(item) : undefined;
    if (item.kind === 'tool' && tool === undefined) return CHANGED;
    if (tool?.bundled) return { state: 'built-in' };
    const source =
      item.kind === 'tool'
        ? tool && (await findToolBundleSource(local, tool, this.options.dataFolder))
        : findDataBundleSource(local, item);
    if (source === undefined) return { state: 'unavailable', reason: 'the sponsor has no bundle for it' };
    const bundle = await this.building.take(source.name, () => this.findOrBuild(source, item, signal));
    return bundle === undefined ? CHANGED : { state: 'ready', bundle: toolOrDataBundleSummarySchema.parse(bundle) };
  }

  /** Returns the bundle of the source's present files. Undefined if they are not the reference data that was asked for. */
  private async findOrBuild(
    source: PublishableToolOrDataSource,
    item: SuppliedItemRef,
    signal: AbortSignal,
  ): Promise<StoredToolOrDataBundle | undefined> {
    const { held } = this;
    const draft = await source.draft();
    const head = await draft.head(signal);
    if (head.kind === 'data' && head.digest !== item.digest) return undefined;
    const stamps = [];
    for (const [path, file] of draft.files) {
      const { size, mtimeMs, ctimeMs } = await stat(file);
      stamps.push([path, file, size, mtimeMs, ctimeMs]);
    }
    const sourceStamp = digestOfJson([head, stamps]);
    for (const earlier of held.all().filter(({ name }) => name === source.name)) {
      if (earlier.sourceStamp === sourceStamp && (await held.problemOf(earlier)) === undefined) return earlier;
      await held.delete(earlier);
    }
    const { summary, json, hashed } = await buildBundleManifest(
      { ...source, draft: async () => draft },
      () => {},
      signal,
    );
    return held.add({ ...summary, state: 'ready', signatures: [], sourceStamp }, json, hashed);
  }
}
