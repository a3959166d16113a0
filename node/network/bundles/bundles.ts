/**
 * This folder exchanges tools and reference data between members as signed bundles. This file implements the
 * `galaxy-node bundle` commands. If one bundle fails, the command still processes the others.
 */
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type {
  BundleDiscoveryPeerInfo,
  ToolAndDataBundleDiscovery,
  ToolAndDataBundlePeerClient,
  ToolOrDataBundleWithHolders,
} from './discovery.js';
import { toolOrDataBundleErrors } from './errors.js';
import type { StoredToolOrDataBundle } from './held.js';
import type {
  BundleInstallProgressListener,
  ToolOrDataBundleInstaller,
  ToolOrDataBundleInstallRequest,
} from './installer.js';
import type { NodeToolboxAndDataTables } from './local-tools.js';
import { matchesToolBundleSelector, shortenToolOrDataBundleId } from './names.js';
import { getBundleDraftSize, publishBundle, type ToolOrDataBundlePublisherDeps } from './publisher.js';
import type { ToolOrDataBundleSubscription } from './selection.js';
import { listBundleSources, type PublishableToolOrDataSource } from './sources.js';
import type { ToolAndDataBundleSubscriber, ToolAndDataSubscriptionStatus } from './subscriptions.js';

export interface ToolAndDataBundleServiceDeps extends ToolOrDataBundlePublisherDeps {
  local: NodeToolboxAndDataTables;
  installer: ToolOrDataBundleInstaller;
  discovery: ToolAndDataBundleDiscovery;
  subscriptions: ToolAndDataBundleSubscriber;
  peers: Pick<ToolAndDataBundlePeerClient, 'list'>;
  /** Returns the institutions of all members, including drained ones. */
  institutions(): string[];
}

export interface ToolOrDataBundleCommandResult {
  id?: string;
  name: string;
  bytes?: number;
  state:
    | 'publishable'
    | 'published'
    | 'withdrawn'
    | 'available'
    | 'waiting'
    | 'skipped'
    | 'installed'
    | 'present'
    | 'changed'
    | 'removed'
    | 'failed';
  notes: string[];
  /** The error code, if the command failed for this bundle. */
  code?: string;
  /** The local files that publishing would let every member read. Set only in a dry run. */
  files?: string[];
}

export interface ListedToolOrDataBundle extends ToolOrDataBundleCommandResult {
  id: string;
  bytes: number;
  isCode: boolean;
  /** The institutions that signed the bundle. */
  publishers: string[];
  /** Number of other members that have the bundle. */
  holders: number;
}

export interface ToolAndDataBundleListing {
  bundles: ListedToolOrDataBundle[];
  subscriptions: ToolAndDataSubscriptionStatus[];
  /** The institutions of the members that did not respond. */
  silent: string[];
}

export interface ToolOrDataBundleCommandContext {
  onProgress: BundleInstallProgressListener;
  signal: AbortSignal;
}

type InstallOptions = Pick<ToolOrDataBundleInstallRequest, 'allowCode' | 'allowShadowing' | 'programs'> & {
  from?: string | undefined;
};

const getInstitutionNames = (members: readonly BundleDiscoveryPeerInfo[]) => [
  ...new Set(members.map(({ institution }) => institution)),
];

export class ToolAndDataBundleService {
  /** Serialises publishing and removal, which change the same bundle records. */
  private readonly recordsMutex = new Semaphore(1);

  constructor(private readonly deps: ToolAndDataBundleServiceDeps) {}

  /**
   * Publishes the named tools and reference data, and offers them to the members.
   * @throws `bundle/no-source`
   */
  async publish(
    names: readonly string[] | 'all',
    isDryRun: boolean,
    { onProgress, signal }: ToolOrDataBundleCommandContext,
  ) {
    const { discovery, peers } = this.deps;
    const published: StoredToolOrDataBundle[] = [];
    const results = await collectResults(await this.sources(names), signal, async (source) => {
      if (isDryRun) {
        const draft = await source.draft();
        return {
          state: 'publishable',
          bytes: await getBundleDraftSize(draft),
          files: [...draft.files.values()],
          notes: [],
        };
      }
      const bundle = await this.recordsMutex.run(() => publishBundle(this.deps, source, onProgress, signal));
      published.push(bundle);
      return { id: bundle.id, bytes: bundle.bytes, state: 'published', notes: [] };
    });
    await discovery.offer(published, 'offer', peers.list(), signal);
    return results;
  }

  async list(signal: AbortSignal): Promise<ToolAndDataBundleListing> {
    const { discovery, held, installer } = this.deps;
    const { bundles: available, silent } = await discovery.search(undefined, signal);
    const subscriptions = this.deps.subscriptions.statuses();
    const subscribed = new Map(subscriptions.flatMap(({ bundles }) => bundles).map((one) => [one.id, one]));
    const signed = new Map<string, ToolOrDataBundleWithHolders[]>();
    for (const one of available) signed.set(one.id, [...(signed.get(one.id) ?? []), one]);
    const bundles: ListedToolOrDataBundle[] = [];
    for (const { id, name, bytes, isCode } of new Map(
      [...available, ...held.all()].map((one) => [one.id, one]),
    ).values()) {
      const [own, others] = [held.get(id), signed.get(id) ?? []];
      const publishers = [...new Set([...(own?.signatures ?? []), ...others].map(({ institution }) => institution))];
      const holders = new Set(others.flatMap((one) => [...one.holders])).size;
      const { state = 'available', notes = [] } = subscribed.get(id) ?? {};
      const listed: ListedToolOrDataBundle = { id, name, bytes, isCode, publishers, holders, state, notes: [...notes] };
      if (own?.state === 'ready' && state !== 'waiting') {
        const problem = await installer.problemOf(own);
        listed.state = problem ? 'changed' : own.installed ? 'installed' : 'published';
        if (problem) listed.notes.push(describeError(toolOrDataBundleErrors('changed', { name, reason: problem })));
        if (own.signatures.every((one) => discovery.isRevoked(one)))
          listed.notes.push('The node that published this bundle has been revoked.');
      }
      bundles.push(listed);
    }
    return {
      bundles: bundles.sort((a, b) => a.name.localeCompare(b.name, 'en')),
      subscriptions,
      silent: getInstitutionNames(silent),
    };
  }

  /**
   * Finds the named bundles on other members and installs them.
   * @throws `bundle/unknown`, `bundle/ambiguous`
   */
  async install(
    names: readonly string[] | 'all',
    { from, ...terms }: InstallOptions,
    context: ToolOrDataBundleCommandContext,
  ) {
    const { discovery, installer, peers } = this.deps;
    if (from !== undefined) this.assertInstitution(from);
    const { bundles, silent } = await discovery.search(from, context.signal);
    const where = `on the members that are online${silent.length > 0 ? ` (${getInstitutionNames(silent).join(', ')} did not respond)` : ''}`;
    if (names === 'all' && bundles.length === 0) throw toolOrDataBundleErrors('unknown', { name: from, where });
    const chosen = names === 'all' ? bundles : names.map((name) => selectOne(name, bundles, where));
    return collectResults(chosen, context.signal, async (bundle) => {
      const same = bundles.filter(({ id }) => id === bundle.id);
      const sources = peers.list().filter(({ peer }) => same.some(({ holders }) => holders.has(peer)));
      const done = await installer.install({ ...terms, ...context, bundle, sources });
      return {
        ...done,
        id: bundle.id,
        bytes: bundle.bytes,
        notes: [`Signed by ${bundle.institution}.`, ...done.notes],
      };
    });
  }

  /**
   * Subscribes to an institution, and resolves when its current bundles are installed or skipped.
   * @throws `bundle/no-institution`
   */
  async subscribe(
    terms: Omit<ToolOrDataBundleSubscription, 'removed'>,
    { onProgress, signal }: ToolOrDataBundleCommandContext,
  ) {
    const { discovery, subscriptions } = this.deps;
    const { institution } = terms;
    this.assertInstitution(institution);
    const { bundles, silent } = await discovery.search(institution, signal);
    await subscriptions.subscribe(terms, bundles);
    await subscriptions.settled(institution, signal).finally(subscriptions.progress.add(onProgress));
    const status = subscriptions.statuses().find((one) => one.institution === institution);
    if (status === undefined) throw this.notSubscribed(institution);
    return { ...status, silent: getInstitutionNames(silent) };
  }

  async unsubscribe(institution: string): Promise<void> {
    if (!(await this.deps.subscriptions.unsubscribe(institution))) throw this.notSubscribed(institution);
  }

  /**
   * Uninstalls the named bundles, or withdraws those that this node published.
   * @throws `bundle/unknown`, `bundle/ambiguous`
   */
  remove(names: readonly string[], signal: AbortSignal): Promise<ToolOrDataBundleCommandResult[]> {
    const { held, installer, subscriptions } = this.deps;
    const chosen = names.map((name) => selectOne(name, held.all(), 'on this node'));
    return collectResults(chosen, signal, async (bundle) => {
      await subscriptions.exclude(bundle);
      await this.recordsMutex.run(() => installer.remove(bundle.id));
      subscriptions.reconsider();
      return { id: bundle.id, bytes: bundle.bytes, state: bundle.installed ? 'removed' : 'withdrawn', notes: [] };
    });
  }

  private async sources(names: readonly string[] | 'all'): Promise<PublishableToolOrDataSource[]> {
    const all = await listBundleSources(this.deps.local);
    // Publishing signs a bundle and so vouches for it. `--all` therefore skips bundles installed from other
    // institutions.
    const installed = new Set(this.deps.held.all().flatMap((one) => (one.installed ? one.name : [])));
    const own = all.filter(({ name }) => !installed.has(name));
    if (names === 'all') return own;
    const chosen = new Set<PublishableToolOrDataSource>();
    for (const selector of names) {
      const found = all.filter((one) =>
        [one.name, ...one.aliases].some((name) => matchesToolBundleSelector(selector, { name })),
      );
      if (found.length === 0) throw toolOrDataBundleErrors('no-source', { name: selector });
      for (const source of found) chosen.add(source);
    }
    for (const { dependencies } of chosen) for (const one of own) if (dependencies.includes(one.name)) chosen.add(one);
    return [...chosen];
  }

  private assertInstitution(institution: string): void {
    if (this.deps.institutions().includes(institution)) return;
    throw toolOrDataBundleErrors('no-institution', { institution, known: 'the institutions of this network' });
  }

  private notSubscribed(institution: string): Error {
    return toolOrDataBundleErrors('no-institution', { institution, known: 'the subscriptions of this node' });
  }
}

function selectOne<T extends { id: string; name: string; institution?: string }>(
  name: string,
  all: readonly T[],
  where: string,
): T {
  const found = all.filter((one) => matchesToolBundleSelector(name, one));
  const [first] = found;
  if (first === undefined) throw toolOrDataBundleErrors('unknown', { name, where });
  if (found.every(({ id }) => id === first.id)) return first;
  const matches = found.map(
    (one) => `${shortenToolOrDataBundleId(one.id)} (${[one.name, one.institution ?? []].flat().join(' from ')})`,
  );
  throw toolOrDataBundleErrors('ambiguous', { name, matches: matches.join(', ') });
}

async function collectResults<T extends { name: string }>(
  items: readonly T[],
  signal: AbortSignal,
  work: (item: T) => Promise<Omit<ToolOrDataBundleCommandResult, 'name'>>,
): Promise<ToolOrDataBundleCommandResult[]> {
  const results: ToolOrDataBundleCommandResult[] = [];
  for (const item of new Set(items)) {
    try {
      results.push({ name: item.name, ...(await work(item)) });
    } catch (error) {
      const code = isDomainError(error) ? error.code : 'internal';
      results.push({ name: item.name, state: 'failed', code, notes: [describeError(error)] });
    }
    signal.throwIfAborted();
  }
  return results;
}
