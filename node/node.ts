/**
 * The node: builds each part once, starts them in order, stops them in reverse. READ THIS FIRST.
 *
 *   core (folder, store, account log, blobs, accounts: core.ts) → replication → domain (tools, jobs, what users have: domain.ts)
 *   → web and API (doors.ts) → network (joined.ts, peers/) → control socket (control.ts)
 *
 * Core never imports a door; where it needs one, it owns a small interface and this file hands the door in.
 */

import type { BlobStore } from '../protocol/blobs/blob.js';
import type { AccountLog } from '../protocol/log/account-log.js';
import { Monitor } from '../protocol/ops/monitor/monitor.js';
import { type Clock, nextTurn } from '../protocol/runtime/clock.js';
import type { Reloaded } from '../protocol/runtime/config/live-options.js';
import { type ControlHandler, ControlServer } from '../protocol/runtime/control.js';
import type { DataFolder } from '../protocol/runtime/data-folder.js';
import type { Part } from '../protocol/runtime/lifecycle.js';
import { packageVersion } from '../protocol/runtime/package.js';
import { waitAtMost } from '../protocol/runtime/waiting/deadline.js';
import { acceptTunnel } from '../protocol/wire/http-tunnel.js';
import type { Accounts } from './accounts/accounts.js';
import { PasswordLinks } from './accounts/auth/password-links.js';
import { Mail } from './accounts/mail/mail.js';
import type { ApiServer } from './api/server.js';
import { controlCommands } from './app/control.js';
import { type NodeCore, type NodeRuntime, openNodeCore, systemRuntime } from './app/core.js';
import { createDoors, type DoorsDeps } from './app/http.js';
import { join } from './app/join-command.js';
import { watchNode } from './app/metrics.js';
import { createDomain } from './app/services.js';
import { type UserAdminCommands, userAdminCommands } from './commands/user-admin.js';
import { type LinkCommands, linkCommands, type UserCommands, userCommands } from './commands/users.js';
import type { Collections } from './data/collections/collections.js';
import type { Datasets } from './data/datasets/datasets.js';
import { refuseOwnData } from './data/file-sources/source-folder.js';
import type { Histories } from './data/histories/histories.js';
import type { Uploads } from './data/uploads/uploads.js';
import type { JobManager } from './jobs/manager.js';
import { leftHere } from './network/away/absence.js';
import { canStopCommand, leftText } from './network/away/command.js';
import { Drain } from './network/drain/drain.js';
import { drainErrors } from './network/drain/errors.js';
import { DrainGate } from './network/drain/gate.js';
import { untilQuiet } from './network/drain/quiet.js';
import { ReceiptFile } from './network/drain/receipt-file.js';
import type { HomeGate } from './network/homes/home-gate.js';
import type { NetworkRecord } from './network/network-record.js';
import { Ledger } from './network/replication/ledger.js';
import { Replication } from './network/replication/replication.js';
import type { NodeOptions } from './options.js';
import type { JoinResult } from './peers/join.js';
import { NodeStatus } from './status/node-status.js';
import { Overview } from './status/overview.js';
import type { DataTables } from './toolbox/data-tables/data-tables.js';
import type { Toolbox } from './toolbox/tool.js';

export { systemRuntime };

/** How long the first try to register may keep users waiting. */
const FIRST_TRY_MS = 8000;

export interface NodeDescription {
  url: string;
  name: string;
  peerId: string;
  addresses: string[];
  network: string | undefined;
  toolProblems: number;
  /** With `metrics.listen`. */
  metricsUrl?: string | undefined;
}

export interface GalaxyNode extends Part {
  start(): Promise<void>;
  stop(): Promise<void>;
  /** SIGTERM: in a network it goes away for a while, or drains first (`network.onTerminate`). */
  terminate(): Promise<void>;
  /** SIGHUP: reads the configuration again, with the tools and the other files that it names. */
  reload(): Promise<Reloaded>;
  describe(): NodeDescription;
  /** Resolves when the process should end by itself: a `stop` command, a finished drain. */
  readonly done: Promise<void>;
  /** For whoever embeds a node in a program of its own: `tool test`. */
  readonly parts: NodeParts;
}

/** How the world comes in, beside the network. Whoever runs many nodes in one process hands in ways of its own. */
export interface Entries {
  createDoors(deps: DoorsDeps): Promise<Pick<ApiServer, 'start' | 'stop' | 'httpServer'>>;
  createControl(core: NodeCore, commands: Record<string, ControlHandler>): Part;
}

const ENTRIES: Entries = {
  createDoors,
  createControl: ({ folder, runtime }, commands) =>
    new ControlServer({ folder, log: runtime.logger, clock: runtime.clock }, commands),
};

export interface NodeParts {
  accounts: Accounts;
  histories: Histories;
  datasets: Datasets;
  collections: Collections;
  jobs: JobManager;
  uploads: Uploads;
  toolbox: Toolbox;
  tables: DataTables;
  blobs: BlobStore;
  log: AccountLog;
  clock: Clock;
  homes: HomeGate;
  ledger: Ledger;
  replication: Replication;
  neighbours: NodeCore['neighbours'];
  monitor: Monitor;
}

/** The part of a node that commands beside a stopped one need. */
export interface OpenCore {
  commands: UserCommands & LinkCommands & UserAdminCommands;
  join(line: string, onProgress: (progress: Record<string, unknown>) => void): Promise<JoinResult>;
  close(): Promise<void>;
}

export async function openCore(
  options: NodeOptions,
  folder: DataFolder,
  runtime: NodeRuntime = systemRuntime(options),
): Promise<OpenCore> {
  const core = await openNodeCore(options, folder, runtime);
  const { accounts, leases, key, membership } = core;
  const { clock, logger } = runtime;
  const own =
    options.publicUrl === null || options.publicUrl === 'listen' ? `http://${options.listen}` : options.publicUrl;
  const passwords = new PasswordLinks({
    ...{ accounts, leases, signer: key, trust: core.sessionTrust, clock, log: logger },
    mail: new Mail({ store: core.store, clock, log: logger, carrier: undefined }),
    elsewhere: () => core.neighbours.now.accountCalls,
    url: () => membership.record?.networkUrl ?? own,
  });
  return {
    commands: {
      ...userCommands(accounts),
      ...linkCommands(accounts, passwords),
      ...userAdminCommands({ accounts, mayHaveMoved: membership.record !== undefined }),
    },
    join: (line, onProgress) => join(core, line, onProgress),
    close: () => core.lifecycle.stop(),
  };
}

export async function createNode(
  options: NodeOptions,
  folder: DataFolder,
  runtime: NodeRuntime = systemRuntime(options),
  entries: Entries = ENTRIES,
): Promise<GalaxyNode> {
  const { clock, logger: log, eventLoop } = runtime;
  const monitor = await Monitor.create({ program: 'node', clock, log, eventLoop }, options);
  const core = await openNodeCore(options, folder, runtime, monitor);
  try {
    return await assemble(core, entries, monitor);
  } catch (error) {
    await core.lifecycle.stop();
    throw error;
  }
}

async function assemble(core: NodeCore, entries: Entries, monitor: Monitor): Promise<GalaxyNode> {
  const { options, folder, key, store, ids, log, blobs, accounts, lifecycle, membership, neighbours } = core;
  const { clock, random, logger } = core.runtime;
  const { live } = core;
  await refuseOwnData(options['uploads.fileSources'], folder.path);
  const sharedFolder = options['storage.sharedFolder'];
  if (sharedFolder !== null) await refuseOwnData(options['uploads.fileSources'], sharedFolder);
  let finish: () => void = () => {};
  let fail: (error: Error) => void = () => {};
  const done = new Promise<void>((resolve, reject) => {
    finish = resolve;
    fail = reject;
  });
  // Whoever runs the node listens; a test that does not must not be ended by it.
  done.catch(() => {});
  let open: () => void = () => {};
  const opening = new Promise<void>((resolve) => {
    open = resolve;
  });

  const ledger = lifecycle.add('ledger', new Ledger({ store, clock }, { storeId: core.info.storeId }));
  const replication = lifecycle.add(
    'replication',
    new Replication(
      {
        log,
        ledger,
        holders: neighbours.holders,
        blobs,
        clock,
        logger,
        paused: () => neighbours.now.isPaused(),
        foreignAtRisk: (...asked) => neighbours.now.logReplicator.foreignAtRisk(...asked),
        isForeignSafe: (...asked) => neighbours.now.logReplicator.isForeignSafe(...asked),
        uploadsLeft: () => jobs.uploadsLeft,
      },
      live.follow(() => ({ copies: options['replication.copies'] })),
    ),
  );
  // Everything that writes is registered below and stops before it: then the last changes go to others.
  lifecycle.add('network', {
    stop: async () => {
      if (drain.state !== 'drained') await neighbours.now.bringAway('last changes');
      await neighbours.now.stop();
    },
  });

  const siteUrl = () => neighbours.now.networkUrl ?? options.publicUrl ?? (url || `http://${options.listen}`);
  const domain = await createDomain({
    core,
    ledger,
    siteUrl,
    // A member never judges as if it stood alone.
    isDeletionPaused: () => drain.state !== 'serving' || (membership.record !== undefined && neighbours.isAlone),
  });
  const { toolbox, jobs, scheduler } = domain;

  const gate = new DrainGate();
  let lastPolledAt: number | undefined;
  const drain = await Drain.open(
    {
      store,
      leaving: () => neighbours.now.leaving,
      receipts: new ReceiptFile(folder),
      onReturn: () => ledger.forgetCopies(),
      quiet: (signal) => untilQuiet({ clock, lastPolledAt: () => lastPolledAt }, signal),
      clock,
      random,
      logger,
    },
    live.follow(() => ({ deadlineMs: options['drain.deadlineMinutes'] * 60_000 })),
  );

  watchNode(monitor, { core, domain, replication, drain });

  const identity = { name: membership.record?.name ?? options.name, peerId: key.peerId };
  const status = new NodeStatus({
    clock,
    identity,
    version: packageVersion(),
    url: () => options.publicUrl ?? url,
    jobs,
    blobs,
    activity: domain.activity,
    deletion: domain.deletion,
    scrub: domain.scrub,
    replication,
    network: () => neighbours.now.facts(),
    isGoingAway: () => neighbours.now.absence?.isGoing ?? false,
    drain: () => drain.status(),
  });
  const here = { onlyHere: () => replication.onlyHere(), jobs, uploads: domain.uploads };
  const canStop = canStopCommand({
    ...here,
    absence: () => neighbours.now.absence,
    leaving: () => neighbours.now.leaving,
    drainState: () => drain.state,
  });
  const overview = new Overview({
    report: () => status.report({ admin: true }),
    jobs: jobs.watched.keeper,
    onlyHere: () => leftText(leftHere(here)),
    facts: () => ({
      unready: monitor.readiness().reasons.map(({ code }) => code),
      roomBytes: blobs.room(),
      unloadedTools: toolbox.problems().length,
      areJobsLocked: jobs.isLocked,
      lagMs: replication.lagMs(),
    }),
    options,
  });
  const api = await entries.createDoors({
    ...{ core, domain, identity, status, overview, canStop, siteUrl, opening },
    setOption: (...change) => live.set(...change),
    onRequest: ({ account, isPage, isWork }) => {
      const end = account === undefined ? undefined : neighbours.now.asks(account, isWork);
      return () => {
        if (isPage) lastPolledAt = clock.monotonic();
        end?.();
      };
    },
  });
  let url = '';

  const takePart = async (record: NetworkRecord) => {
    membership.join(record);
    core.keyRing.use(record.networkKey);
    ids.setNodeNumber(record.nodeNumber);
    identity.name = record.name;
    // Loaded by members only: a node that stands alone starts sooner and smaller without libp2p.
    const { Joined } = await import('./app/member.js');
    const joined = await Joined.create({
      ...{ core, domain, record, ledger, replication, gate },
      digest: () => {
        const { queued, running, slots } = jobs.counts();
        const { atRisk } = replication.status();
        return {
          state: drain.state,
          slots,
          queued,
          running,
          freeBytes: blobs.usage().freeBytes,
          roomBytes: blobs.room(),
          atRiskBytes: atRisk.bytes,
          atRiskAgeMs: atRisk.oldestAgeMs,
          publicUrl: options.publicUrl,
        };
      },
      onClone: fail,
      acceptTunnel: async (stream) => {
        // Stopping: who knocks now goes to another node at once.
        if (!api.httpServer.listening) stream.abort(new Error('this node is stopping'));
        else await acceptTunnel(api.httpServer, stream, { clock });
      },
    });
    neighbours.use(joined);
    joined.network.registration.onChange(() => drain.wake());
    // A drain that was under way shuts its doors before anybody can come in.
    await drain.start();
    await joined.start();
  };
  void drain.done.then(({ safe, unsafe }) => {
    const amount = { objects: unsafe?.objects ?? 0, bytes: unsafe?.bytes ?? 0 };
    clock.after(50, () => (safe ? finish() : fail(drainErrors('abandoned', amount))));
  });
  // Listening comes first, because its port may be part of what the network is told; answering comes last.
  lifecycle.add('api', {
    start: async () => {
      url = (await api.start()).url;
      if (options.publicUrl === 'listen') options.publicUrl = url;
    },
    stop: () => api.stop(),
  });
  lifecycle.add('taking part', {
    start: async () => {
      if (membership.record) await takePart(membership.record);
      // Accounts may have moved while this node was off: nobody is served an old view of one, and none of its jobs starts,
      // before the coordinator was asked, or found to be away. Where there are so many that asking takes longer than
      // this, those that are not confirmed yet wait (homes.ts), and so do all jobs.
      await waitAtMost(clock, FIRST_TRY_MS, neighbours.now.tried);
      void neighbours.now.whenChecked().then(() => {
        jobs.open();
        scheduler.open();
        domain.changes.open();
      });
      open();
    },
    stop: async () => {
      await drain.stop();
      if (drain.state !== 'drained') await neighbours.now.bringAway('all');
    },
  });

  lifecycle.add('readiness', monitor.running);

  const describe = (): NodeDescription => ({
    url: options.publicUrl ?? url,
    name: identity.name,
    peerId: key.peerId,
    addresses: neighbours.now.addresses(),
    network: membership.record?.network,
    toolProblems: toolbox.problems().length,
    metricsUrl: monitor.metricsUrl,
  });

  /** Stopped in a drain: an orderly end, but a failure, or whoever waits for it would take the folder for safe. */
  const interrupt = async () => {
    // Before the control socket closes: whoever waits for the drain is told.
    await drain.stop();
    await nextTurn();
    await lifecycle.stop();
    const error = drainErrors('interrupted');
    fail(error);
    throw error;
  };

  const awayMs = () => options['network.awayMinutes'] * 60_000;
  const onTerminate = () => options['network.onTerminate'] ?? core.info.onTerminate ?? 'drain';

  live.onChange(['replication.paused'], () => neighbours.now.setPaused(options['replication.paused']));
  lifecycle.add('options', live);

  const commands = controlCommands({
    ...{ core, domain, drain, status, overview, canStop, takePart, awayMs },
    url: () => url,
    // After the answer has left: the socket is closed by the stop itself.
    end: () => clock.after(50, finish),
    stop: () => clock.after(50, () => (drain.state === 'draining' ? void interrupt().catch(() => {}) : finish())),
  });
  lifecycle.add('control', entries.createControl(core, commands));

  return {
    start: () => lifecycle.start(),
    // SIGINT in a drain, whoever began it, must not end it as if it were done.
    stop: () => (drain.state === 'draining' ? interrupt() : lifecycle.stop()),
    terminate: async () => {
      const { absence } = neighbours.now;
      if (absence === undefined) return lifecycle.stop();
      if (absence.isGoing || (onTerminate() === 'away' && drain.state !== 'drained')) {
        // Somebody who goes for good comes back to that: there is no time to end it.
        if (drain.state === 'draining') return interrupt();
        await absence.go(awayMs(), () => {}).catch(() => {});
        return lifecycle.stop();
      }
      const ended = drain.outcome(new AbortController().signal);
      ended.catch(() => {});
      try {
        await drain.ensure();
        // Refused (too few institutions left): the data stays in its folder, and whoever stopped us is told why.
        const refused = ended.then((end) => (end.is === 'refused' ? Promise.reject(end.error) : done));
        await Promise.race([done, refused]);
      } finally {
        await lifecycle.stop();
      }
    },
    reload: () => live.reload(),
    describe,
    done,
    parts: { ...domain, accounts, blobs, log, clock, ledger, replication, neighbours, monitor },
  };
}
