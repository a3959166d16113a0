/**
 * Things of accounts that are at home on other nodes, for somebody here who was given a link: the directory says whose a
 * thing is, and what its owner's home has more of her log is brought before it is read. So she sees the same as at that
 * node, and may copy it. Members may read logs of others: docs/decisions/011-members-read.md.
 *
 * Rejected: passing the request on to the owner's home, which would have to believe this node who is asking, and could not
 * answer while it is away.
 */
import type { LeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { waitAtMost, within } from '../../../protocol/runtime/waiting/deadline.js';
import type { DirectoryAccount } from '../../accounts/directory.js';
import type { LogCourier } from './gathering.js';

export interface OtherHomesDeps {
  self: string;
  directory: {
    byId(account: string): Promise<DirectoryAccount | undefined>;
    ownerOf(id: string): Promise<string | undefined>;
    sharedWith(account: string): Promise<string[]>;
    published(): Promise<string[]>;
  };
  leases: LeaseSource;
  courier: Pick<LogCourier, 'pull'>;
  clock: Clock;
}

/** A page asks many things at once, and again and again: all of that is one look. */
const FRESH_MS = 3000;
const PULL_MS = 10_000;
/**
 * What everybody is shown is many accounts': who is new among them is asked often, and those that are known are looked at
 * less often. A list waits only so long.
 */
const PUBLISHERS_FRESH_MS = 5000;
const PUBLISHED_FRESH_MS = 60_000;
const PUBLISHED_WAIT_MS = 3000;
const REMEMBERED_MAX = 10_000;
/** Ids that are nobody's may be asked for without end, and the directory has others to answer. */
const QUESTIONS_PER_MINUTE = 6000;
const PULLS_AT_ONCE = 8;

export class OtherHomes {
  /** Account → the last look at its home. */
  private readonly looks = new Map<string, { at: number; done: Promise<void> }>();
  private published: { at: number; done: Promise<void> } | undefined;
  private asked = { since: 0, count: 0 };

  constructor(private readonly deps: OtherHomesDeps) {}

  /** Undefined also when the directory cannot be asked: then only what is here can be read. */
  async ownerOf(id: string): Promise<string | undefined> {
    const now = this.deps.clock.monotonic();
    if (now - this.asked.since > 60_000) this.asked = { since: now, count: 0 };
    this.asked.count += 1;
    if (this.asked.count > QUESTIONS_PER_MINUTE) return undefined;
    return this.deps.directory.ownerOf(id).catch(() => undefined);
  }

  /** What others share with an account is brought, so that it stands in her list. */
  async refreshSharedWith(account: string): Promise<void> {
    await this.refreshAll(await this.deps.directory.sharedWith(account).catch(() => []));
  }

  /** The same of what is shown to everybody. What has not come in time stands in the next list. */
  async refreshPublished(): Promise<void> {
    const { clock, directory } = this.deps;
    const now = clock.monotonic();
    if (this.published === undefined || now - this.published.at >= PUBLISHERS_FRESH_MS) {
      const done = directory.published().then(
        (owners) => this.refreshAll(owners, PUBLISHED_FRESH_MS),
        () => {},
      );
      this.published = { at: now, done };
    }
    await waitAtMost(clock, PUBLISHED_WAIT_MS, this.published.done);
  }

  /** Homes that do not answer hold it up once, not each. */
  private async refreshAll(owners: readonly string[], freshMs = FRESH_MS): Promise<void> {
    const until = this.deps.clock.monotonic() + PULL_MS;
    for (let first = 0; first < owners.length && this.deps.clock.monotonic() < until; first += PULLS_AT_ONCE) {
      await Promise.all(owners.slice(first, first + PULLS_AT_ONCE).map((owner) => this.refresh(owner, freshMs)));
    }
  }

  /** Whether or not the home answers: what is here already is read all the same. */
  refresh(account: string, freshMs = FRESH_MS): Promise<void> {
    if (this.deps.leases.current(account) !== undefined) return Promise.resolve();
    const now = this.deps.clock.monotonic();
    const known = this.looks.get(account);
    if (known !== undefined && now - known.at < freshMs) return known.done;
    if (this.looks.size >= REMEMBERED_MAX) this.looks.clear();
    const done = this.pull(account).catch(() => {});
    this.looks.set(account, { at: now, done });
    return done;
  }

  private async pull(account: string): Promise<void> {
    const { self, directory, courier, clock } = this.deps;
    const home = (await directory.byId(account))?.home;
    if (home === undefined || home === self) return;
    await within(clock, PULL_MS, undefined, (limit) => courier.pull(home, account, limit));
  }
}
