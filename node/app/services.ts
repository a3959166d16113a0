/**
 * What a running node works with, between its core and its doors: tools, jobs, workflows under way, and everything that
 * users have. Part of the composition root (node.ts).
 */

import type { OnComing } from '../../protocol/blobs/blob.js';
import { Scrub } from '../../protocol/blobs/scrub.js';
import { Deletion } from '../../protocol/deletion/deletion.js';
import { DAY_MS } from '../../protocol/deletion/verdict.js';
import { derivedId } from '../../protocol/wire/ids.js';
import { Impersonations } from '../accounts/auth/impersonations.js';
import { PasswordLinks } from '../accounts/auth/password-links.js';
import { Tickets } from '../accounts/auth/tickets.js';
import { carrierOf } from '../accounts/mail/from-options.js';
import { Mail } from '../accounts/mail/mail.js';
import { Broadcasts } from '../accounts/notifications/broadcasts.js';
import { Notifications } from '../accounts/notifications/notifications.js';
import { Entrance } from '../accounts/openid/entrance.js';
import { OpenId } from '../accounts/openid/openid.js';
import { Changes } from '../data/bulk/changes.js';
import { Collections } from '../data/collections/collections.js';
import { LocalJobActivity } from '../data/datasets/activity.js';
import { Checksums } from '../data/datasets/checksums.js';
import { Datasets } from '../data/datasets/datasets.js';
import { GenomeBuilds } from '../data/datasets/genome-builds.js';
import { LinkedFiles } from '../data/file-sources/linked-files.js';
import { Histories } from '../data/histories/histories.js';
import { Landings } from '../data/landings/landings.js';
import { Libraries } from '../data/libraries/libraries.js';
import { Pages } from '../data/pages/pages.js';
import { Tours } from '../data/tours/tours.js';
import { Uploads } from '../data/uploads/uploads.js';
import { SavedVisualizations } from '../data/visualizations/saved.js';
import { ownVisualizationFolders, Visualizations } from '../data/visualizations/visualizations.js';
import { createDatatypes } from '../formats/datatypes/datatype-registry.js';
import { lookInThread } from '../formats/datatypes/look-thread.js';
import { DataManagers } from '../jobs/data-managers/data-managers.js';
import { UnwantedJobs } from '../jobs/dispatch/unwanted.js';
import { HANDLER_DEFAULTS } from '../jobs/handler/handler-pool.js';
import { ContainerConnector } from '../jobs/interactive/connector.js';
import { InteractiveTools } from '../jobs/interactive/interactive-tools.js';
import { JOB_DEFAULTS, JobManager } from '../jobs/manager.js';
import { JobNotices } from '../jobs/notices.js';
import { ToolRequests } from '../jobs/submit/tool-requests.js';
import { NodeJudges } from '../network/deletion/node-judges.js';
import type { Ledger } from '../network/replication/ledger.js';
import { createDataTables } from '../toolbox/data-tables/data-tables.js';
import { jobPath } from '../toolbox/requirements/job-path.js';
import { createPrograms } from '../toolbox/requirements/programs.js';
import { ShedService } from '../toolbox/shed/shed-service.js';
import { TOOL_FOLDERS } from '../toolbox/tool-folders.js';
import { createToolbox } from '../toolbox/toolbox.js';
import { DynamicTools } from '../toolbox/user-tool/dynamic-tools.js';
import { ThreadIsolate } from '../toolbox/user-tool/isolate.js';
import { UserTools } from '../toolbox/user-tool/user-tools.js';
import { Invocations } from '../workflows/invocations/invocations.js';
import { Scheduler } from '../workflows/invocations/scheduler.js';
import { StepRun } from '../workflows/invocations/step-run.js';
import { definitionOf } from '../workflows/versions.js';
import { Workflows } from '../workflows/workflows.js';
import type { NodeCore } from './core.js';
import { jobLimitsOf, jobRulesOf, logProblems } from './job-options.js';
import { keepDomainLive } from './live-options.js';
import { usageOf } from './usage.js';

export interface DomainDeps {
  core: NodeCore;
  ledger: Ledger;
  /** Where browsers reach this Galaxy. */
  siteUrl: () => string;
  /** No bytes are deleted meanwhile. */
  isDeletionPaused: () => boolean;
}

export type Domain = Awaited<ReturnType<typeof createDomain>>;

/** Everything that runs is added to the core's lifecycle, in the order in which it starts. */
export async function createDomain({ core, ledger, siteUrl, isDeletionPaused }: DomainDeps) {
  const { options, folder, key, store, ids, log, blobs, accounts, lifecycle, membership, neighbours } = core;
  const { live } = core;
  // Users work under a guest lease as under any other.
  const leases = core.guests;
  const { clock, random, logger } = core.runtime;
  // It stops after the jobs, so that it reads their last entries.
  const usage = lifecycle.add('usage tables', usageOf(core));
  const datatypes = createDatatypes();
  const machine = { path: jobPath(), environment: process.env };
  const { programs, stock } = createPrograms({ clock, log: logger }, options, machine);
  lifecycle.add('images and environments', stock);
  const toolbox = await createToolbox(
    { datatypes, log: logger, programs },
    live.follow(() => ({
      folders: [...options['tools.folders']],
      bundled: core.runtime.bundledTools,
      installed: folder.file(TOOL_FOLDERS.installed),
      cache: folder.file(TOOL_FOLDERS.cache),
      userTools: options['tools.userTools'] !== 'nobody',
    })),
  );
  const userTools = new UserTools(
    { log, ids, clock, toolbox },
    live.follow(() => ({ who: options['tools.userTools'] })),
  );
  const dynamicTools = lifecycle.add('added tools', new DynamicTools({ store, ids, clock, toolbox }));
  const tablesPlace = live.follow(() => ({
    folder: folder.file(TOOL_FOLDERS.tables),
    adopted: options['tools.dataTables'],
  }));
  const tables = createDataTables(tablesPlace);
  const sheds = lifecycle.add(
    'tool sheds',
    new ShedService(
      { clock, path: machine.path, datatypes, toolbox, log: logger },
      live.follow(() => ({
        tools: folder.file(TOOL_FOLDERS.installed),
        tables: tablesPlace,
        sheds: options['tools.sheds'],
      })),
    ),
  );
  const dataManagers = new DataManagers(
    { tables, isAdmin: (account) => accounts.isAdmin(account), log: logger },
    {
      ...{ peerId: key.peerId, dataFolder: folder.path, toolData: tablesPlace.folder },
      folder: options['tools.dataManagerFolder'] ?? folder.file(TOOL_FOLDERS.managed),
    },
  );
  const pool = lifecycle.add(
    'job handlers',
    core.runtime.createExecutor(
      { clock, log: logger },
      live.follow(() => ({
        ...HANDLER_DEFAULTS,
        handlers: options['jobs.handlers'],
        slots: options['jobs.slots'],
        bounds: options['jobs.bounds'],
        logLevel: options.logLevel,
      })),
    ),
  );
  const bringBlob = (_account: string, blob: string, signal: AbortSignal, onComing?: OnComing) =>
    neighbours.now.bringBlob(blob, signal, onComing);
  const rules = await jobRulesOf(options);
  logProblems(logger, rules);
  const jobs = lifecycle.add(
    'jobs',
    new JobManager(
      {
        log,
        store,
        leases,
        blobs,
        toolbox,
        tables,
        programs,
        dataManagers,
        executor: pool,
        ...rules,
        belongsTo: (account) => accounts.roles.namesOf(account),
        nodeName: () => membership.record?.name ?? options.name,
        home: {
          deliver: (...word) => neighbours.now.jobCalls.deliver(...word),
          gaveUp: (...word) => neighbours.now.jobCalls.gaveUp(...word),
        },
        requireRoom: (account) => accounts.usage.requireRoom(account),
        bringBlob: (_account, blob, signal, from) => neighbours.now.bringBlob(blob, signal, undefined, from),
        clock,
        logger,
        ids,
        derivedId,
      },
      live.follow(() => ({
        ...JOB_DEFAULTS,
        dataFolder: folder.path,
        peerId: key.peerId,
        ...jobLimitsOf(options),
        startsClosed: true,
      })),
    ),
  );
  const interactive = options['interactive.enabled']
    ? lifecycle.add(
        'interactive tools',
        new InteractiveTools({
          jobs,
          toolbox,
          clock,
          connector: (run) => new ContainerConnector({ ...run, path: machine.path }),
        }),
      )
    : undefined;
  const steps = new StepRun({
    ...{ log, jobs, toolbox, blobs, bringBlob, tables, clock },
    notices: { drafts: (account, ids) => notices.drafts(account, ids) },
    isolate: new ThreadIsolate({ clock }),
  });
  const scheduler = lifecycle.add(
    'workflows under way',
    new Scheduler({ log, leases, jobs, steps, definition: definitionOf, clock, logger }),
  );
  accounts.visitors.onMoved((account) => jobs.takeUp(account));
  const unwanted = lifecycle.add('unwanted jobs', new UnwantedJobs({ log, leases, jobs, logger }));
  // A poll compares these times with those of the log, which may lead the clock.
  const activity = new LocalJobActivity({ jobs, clock: { now: () => log.times.next() } }, key.peerId);
  const mail = lifecycle.add('e-mail', new Mail({ store, clock, log: logger, carrier: await carrierOf(options) }));
  const notices = lifecycle.add(
    'notices of jobs',
    new JobNotices({ log, leases, store, ids, mail, url: siteUrl, clock, logger }),
  );
  const passwords = new PasswordLinks({
    ...{ accounts, mail, leases, signer: key, trust: core.sessionTrust },
    ...{ elsewhere: () => neighbours.now.accountCalls, url: siteUrl, clock, log: logger },
  });
  const notifications = new Notifications({ accounts, accountLog: log, mail, url: siteUrl, ids, clock });
  const broadcasts = lifecycle.add('broadcasts', new Broadcasts({ store, ids, clock }));
  const landings = lifecycle.add(
    'landing requests',
    new Landings({ store, log, ids, random, clock, elsewhere: () => neighbours.now.accountCalls }),
  );
  const { identities } = accounts;
  const openId = new OpenId({ clock }, options['openid.providers']);
  const entrance = new Entrance({
    ...{ identities, accounts, sealer: core.keyRing, clock, random, log: logger },
    openId,
    elsewhere: () => neighbours.now.accountCalls,
  });
  const grace = live.follow(() => ({ graceMs: options['storage.graceDays'] * DAY_MS }));
  const judges = new NodeJudges(
    { log, leases, ledger, jobs, clock, others: (...asked) => neighbours.now.mayDelete(...asked) },
    grace,
  );
  const deletion = lifecycle.add(
    'deletion',
    new Deletion({ blobs, judges, clock, log: logger, isPaused: isDeletionPaused }, grace),
  );
  const scrub = lifecycle.add(
    'scrub',
    new Scrub(
      {
        ...{ blobs, store, clock, log: logger },
        heal: (blob, signal) => neighbours.now.bringBlob(blob, signal),
        isElsewhere: (blob, signal) => neighbours.now.isHeldElsewhere(blob, signal),
        isBusy: () => jobs.counts().running >= jobs.counts().slots,
      },
      live.follow(() => ({ withinMs: options['storage.scrubDays'] * DAY_MS })),
    ),
  );
  log.needs.onNeeded((named) => blobs.refer(named));
  const community = live.follow(() => ({
    rolesOf: (account: string) => accounts.roles.of(account),
    admitsVisitors: options['sharing.visitors'],
  }));
  const shown = {
    log,
    ids,
    clock,
    community,
    named: (username: string) => accounts.named(username),
    otherHomes: () => neighbours.now.otherHomes,
  };
  const whenHere = (account: string) => neighbours.homes.whenHere(account);
  const changes = lifecycle.add('large changes', new Changes({ log, store, leases, whenHere, ids, clock, logger }));
  const histories = new Histories({ ...shown, activity, changes });
  const datasets = new Datasets({
    log,
    changes,
    ids,
    clock,
    activity,
    unwanted,
    blobs,
    links: new LinkedFiles(live.follow(() => ({ node: key.peerId, sources: options['uploads.fileSources'] }))),
    datatypes: lookInThread({ datatypes, clock }),
    bringBlob,
  });
  const collections = new Collections({ log, changes, ids, clock, activity, unwanted });
  const checksums = lifecycle.add('checksums', new Checksums({ log, datasets, clock, logger }));
  const uploads = lifecycle.add(
    'uploads',
    new Uploads(
      {
        clock,
        random,
        log: logger,
        carrying: {
          log,
          blobs,
          bringBlob,
          whenHere,
        },
      },
      live.follow(() => ({
        folder: folder.file('uploads'),
        sizeMaxBytes: options['uploads.sizeMaxBytes'],
        minFreeBytes: options['storage.minFreeBytes'],
      })),
    ),
  );
  // An account that was handed over takes uploads again when it comes back.
  core.leases.onChange((account) => {
    if (core.leases.current(account) !== undefined) uploads.stay(account);
  });
  const tickets = lifecycle.add(
    'tickets',
    new Tickets({ store, clock, peerId: key.peerId, coordinator: () => membership.record?.coordinator }),
  );
  const visualizations = lifecycle.add(
    'visualisations',
    new Visualizations(
      { clock, log: logger },
      { folders: ownVisualizationFolders(options.dataFolder), ...(core.runtime.visualizations ? {} : { pins: [] }) },
    ),
  );
  const tours = new Tours(
    { log: logger },
    live.follow(() => ({ folder: options['tours.folder'] })),
  );
  await tours.load();
  keepDomainLive(core, { jobs, mail, openId, toolbox, tours });
  return {
    ...{ datatypes, toolbox, userTools, dynamicTools, tables, sheds, tours },
    ...{ jobs, interactive, scheduler, notices, toolRequests: new ToolRequests({ log, ids, clock }) },
    invocations: new Invocations({ log, ids, clock, definition: definitionOf }),
    ...{ mail, passwords, notifications, broadcasts, landings, identities, entrance, tickets, homes: neighbours.homes },
    impersonations: new Impersonations({ accounts, accountLog: log, notifications, ids, clock, log: logger }),
    ...{ deletion, scrub, releasedAt: () => judges.releasedAt },
    ...{ activity, changes, histories, datasets, checksums, collections, uploads, visualizations },
    genomeBuilds: new GenomeBuilds({ log, ids, clock, blobs, datasets }),
    usage,
    pages: new Pages(shown),
    workflows: new Workflows(shown),
    libraries: new Libraries(shown),
    savedVisualizations: new SavedVisualizations(shown),
  };
}
