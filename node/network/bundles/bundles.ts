/** Carries out the `bundle` commands at a member. A bundle that fails does not keep the others of the same command back. */
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import type { AvailableBundle, BundlePeer, BundlePeers, Discovery } from './discovery.js';
import { bundleErrors } from './errors.js';
import type { HeldBundle } from './held.js';
import type { BundleInstaller, InstallRequest, OnProgress } from './installer.js';
import type { LocalTools } from './local-tools.js';
import { isSelected, shortId } from './names.js';
import { type PublisherDeps, publish, sizeOfDraft } from './publisher.js';
import type { Subscription } from './selection.js';
import { type Source, sourcesOf } from './sources.js';
import type { SubscriptionStatus, Subscriptions } from './subscriptions.js';

export interface BundlesDeps extends PublisherDeps {
  local: LocalTools;
  installer: BundleInstaller;
  discovery: Discovery;
  subscriptions: Subscriptions;
  peers: Pick<BundlePeers, 'list'>;
  /** The institutions of all members, including those that have drained. */
  institutions(): string[];
}

export interface BundleResult {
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
  /** The error code of a failure. */
  code?: string;
  /** In a dry run: the files of this machine that every member could read. */
  files?: string[];
}

export interface ListedBundle extends BundleResult {
  id: string;
  bytes: number;
  isCode: boolean;
  /** The institutions that signed it. */
  publishers: string[];
  /** How many other members have it. */
  holders: number;
}

export interface BundleListing {
  bundles: ListedBundle[];
  subscriptions: SubscriptionStatus[];
  /** The institutions of the members that did not respond. */
  silent: string[];
}

export interface CommandContext {
  onProgress: OnProgress;
  signal: AbortSignal;
}

type InstallTerms = Pick<InstallRequest, 'allowCode' | 'allowShadowing' | 'programs'> & { from?: string | undefined };

const namesOf = (members: readonly BundlePeer[]) => [...new Set(members.map(({ institution }) => institution))];

export class Bundles {
  /** Publishing rewrites records that a removal deletes. */
  private readonly recordsTurn = new Limit(1);

  constructor(private readonly deps: BundlesDeps) {}

  /** Errors: `bundle/no-source`. */
  async publish(names: readonly string[] | 'all', isDryRun: boolean, { onProgress, signal }: CommandContext) {
    const { discovery, peers } = this.deps;
    const published: HeldBundle[] = [];
    const results = await eachOf(await this.sources(names), signal, async (source) => {
      if (isDryRun) {
        const draft = await source.draft();
        return { state: 'publishable', bytes: await sizeOfDraft(draft), files: [...draft.files.values()], notes: [] };
      }
      const bundle = await this.recordsTurn.run(() => publish(this.deps, source, onProgress, signal));
      published.push(bundle);
      return { id: bundle.id, bytes: bundle.bytes, state: 'published', notes: [] };
    });
    await discovery.offer(published, 'offer', peers.list(), signal);
    return results;
  }

  async list(signal: AbortSignal): Promise<BundleListing> {
    const { discovery, held, installer } = this.deps;
    const { bundles: available, silent } = await discovery.search(undefined, signal);
    const subscriptions = this.deps.subscriptions.statuses();
    const subscribed = new Map(subscriptions.flatMap(({ bundles }) => bundles).map((one) => [one.id, one]));
    const signed = new Map<string, AvailableBundle[]>();
    for (const one of available) signed.set(one.id, [...(signed.get(one.id) ?? []), one]);
    const bundles: ListedBundle[] = [];
    for (const { id, name, bytes, isCode } of new Map(
      [...available, ...held.all()].map((one) => [one.id, one]),
    ).values()) {
      const [own, others] = [held.get(id), signed.get(id) ?? []];
      const publishers = [...new Set([...(own?.signatures ?? []), ...others].map(({ institution }) => institution))];
      const holders = new Set(others.flatMap((one) => [...one.holders])).size;
      const { state = 'available', notes = [] } = subscribed.get(id) ?? {};
      const listed: ListedBundle = { id, name, bytes, isCode, publishers, holders, state, notes: [...notes] };
      if (own?.state === 'ready' && state !== 'waiting') {
        const problem = await installer.problemOf(own);
        listed.state = problem ? 'changed' : own.installed ? 'installed' : 'published';
        if (problem) listed.notes.push(describeError(bundleErrors('changed', { name, reason: problem })));
        if (own.signatures.every((one) => discovery.isRevoked(one)))
          listed.notes.push('Its publisher has been revoked.');
      }
      bundles.push(listed);
    }
    return {
      bundles: bundles.sort((a, b) => a.name.localeCompare(b.name, 'en')),
      subscriptions,
      silent: namesOf(silent),
    };
  }

  /** Errors: `bundle/unknown`, `bundle/ambiguous`. */
  async install(names: readonly string[] | 'all', { from, ...terms }: InstallTerms, context: CommandContext) {
    const { discovery, installer, peers } = this.deps;
    if (from !== undefined) this.assertInstitution(from);
    const { bundles, silent } = await discovery.search(from, context.signal);
    const where = `at the members that are up${silent.length > 0 ? ` (${namesOf(silent).join(', ')} did not respond)` : ''}`;
    if (names === 'all' && bundles.length === 0) throw bundleErrors('unknown', { name: from, where });
    const chosen = names === 'all' ? bundles : names.map((name) => theOne(name, bundles, where));
    return eachOf(chosen, context.signal, async (bundle) => {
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

  /** Resolves when the institution's present bundles are installed or skipped. Errors: `bundle/no-institution`. */
  async subscribe(terms: Omit<Subscription, 'removed'>, { onProgress, signal }: CommandContext) {
    const { discovery, subscriptions } = this.deps;
    const { institution } = terms;
    this.assertInstitution(institution);
    const { bundles, silent } = await discovery.search(institution, signal);
    await subscriptions.subscribe(terms, bundles);
    await subscriptions.settled(institution, signal).finally(subscriptions.progress.add(onProgress));
    const status = subscriptions.statuses().find((one) => one.institution === institution);
    if (status === undefined) throw this.notSubscribed(institution);
    return { ...status, silent: namesOf(silent) };
  }

  async unsubscribe(institution: string): Promise<void> {
    if (!(await this.deps.subscriptions.unsubscribe(institution))) throw this.notSubscribed(institution);
  }

  /** Errors: `bundle/unknown`, `bundle/ambiguous`. */
  remove(names: readonly string[], signal: AbortSignal): Promise<BundleResult[]> {
    const { held, installer, subscriptions } = this.deps;
    const chosen = names.map((name) => theOne(name, held.all(), 'on this node'));
    return eachOf(chosen, signal, async (bundle) => {
      await subscriptions.exclude(bundle);
      await this.recordsTurn.run(() => installer.remove(bundle.id));
      subscriptions.reconsider();
      return { id: bundle.id, bytes: bundle.bytes, state: bundle.installed ? 'removed' : 'withdrawn', notes: [] };
    });
  }

  private async sources(names: readonly string[] | 'all'): Promise<Source[]> {
    const all = await sourcesOf(this.deps.local);
    // Signing another institution's bundle vouches for it, so that needs its name.
    const installed = new Set(this.deps.held.all().flatMap((one) => (one.installed ? one.name : [])));
    const own = all.filter(({ name }) => !installed.has(name));
    if (names === 'all') return own;
    const chosen = new Set<Source>();
    for (const selector of names) {
      const found = all.filter((one) => [one.name, ...one.aliases].some((name) => isSelected(selector, { name })));
      if (found.length === 0) throw bundleErrors('no-source', { name: selector });
      for (const source of found) chosen.add(source);
    }
    for (const { dependencies } of chosen) for (const one of own) if (dependencies.includes(one.name)) chosen.add(one);
    return [...chosen];
  }

  private assertInstitution(institution: string): void {
    if (this.deps.institutions().includes(institution)) return;
    throw bundleErrors('no-institution', { institution, known: 'the institutions of this network' });
  }

  private notSubscribed(institution: string): Error {
    return bundleErrors('no-institution', { institution, known: 'the subscriptions of this node' });
  }
}

function theOne<T extends { id: string; name: string; institution?: string }>(
  name: string,
  all: readonly T[],
  where: string,
): T {
  const found = all.filter((one) => isSelected(name, one));
  const [first] = found;
  if (first === undefined) throw bundleErrors('unknown', { name, where });
  if (found.every(({ id }) => id === first.id)) return first;
  const matches = found.map((one) => `${shortId(one.id)} (${[one.name, one.institution ?? []].flat().join(' from ')})`);
  throw bundleErrors('ambiguous', { name, matches: matches.join(', ') });
}

async function eachOf<T extends { name: string }>(
  items: readonly T[],
  signal: AbortSignal,
  work: (item: T) => Promise<Omit<BundleResult, 'name'>>,
): Promise<BundleResult[]> {
  const results: BundleResult[] = [];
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
