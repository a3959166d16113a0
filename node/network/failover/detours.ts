/**
 * How users are served while the coordinator is away. Whichever node they ask finds out who serves their account (search.ts,
 * way.ts): its home, or a stand-in when the members say that the home is gone (stand-in.ts). Guests go back by themselves
 * when their home returns, or when the coordinator does and names one.
 *
 * The doors ask this whether an account is served here. For all but guests the answer is that of `Homes`.
 */

import type { Whereabouts, Whom } from '../../../protocol/calls/detour.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import { Recent } from '../../../protocol/runtime/recent.js';
import { orAborted, waitAtMost, within } from '../../../protocol/runtime/waiting/deadline.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import type { ProxyDeps } from '../../../protocol/wire/http-proxy.js';
import { Quota } from '../../../protocol/wire/quota.js';
import type { HeldLeases } from '../../accounts/held-leases.js';
import { homeErrors } from '../homes/home-errors.js';
import type { HomeGate } from '../homes/home-gate.js';
import { ARRIVAL_WAIT_MS, type HomeStatus, type Homes } from '../homes/homes.js';
import { detourErrors } from './errors.js';
import { newestLease } from './held-log.js';
import { OwnLeases } from './own-leases.js';
import type { ProxyRoutes } from './proxy-routes.js';
import { type SearchDeps, search } from './search.js';
import { StandIn, type StandInDeps } from './stand-in.js';
import { chooseWay, type Destination, type Heard, servingHome, type Way, type WayFacts } from './way.js';

/** What the API's door needs to pass requests on. */
export interface DetourLine {
  guide: DetourGuide;
  /** Without it, requests are proxied only while the coordinator is away. */
  routes?: ProxyRoutes;
  tunnel: ProxyDeps;
  nameOf(peer: string): string;
  /** Public URLs of other nodes, where an open page can go on when its own address and the network's are both gone. */
  entrances(): string[];
  /** The name of the home for which this node stands in, when the account is a guest here. */
  standsInFor(account: string): string | undefined;
}

export interface DetourGuide {
  /** Whether the coordinator is away, so that this node has to find the way itself. */
  readonly isNeeded: boolean;
  /**
   * The other node that serves the account; undefined when the request is this node's to answer. `client` is the address
   * that asks. Errors: `detour/no-way`, `detour/busy`.
   */
  wayTo(whom: Whom, client: string): Promise<string | undefined>;
  /** The node that was named did not take a request. */
  forget(whom: Whom): void;
}

export interface DetoursDeps extends SearchDeps, StandInDeps {
  homes: HomeGate & Pick<Homes, 'leave'>;
  leases: Pick<HeldLeases, 'current' | 'movedTo' | 'onChange'>;
  /** Among the logs that are here. */
  accountNamed(login: string): Promise<string | undefined>;
  registration: { readonly registered: boolean; readonly refusal: unknown };
  /** Asks the coordinator, which gives the account another home if it needs one. */
  locate(account: string): Promise<{ home: string; serves: boolean }>;
  livenessOf: WayFacts['livenessOf'];
  allReadGuests(): boolean;
  /** Why placement rules do not let this node serve the account. */
  whyNotHosted?(account: string): Promise<string | undefined>;
}

type FoundWay = Way & { destination?: Destination };

interface Finding {
  found: Promise<FoundWay>;
  /** On the monotonic clock. */
  until: number;
}

const WAY_KEPT_MS = 60_000;
/** A request waits no longer for its way, even in the middle of a search; that goes on for the next request. */
const WAY_WAIT_MS = ARRIVAL_WAIT_MS + 5000;
const WAYS_MAX = 10_000;
const LOOK_MS = 1000;
/** While a home stays dead, its guests are asked about at every so many looks: the account may have a newer one. */
const LOOKS_PER_SEARCH = 60;
const SEARCHES_AT_ONCE = 16;
const SEARCHES_WAITING_MAX = 1000;
/** A class that sits behind one address gets through; a flood of made-up names does not reach the members. */
const SEARCHES_PER_CLIENT_MINUTE = 600;
/** Pages that were opened on a detour have this long to find back after the coordinator's return. */
const AFTERMATH_MS = 10 * 60_000;

export class Detours implements DetourGuide, HomeGate, Part {
  readonly standIn: StandIn;
  readonly ownLeases: OwnLeases;
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private readonly findings = new Recent<string, Finding>(WAYS_MAX);
  private readonly searches = new Limit(SEARCHES_AT_ONCE, {
    max: SEARCHES_WAITING_MAX,
    full: () => detourErrors('busy'),
  });
  private readonly quota = new Quota({ perMinute: SEARCHES_PER_CLIENT_MINUTE });
  private missedAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: DetoursDeps) {
    this.standIn = new StandIn(deps);
    this.ownLeases = new OwnLeases({ ...deps, search: (account) => this.search({ account }) });
    this.background = new Background({ log: deps.logger });
    this.wakeup = new Wakeup(deps.clock);
  }

  async start(): Promise<void> {
    this.background.run('hand guests back', (signal) => this.watchGuests(signal));
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** A try to register has found no coordinator. */
  missCoordinator(): void {
    this.missedAt = this.deps.clock.monotonic();
  }

  /** A coordinator that refuses this node is not away. */
  get isNeeded(): boolean {
    const { registered, refusal } = this.deps.registration;
    return !registered && refusal === undefined;
  }

  /** Only then do members speak for users: by passing their requests on, and by sign-ins at a stand-in. */
  get isRecent(): boolean {
    return this.isNeeded || this.deps.clock.monotonic() - this.missedAt < AFTERMATH_MS;
  }

  status(account: string): HomeStatus {
    const status = this.deps.homes.status(account);
    return status.at === 'elsewhere' && this.deps.guests.isOpen(account) ? { at: 'here' } : status;
  }

  async whenHere(account: string): Promise<void> {
    const { guests, homes, clock } = this.deps;
    if (!guests.owed.has(account)) return homes.whenHere(account);
    await waitAtMost(clock, ARRIVAL_WAIT_MS, this.standIn.settled(account));
    if (homes.status(account).at !== 'elsewhere') return homes.whenHere(account);
    if (!guests.isOpen(account)) throw homeErrors('moved');
  }

  async wayTo(whom: Whom, client: string): Promise<string | undefined> {
    const destination = await this.destinationOf(whom, client);
    return destination?.isCoordinatorHeard ? undefined : destination?.peer;
  }

  /** Opens a connection to a home in the background, by asking it about an account. */
  connectTo(home: string, account: string): void {
    this.background.run('connect to a home', async (signal) => {
      await this.deps.ask(home, { account }, signal).catch((error: unknown) => {
        this.deps.logger.debug({ peer: home, err: error }, 'a home cannot be reached directly');
      });
    });
  }

  destinationOf(whom: Whom, client: string): Promise<Destination | undefined> {
    const late = () => detourErrors('no-way', { reason: 'it is still being looked for, or brought to another node' });
    return within(this.deps.clock, WAY_WAIT_MS, undefined, (limit) => orAborted(this.seek(whom, client), limit, late));
  }

  private async seek(whom: Whom, client: string): Promise<Destination | undefined> {
    const { clock } = this.deps;
    const end = clock.monotonic() + ARRIVAL_WAIT_MS;
    for (;;) {
      if (!this.isNeeded || (await this.isServedHere(whom))) return undefined;
      const way = await this.find(whom, client);
      if (way.to === 'network' || 'peer' in way) return way.destination;
      const rule = way.to === 'nobody' && 'account' in whom && (await this.deps.whyNotHosted?.(whom.account));
      if (rule) throw detourErrors('no-way', { reason: `no allowed node answers, and ${rule}` });
      if (way.to === 'nobody' || clock.monotonic() >= end) throw detourErrors('no-way', { reason: way.reason });
      await sleep(clock, LOOK_MS, this.background.signal);
    }
  }

  forget(whom: Whom): void {
    const finding = this.findings.get(JSON.stringify(whom));
    if (finding !== undefined) finding.until = 0;
  }

  /** The home that serves the account, by what the members say. */
  async homeOf(account: string): Promise<string | undefined> {
    return servingHome((await this.search({ account })).words);
  }

  /** This node's response to a member that searches. */
  async whereabouts(whom: Whom): Promise<Whereabouts> {
    const { leases, guests, log, coordinator, registration } = this.deps;
    const hearsCoordinator = registration.registered;
    const account = await this.accountOf(whom);
    if (account === undefined) return { hearsCoordinator };
    const held = leases.current(account);
    if (held !== undefined) return { hearsCoordinator, known: { role: 'home', lease: held.token } };
    const lease = await newestLease(log, account, coordinator);
    if (lease === undefined) return { hearsCoordinator };
    const mayHost = (await this.deps.whyNotHosted?.(account)) === undefined;
    const idle = mayHost && this.isNeeded && !this.deps.isLeaving() ? 'ready' : 'holder';
    const role = guests.isOpen(account) ? 'stand-in' : idle;
    return { hearsCoordinator, known: { role, lease, movedTo: leases.movedTo(account) } };
  }

  private async accountOf(whom: Whom): Promise<string | undefined> {
    return 'account' in whom ? whom.account : this.deps.accountNamed(whom.login);
  }

  private async isServedHere(whom: Whom): Promise<boolean> {
    const { guests, clock } = this.deps;
    const account = await this.accountOf(whom);
    if (account === undefined) return false;
    await this.ownLeases.check(account);
    if (guests.owed.has(account)) await waitAtMost(clock, ARRIVAL_WAIT_MS, this.standIn.settled(account));
    return this.status(account).at !== 'elsewhere';
  }

  /** Requests for one account share a search, and its result for a while. */
  private async find(whom: Whom, client: string): Promise<FoundWay> {
    const { clock, self } = this.deps;
    const key = JSON.stringify(whom);
    const known = this.findings.get(key);
    if (known !== undefined && clock.monotonic() < known.until) {
      const way = await known.found;
      if (!('peer' in way) || !this.isGone(way.peer)) return way;
    }
    if (!this.quota.take(client, clock.monotonic())) throw detourErrors('busy');
    const finding = { found: this.search(whom).then((heard) => this.follow(heard)), until: Number.POSITIVE_INFINITY };
    this.findings.set(key, finding);
    let keptMs = LOOK_MS;
    try {
      const way = await finding.found;
      if ('peer' in way) keptMs = way.peer === self ? 0 : WAY_KEPT_MS;
      return way;
    } finally {
      finding.until = clock.monotonic() + keptMs;
    }
  }

  private search(whom: Whom): Promise<Heard> {
    return this.searches.run(() => search(this.deps, whom, this.background.signal));
  }

  /** Chooses the way, and stands in when it leads here. */
  private async follow(heard: Heard): Promise<FoundWay> {
    const { livenessOf, allReadGuests, self } = this.deps;
    const way = chooseWay(heard, { livenessOf, allReadGuests: allReadGuests() });
    const account = heard.words[0]?.lease.account;
    if (way.to === 'stand-in' && way.peer === self && account !== undefined) {
      await this.standIn.open(account, heard.words, this.background.signal).finally(() => this.wakeup.wake());
    }
    const peer = 'peer' in way ? way.peer : servingHome(heard.words);
    if (peer === undefined || peer === self || account === undefined) return way;
    const owner = { account, origin: heard.words.find(({ lease }) => lease.origin)?.lease.origin };
    return { ...way, destination: { peer, owner, isCoordinatorHeard: heard.isCoordinatorHeard } };
  }

  private isGone(peer: string): boolean {
    const liveness = this.deps.livenessOf(peer);
    return liveness === 'dead' || liveness === 'left';
  }

  private async watchGuests(signal: AbortSignal): Promise<void> {
    const { guests, clock, logger } = this.deps;
    const atOnce = new Limit(SEARCHES_AT_ONCE / 2);
    for (let looks = 0; !signal.aborted; looks++) {
      if (guests.owed.size === 0) await this.wakeup.wait(signal);
      await sleep(clock, LOOK_MS, signal);
      const isRound = looks % LOOKS_PER_SEARCH === 0;
      const due = [...guests.owed].filter(([, home]) => isRound || !this.isNeeded || !this.isGone(home));
      const look = (account: string) =>
        this.lookAfter(account, signal).catch((error: unknown) =>
          logger[isRound ? 'info' : 'debug']({ account, reason: describeError(error) }, 'a guest cannot go home yet'),
        );
      await Promise.all(due.map(([account]) => atOnce.run(() => look(account))));
    }
  }

  private async lookAfter(account: string, signal: AbortSignal): Promise<void> {
    const { leases, registration, self } = this.deps;
    signal.throwIfAborted();
    if (leases.current(account) !== undefined) return this.standIn.handBack(account, self, signal);
    if (registration.registered) {
      const { home, serves } = await this.deps.locate(account);
      // When this node is to be the home, it stands in until its lease is here.
      if (serves && home !== self) await this.standIn.handBack(account, home, signal);
      return;
    }
    const heard = await this.search({ account });
    const home = servingHome(heard.words);
    if (home !== undefined) await this.standIn.handBack(account, home, signal);
    else await this.follow(heard);
  }
}
