/**
 * The coordinator, put together: each part is built once, here, in the order in which it starts; stopping is the reverse.
 * Read this first. Core parts know neither libp2p nor HTTP; the doors (peers/, http/, dashboard/) bring the world in.
 */

import { openBlobStore } from '../protocol/blobs/blob-store.js';
import { Scrub, type ScrubStatus } from '../protocol/blobs/scrub.js';
import { Deletion, type DeletionStatus } from '../protocol/deletion/deletion.js';
import { DAY_MS } from '../protocol/deletion/verdict.js';
import { parseCidr } from '../protocol/runtime/addresses.js';
import { type Clock, systemClock } from '../protocol/runtime/clock.js';
import { type CreateHost, hostOnLibp2p } from '../protocol/runtime/create-host.js';
import type { DataFolder } from '../protocol/runtime/data-folder.js';
import { Lifecycle, type Part } from '../protocol/runtime/lifecycle.js';
import { Lineage } from '../protocol/runtime/lineage.js';
import type { Logger } from '../protocol/runtime/logger.js';
import { packageVersion } from '../protocol/runtime/package.js';
import { type Random, randomHex, systemRandom } from '../protocol/runtime/random.js';
import { levelStores, type Store, type Stores } from '../protocol/runtime/store.js';
import { memberGate, openGate } from '../protocol/trust/gater.js';
import type { NodeKey } from '../protocol/trust/identity.js';
import { MemberList } from '../protocol/trust/members.js';
import { issueRevocation } from '../protocol/trust/revocation.js';
import { reachCall } from '../protocol/wire/calls/members.js';
import { Places, TunnelAgent } from '../protocol/wire/http-tunnel.js';
import { call } from '../protocol/wire/rpc.js';
import { openBucket } from './bucket.js';
import { Counters, givesNumber } from './counters.js';
import { dashboardPages, type PeerListing } from './dashboard/pages.js';
import { DeletionJudges } from './deletion-judges.js';
import { type Account, Directory } from './directory.js';
import { Drains } from './drains.js';
import { coordinatorErrors } from './errors.js';
import { Forwarding } from './forwarding.js';
import { Heads } from './heads.js';
import { Homes } from './homes.js';
import { Gateway } from './http/gateway.js';
import { type HttpDeps, HttpDoor, type HttpOptions } from './http/server.js';
import { Invitations, type OpenInvitation } from './invitations.js';
import { locate, openGeoDatabase, parseLocation, parseLocationTable } from './location.js';
import { LostHomes } from './lost-homes.js';
import { NAMESPACES } from './namespaces.js';
import { NetworkKey } from './network-key.js';
import type { CoordinatorOptions } from './options.js';
import { hasLeftLongAgo } from './peer.js';
import type { Audience } from './peers/commands.js';
import { serveDeletion } from './peers/deletion.js';
import { serveDirectory } from './peers/directory.js';
import { relayChanges, relayHeartbeats } from './peers/gossip.js';
import { serveHandover } from './peers/handover.js';
import { NetworkHolders } from './peers/holders.js';
import { serveLobby } from './peers/lobby.js';
import { serveMembers } from './peers/members.js';
import { ReachabilityCheck } from './peers/reachability.js';
import { Registrations } from './peers/registration.js';
import { MemberSources } from './peers/sources.js';
import { Rebuild, type RebuildStatus } from './rebuild.js';
import { Registry } from './registry.js';
import { Reminders } from './reminders.js';
import { Reports } from './reports.js';
import { Repository } from './repository.js';
import { Sessions } from './sessions.js';
import { SignIn } from './sign-in.js';
import { restoredText, Terms } from './terms.js';
import { Witnesses } from './witnesses.js';

/** Nodes older than this speak other messages. */
const NODE_VERSION_MIN = '0.1.0';
const WAITING_PER_NODE_MAX = 1024;
/** The status shows so many problems of nodes. */
const PROBLEMS_MAX = 100;

export interface CoordinatorDeps {
  /** Locked by the caller for this process. */
  folder: DataFolder;
  key: NodeKey;
  log: Logger;
  clock?: Clock;
  random?: Random;
  fetch?: typeof fetch;
  createHost?: CreateHost;
  stores?: Stores;
  /** Keeps the repository's bytes. */
  openBlobs?: typeof openBlobStore;
  /** Users' way in. */
  createDoor?: (deps: HttpDeps, options: HttpOptions) => Part & { readonly address: string | undefined };
}

/** For whoever embeds a coordinator in a program of its own. */
export interface CoordinatorParts {
  directory: Directory;
  homes: Homes;
  registry: Registry;
  repository: Repository;
}

export interface CoordinatorAddresses {
  http: string;
  /** The network's address for users. */
  networkUrl: string;
  lobby: string[];
  network: string[];
}

export interface Coordinator {
  start(): Promise<void>;
  stop(): Promise<void>;
  /** After `start`. */
  addresses(): CoordinatorAddresses;
  /** The line to paste. `at`: 'LAT,LON'. */
  invite(invitation: { name: string; at?: string; days?: number }): Promise<{ line: string; expiresAt: number }>;
  invitations(): Promise<OpenInvitation[]>;
  withdraw(id: string): Promise<OpenInvitation>;
  /** Nodes that left long ago only when `all` is asked for. */
  peers(all?: boolean): PeerListing;
  /** By PeerId or name. Final. Errors: `coordinator/no-such-peer`, `coordinator/peer-ambiguous`. */
  revoke(who: string, reason: string): Promise<{ peerId: string; name: string }>;
  /**
   * Gives a user, or everybody at home on a node, another home at once, which they prefer from then on. Errors:
   * `coordinator/no-such-user`, `…/no-such-peer`, `…/peer-ambiguous`, `…/takes-nobody`.
   */
  rehome(who: { login: string } | { from: string }, to: string): Promise<{ moved: number; to: string }>;
  status(): CoordinatorStatus;
  readonly parts: CoordinatorParts;
}

export interface CoordinatorStatus {
  network: string;
  version: string;
  /** Its PeerId. */
  coordinator: string;
  networkUrl: string;
  now: number;
  /** Without those that left. */
  nodes: number;
  serving: number;
  repository: ReturnType<Repository['usage']>;
  rebuild: RebuildStatus | null;
  /** Damage in the repository. An older coordinator does not say it. */
  scrub?: ScrubStatus;
  deletion: DeletionStatus;
  notice: string | null;
  problems: { name: string; problem: string | null }[];
}

/** Opens the store; `start` does the rest. */
export async function createCoordinator(options: CoordinatorOptions, deps: CoordinatorDeps): Promise<Coordinator> {
  const { folder, key, log, clock = systemClock, random = systemRandom, fetch: fetcher = fetch } = deps;
  const { createHost = hostOnLibp2p, stores = levelStores, openBlobs = openBlobStore } = deps;
  const { createDoor = (...given) => new HttpDoor(...given) } = deps;
  const network = options.networkName;

  const storeFolder = folder.file('store');
  const opened = await stores.open(storeFolder);
  const lifecycle = new Lifecycle({ log });
  lifecycle.add('store', { stop: () => opened.close() });

  try {
    return await compose();
  } catch (error) {
    await opened.close();
    throw error;
  }

  async function compose(): Promise<Coordinator> {
    const lineage = lifecycle.add('lineage', await Lineage.open(opened, clock, randomHex(random, 16), givesNumber));
    const { store } = lineage;
    const isFromKey = folder.info.fromKey ?? false;
    const knownKey = await settleIdentity(store, random, { network, peerId: key.peerId }, isFromKey);
    const networkKey = new NetworkKey({ signer: key, random }, knownKey);
    const bucket = await openBucket(options, { clock, environment: process.env });
    const rules = parseLocationTable(options.locations);
    const geo = options['geo.database'] === null ? undefined : await openGeoDatabase(options['geo.database']);
    const trustedProxies = options.trustedProxies.map(parseCidr);

    // Core.
    const counters = lifecycle.add('counters', new Counters({ store }, { isFromKey }));
    const members = lifecycle.add(
      'members',
      new MemberList(
        { store, log },
        { network, coordinator: key.peerId, namespace: NAMESPACES.members, membersMax: options.peersMax * 2 },
      ),
    );
    const directory = lifecycle.add(
      'directory',
      new Directory({
        store,
        clock,
        signer: key,
        counters,
        withNewLease: (account) => forwarding.mark(account, 'lease'),
      }),
    );
    const registry = lifecycle.add(
      'registry',
      new Registry(
        { store, uncounted: lineage.uncounted, clock, log, members },
        {
          silentMs: options['liveness.silentMs'],
          deadMs: options['liveness.deadMs'],
          redialMs: options['liveness.redialMs'],
          peersMax: options.peersMax,
        },
      ),
    );
    const heads = new Heads();
    const witnesses = lifecycle.add(
      'witnesses',
      new Witnesses({
        ask: async (witness, peer, signal) => (await call(host, witness, reachCall, { peer }, signal)).reached,
        registry,
        clock,
        log,
      }),
    );
    const homes = new Homes(
      {
        directory,
        registry,
        witnesses,
        missing: (account) => missingOf(account),
        logEntries: (account) => logEntries(account),
        clock,
        log,
      },
      {
        wellMs: options['liveness.wellMs'],
        thresholds: {
          deadMs: options['liveness.deadMs'],
          massWindowMs: options['liveness.massWindowMs'],
          massHoldMs: options['liveness.massHoldMs'],
          loopLateMs: options['liveness.loopLateMs'],
          startGraceMs: options['liveness.startGraceMs'],
        },
      },
    );
    const sessions = lifecycle.add(
      'sessions',
      new Sessions({ store, clock, random, signer: key, directory }, { sessionDays: options.sessionDays }),
    );
    const signIn = new SignIn({ directory, clock });
    const invitations = lifecycle.add(
      'invitations',
      new Invitations(
        { store, clock, random, signer: key, counters, members, memberOps: (member) => registry.memberOps(member) },
        { network },
      ),
    );

    const terms = lifecycle.add(
      'terms',
      new Terms(
        { store, lineage, counters, invitations, networkKey, signer: key, clock, log },
        { network, storeId: folder.info.storeId },
      ),
    );
    // Hosts: one for members, one for strangers.
    const hostDeps = { key, log, clock };
    const host = await createHost(
      { ...hostDeps, gate: memberGate({ members, clock }) },
      {
        listen: options['network.listen'],
        announce: options['network.announce'],
        gossip: true,
        dht: true,
        peersMax: options.peersMax,
      },
    );
    const lobby = await createHost(
      { ...hostDeps, gate: openGate },
      { listen: options['lobby.listen'], announce: options['lobby.announce'], gossip: false, dht: false },
    );

    const forwarding: Forwarding = new Forwarding({
      store,
      accounts: () => repository.accounts.accounts(),
      homeOf: async (account) => (await directory.byId(account))?.home,
      isReachable: (peer) => registry.get(peer)?.presence === 'alive',
      onPeerChange: (listener) => registry.onChange(({ record }) => listener(record.peerId)),
      offer: (...what) => sources.offer(...what),
      clock,
      log,
    });
    const repository = lifecycle.add(
      'repository',
      new Repository(
        {
          store,
          clock,
          random,
          log,
          signer: key,
          host,
          members,
          directory,
          registry,
          forwarding,
          heads,
          openBlobs,
          bucket,
        },
        {
          folder: folder.file('blobs'),
          cacheBytes: options['repository.s3.cacheBytes'],
          storeFolder,
          storeId: () => terms.storeId,
          capacityBytes: options['repository.capacityBytes'],
          minFreeBytes: options['repository.minFreeBytes'],
        },
      ),
    );

    const reminders = new Reminders({ directory, terms, members, registry, repository, coordinator: key.peerId });
    const sources = lifecycle.add('sources', new MemberSources({ host, repository, clock, log }));
    lifecycle.add('forwarding', forwarding);
    const rebuild = lifecycle.add(
      'rebuild',
      new Rebuild(
        {
          store: {
            get: (...key) => store.get(...key),
            iterate: (...range) => store.iterate(...range),
            commit: (ops) => lineage.uncounted.commit(ops),
          },
          repository,
          terms,
          directory,
          registry,
          reminders,
          sources,
          onRenewed: (): void => registrations.welcomeAgain(),
          clock,
          log,
        },
        {
          startGraceMs: options['liveness.startGraceMs'],
          bytesPerSecond: options['repository.rebuildBytesPerSecond'],
        },
      ),
    );

    const reports = new Reports({
      registry,
      storeId: () => terms.storeId,
      doubts: {
        isUnheard: () => counters.isUnheard,
        isFromBefore: (peer) => terms.isBeforeRestore(members.get(peer)?.credential.issuedAt ?? 0),
        awaitsLogsOf: (peer) => rebuild.awaitsLogsOf(peer),
      },
    });
    const graceMs = options['repository.graceDays'] * DAY_MS;
    const judges = new DeletionJudges({ accounts: () => repository.accounts, reports, clock }, { graceMs });
    const deletion = lifecycle.add(
      'deletion',
      new Deletion(
        {
          blobs: { list: () => repository.blobs.list(), remove: (...which) => repository.blobs.remove(...which) },
          judges,
          clock,
          log,
        },
        { graceMs },
      ),
    );

    const scrub = lifecycle.add(
      'scrub',
      new Scrub(
        {
          get blobs() {
            return repository.blobs;
          },
          store: lineage.uncounted,
          clock,
          log,
          heal: (blob, signal) => rebuild.bring(blob, signal),
          isElsewhere: (blob, signal) => rebuild.isElsewhere(blob, signal),
          isBusy: () => rebuild.isBusy,
        },
        { withinMs: options['repository.scrubDays'] * DAY_MS },
      ),
    );

    lifecycle.add(
      'lost homes',
      new LostHomes(
        { directory, registry, homes, witnesses, clock, log },
        { graceMs: options['liveness.graceMinutes'] * 60_000 },
      ),
    );

    // Doors.
    const reachability = new ReachabilityCheck(
      { clock, random, fetch: fetcher },
      { allowPlainHttp: options.allowPlainHttp },
    );
    const drains = lifecycle.add(
      'drains',
      new Drains(
        {
          registry,
          directory,
          counters,
          store,
          queries: new NetworkHolders({ host, repository, clock }),
          signer: key,
          clock,
          random,
          log,
        },
        { network, copies: options.copies, startGraceMs: options['liveness.startGraceMs'] },
      ),
    );
    const agent = new TunnelAgent({ host, clock }, { streamsPerPeerMax: options['gateway.streamsPerNodeMax'] });
    const places = new Places({ placesMax: options['gateway.streamsPerNodeMax'], waitingMax: WAITING_PER_NODE_MAX });
    const networkUrl = (): string =>
      options.publicUrl?.replace(/\/$/, '') ?? door.address ?? `http://${options.listen}`;
    const notice = (): string | null => {
      const restored = terms.notice();
      return restored && restoredText(restored);
    };
    const listing = (audience: Audience, all = false): PeerListing => ({
      network,
      now: clock.now(),
      repository: repository.usage(),
      rebuild: rebuild.status(),
      deletion: deletion.status(),
      copies: options.copies,
      notice: notice(),
      ...rowsOf(audience, all),
    });
    const rowsOf = (audience: Audience, all: boolean): Pick<PeerListing, 'peers' | 'leftBefore'> => {
      const rows = registry.rows();
      const shown = all ? rows : rows.filter((row) => !hasLeftLongAgo(row, clock.now()));
      return {
        peers: shown.map((row) => ({
          ...row,
          accounts: directory.homes(row.peerId),
          problem: registrations.problemOf(row.peerId, audience),
        })),
        leftBefore: rows.length - shown.length,
      };
    };
    const status = (audience: Audience): CoordinatorStatus => {
      const rows = registry.rows();
      return {
        network,
        version: packageVersion(),
        coordinator: key.peerId,
        networkUrl: networkUrl(),
        now: clock.now(),
        nodes: rows.filter((row) => row.state !== 'revoked' && row.presence !== 'left').length,
        serving: rows.filter((row) => row.state === 'serving' && row.presence === 'alive').length,
        repository: repository.usage(),
        rebuild: rebuild.status(),
        scrub: scrub.status(),
        deletion: deletion.status(),
        notice: notice(),
        problems: rows
          .map(({ peerId, name }) => ({ name, problem: registrations.problemOf(peerId, audience) }))
          .filter(({ problem }) => problem !== null)
          .slice(0, PROBLEMS_MAX),
      };
    };
    const gateway = new Gateway(
      {
        agent,
        places,
        clock,
        log,
        sessions,
        directory,
        homes,
        registry,
        locate: (address) => locate(address, rules, geo).location,
      },
      { networkUrl, trustedProxies, streamsPerClientMax: options['gateway.streamsPerClientMax'] },
    );
    const door = createDoor(
      {
        gateway,
        sessions,
        registry,
        random,
        clock,
        status: () => status('public'),
        pages: dashboardPages({ listing: () => listing('public') }),
      },
      { listen: options.listen, trustedProxies },
    );
    const registrations = new Registrations(
      { host, terms, registry, members, directory, reachability, heads, reports, signer: key, clock, log },
      {
        network,
        versionMin: NODE_VERSION_MIN,
        requireReachableUrl: options.requireReachableUrl,
        redialMs: options['liveness.redialMs'],
        networkUrl,
      },
    );

    /** Nothing was heard of a home that has not registered since this process started. */
    const missingOf = async ({ account, home }: Account): Promise<number | undefined> => {
      if ((registry.get(home)?.presence ?? 'away') === 'away') return undefined;
      const missing = heads.missing(account, await repository.accounts.vector(account));
      return [...missing].reduce((sum, [peer, { changes }]) => sum + (registry.get(peer)?.routable ? 0 : changes), 0);
    };
    const logEntries = async (account: string): Promise<number> =>
      Object.values(await repository.accounts.vector(account)).reduce((sum, { seq }) => sum + seq, 0);
    const waiting = async (account: string, except: string) => {
      const missing = heads.missing(account, await repository.accounts.vector(account));
      missing.delete(except);
      return [...missing]
        .map(([peer, lacks]) => ({ name: registry.get(peer)?.record.name ?? peer, ...lacks }))
        .slice(0, 64);
    };
    lifecycle.add('calls', {
      start: async () => {
        await serveMembers({ host, members, clock, log });
        const logs = () => repository.accounts;
        await serveDirectory({
          host,
          directory,
          registry,
          homes,
          sessions,
          signIn,
          reminders,
          waiting,
          logs,
          clock,
          log,
        });
        await serveDeletion({ host, judges, clock, log });
        await serveHandover({ host, drains, homes, directory, registry, clock, log });
        await serveLobby(
          { lobby, host, invitations, members, reachability, clock, log },
          { network, networkKey: () => networkKey.hex, networkUrl },
        );
      },
    });
    lifecycle.add('registrations', registrations);
    // The address of users first: what nodes are told in their welcome names its port.
    lifecycle.add('http', door);
    lifecycle.add('network', host);
    lifecycle.add('gossip', {
      start: async () => {
        relayHeartbeats({ host, members, clock }, { network });
        relayChanges({ host, members, clock }, { network });
      },
    });
    lifecycle.add('lobby', lobby);
    // Stopped before the hosts under them, so that nobody takes the end for a crash.
    lifecycle.add('doors', {
      stop: async () => {
        await door.stop?.();
        agent.destroy();
        await registrations.stop();
      },
    });

    return {
      start: () => lifecycle.start(),
      stop: () => lifecycle.stop(),
      addresses: () => ({
        http: door.address ?? '',
        networkUrl: networkUrl(),
        lobby: lobby.addresses(),
        network: host.addresses(),
      }),
      invite: ({ name, at, days }) =>
        invitations.create({
          name,
          location: at === undefined ? null : parseLocation(at),
          lifeMs: (days ?? options.invitationDays) * DAY_MS,
          lobby: lobby.addresses(),
        }),
      invitations: () => invitations.list(),
      withdraw: (id) => invitations.withdraw(id),
      peers: (all) => listing('operator', all),
      async revoke(who, reason) {
        const { peerId, name } = registry.find(who).record;
        if (members.revocationOf(peerId) === undefined) {
          const { number, op } = counters.nextRevocation();
          await store.commit([op]);
          await members.merge([issueRevocation(key, { network, number, peerId, name, reason }, clock.now())]);
        }
        return { peerId, name };
      },
      async rehome(who, to) {
        const target = registry.find(to);
        const { peerId, name, state } = target.record;
        if (!target.routable || state !== 'serving') {
          const reason = target.routable ? `it is ${state}` : target.presenceReason;
          throw coordinatorErrors('takes-nobody', { name, reason });
        }
        if (target.awayUntil !== undefined)
          throw coordinatorErrors('takes-nobody', { name, reason: 'it goes away for a while' });
        const accounts = 'from' in who ? directory.homedAt(registry.find(who.from).record.peerId) : [who.login];
        let moved = 0;
        for await (const login of accounts) {
          const account = 'from' in who ? await directory.byId(login) : await directory.find(login);
          if (account === undefined) throw coordinatorErrors('no-such-user', { login });
          const preferring = await directory.prefer(account.account, peerId);
          if (preferring.home === peerId) continue;
          await homes.move(preferring, peerId, 'an operator said so');
          moved += 1;
        }
        return { moved, to: name };
      },
      status: () => status('operator'),
      parts: { directory, homes, registry, repository },
    };
  }
}

/**
 * What this folder is the coordinator of, written at its first start and checked at every other. Gives the network key; undefined when
 * the network has one that is to be heard of first.
 */
async function settleIdentity(
  store: Store,
  random: Random,
  mine: { network: string; peerId: string },
  isFromKey: boolean,
): Promise<string | undefined> {
  const read = async (name: string) => {
    const bytes = await store.get(NAMESPACES.meta, name);
    return bytes === undefined ? undefined : Buffer.from(bytes).toString('utf8');
  };
  const stored = { network: await read('network'), peerId: await read('peerId'), networkKey: await read('networkKey') };
  if (stored.network !== undefined && stored.network !== mine.network) {
    throw coordinatorErrors('other-network', { stored: stored.network, configured: mine.network });
  }
  if (stored.peerId !== undefined && stored.peerId !== mine.peerId) {
    throw coordinatorErrors('other-key', { stored: stored.peerId, actual: mine.peerId });
  }
  const networkKey = stored.networkKey ?? (isFromKey ? undefined : randomHex(random, 32));
  await store.commit(
    Object.entries({ ...mine, ...(networkKey && { networkKey }) }).map(([key, value]) => ({
      ns: NAMESPACES.meta,
      key,
      value,
    })),
  );
  return networkKey;
}
