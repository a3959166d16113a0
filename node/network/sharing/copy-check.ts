/**
 * Brings this node's copy of another account's log up to date, and says whether it is current.
 *
 * The node that serves the account is asked first. If it does not answer, the copy is merged with those of the repository
 * and the log partners, and currency.ts decides whether any of them can vouch for it.
 */
import type { Whereabouts, Whom } from '../../../protocol/calls/detour.js';
import type { LogExtent } from '../../../protocol/calls/sharing.js';
import type { Vector } from '../../../protocol/log/segment.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { orAborted, waitAtMost, within } from '../../../protocol/runtime/waiting/deadline.js';
import type { Directory } from '../../accounts/directory.js';
import { type HeldLog, hasNoGap, unclaimedAt } from '../failover/held-log.js';
import { type Heard, lastHome } from '../failover/way.js';
import type { LogCourier } from '../homes/gathering.js';
import { canReach, type Holders, holderOf } from '../replication/holders.js';
import { likelyHolders } from '../replication/placement.js';
import { isCurrent } from './currency.js';

export interface CopyCheckDeps {
  self: string;
  coordinator: string;
  registration: { readonly registered: boolean };
  directory: Pick<Directory, 'byId'>;
  /** Asks the members where an account is. */
  search(whom: Whom, signal: AbortSignal): Promise<Heard>;
  whereabouts(peer: string, whom: Whom, signal: AbortSignal): Promise<Whereabouts>;
  extent(account: string, signal: AbortSignal): Promise<LogExtent>;
  /** See `Evidence.followers`. */
  followersOf(home: string, account: string): readonly string[] | undefined;
  courier: Pick<LogCourier, 'pull'>;
  holders: Holders;
  log: HeldLog;
  clock: Clock;
  logger: Logger;
}

interface Sources {
  home: string;
  /** The home, or the nodes that stand in for it. */
  writers: string[];
  /** Other nodes that are known to have some of the log. */
  holders: string[];
}

/** After this time without an answer, the next source is asked as well. */
export const PATIENCE_MS = 1500;
/** A long log takes several checks, each of which continues the one before. */
const CHECK_MS = 8000;
/** A home has two partners by default, and replaces those that fail with the next ones. */
const LIKELY_PARTNERS = 4;

export class CopyCheck implements Part {
  private readonly background: Background;

  constructor(private readonly deps: CopyCheckDeps) {
    this.background = new Background({ log: deps.logger });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  async check(account: string): Promise<boolean> {
    const ended = new AbortController();
    const checked = within(this.deps.clock, CHECK_MS, this.background.signal, (limit) =>
      this.askAround(account, AbortSignal.any([limit, ended.signal])),
    );
    const result = await this.attempt(checked);
    ended.abort(new Error('the check has ended'));
    return result ?? false;
  }

  private async askAround(account: string, signal: AbortSignal): Promise<boolean> {
    const sources = await this.locate(account, signal);
    if (sources === undefined) return false;
    const theirs = new Map<string, Vector>();
    const pull = async (peer: string) => {
      const holder = holderOf(this.deps.holders, peer);
      if (holder === undefined || !canReach(holder)) return false;
      const pulled = this.deps.courier.pull(peer, account, signal, (vector) => theirs.set(peer, vector));
      return (await this.attempt(pulled)) !== undefined;
    };
    let isConfirmed = false;
    const atWriters = Promise.all(sources.writers.map((peer) => this.askWriter(peer, account, pull, signal))).then(
      (answers) => {
        isConfirmed = answers.every(Boolean);
        return isConfirmed;
      },
    );
    await waitAtMost(this.deps.clock, PATIENCE_MS, atWriters);
    if (isConfirmed) return true;
    const atHolders = this.askHolders(account, sources, { pull, theirs }, signal);
    return Promise.race([atWriters.then((isYes) => isYes || atHolders), atHolders.then((isYes) => isYes || atWriters)]);
  }

  private async locate(account: string, signal: AbortSignal): Promise<Sources | undefined> {
    const { registration, directory, search, log, clock } = this.deps;
    if (registration.registered) {
      const listed = await this.attempt(
        within(clock, PATIENCE_MS, signal, (limit) => orAborted(directory.byId(account), limit)),
      );
      if (listed !== undefined) return { home: listed.home, writers: [listed.home], holders: [] };
    }
    const { words } = await search({ account }, signal);
    const home = lastHome(words)?.home ?? (await unclaimedAt(log, account));
    if (home === undefined) return undefined;
    const serving = words.filter(({ peer, role }) => role === 'stand-in' || (role === 'home' && peer === home));
    const writers = serving.length > 0 ? serving.map(({ peer }) => peer) : [home];
    return { home, writers, holders: words.map(({ peer }) => peer) };
  }

  /** A home that is still fetching the log, or has just handed it over, is only one more holder. */
  private async askWriter(peer: string, account: string, pull: Pull, signal: AbortSignal): Promise<boolean> {
    const asked = this.attempt(this.deps.whereabouts(peer, { account }, signal));
    if (!(await pull(peer))) return false;
    const answer = await asked;
    // Version 0.1.0 does not know the question.
    return answer === undefined || answer.known?.role === 'home' || answer.known?.role === 'stand-in';
  }

  private async askHolders(
    account: string,
    { home, writers, holders }: Sources,
    { pull, theirs }: { pull: Pull; theirs: ReadonlyMap<string, Vector> },
    signal: AbortSignal,
  ): Promise<boolean> {
    const { self, coordinator, registration, log, clock } = this.deps;
    const followers = this.deps.followersOf(home, account);
    const likely = this.likelyPartners(home);
    const peers = new Set([coordinator, ...(followers ?? []), ...likely, ...holders]);
    for (const writer of writers) peers.delete(writer);
    let extent: LogExtent | undefined;
    const askCoordinator = async () => {
      if (registration.registered) extent = await this.attempt(this.deps.extent(account, signal));
    };
    const all = Promise.all([askCoordinator(), ...[...peers].map(pull)]);
    const decide = async () => {
      const silent = (extent ? likely : [coordinator, ...likely]).filter((peer) => !theirs.has(peer)).length;
      const ours = await log.vector(account);
      return isCurrent({ self, ours, theirs, extent, followers, silent }) && hasNoGap(log, account);
    };
    await waitAtMost(clock, PATIENCE_MS, all);
    return (await decide()) || all.then(decide);
  }

  /** The nodes that the home would choose first, whether or not they are up now. */
  private likelyPartners(home: string): string[] {
    const { holders } = this.deps;
    const institution = holderOf(holders, home)?.domain;
    const nodes = holders
      .list()
      .filter(({ kind, serving, domain }) => kind === 'node' && serving && domain !== institution);
    const asIfUp = nodes.map((node) => ({ ...node, reachable: true }));
    return likelyHolders(home, asIfUp, LIKELY_PARTNERS).map(({ peer }) => peer);
  }

  /** Resolves to undefined if the work fails. `stop` waits for the work. */
  private attempt<T>(work: Promise<T>): Promise<T | undefined> {
    const settled = work.catch((error: unknown): undefined => {
      this.deps.logger.debug({ reason: describeError(error) }, "a source of another account's log did not answer");
    });
    this.background.run("checking the copy of another account's log", async () => void (await settled));
    return settled;
  }
}

/** Fetches what a peer has, and resolves to whether that succeeded. */
type Pull = (peer: string) => Promise<boolean>;
