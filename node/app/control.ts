/** Builds the handlers for the commands that a running node receives on its control socket. Called by node.ts. */

import { formatBackupStatus, readBackupStatus } from '../../protocol/ops/backup/record.js';
import { createBackupHandlers } from '../../protocol/ops/backup/service.js';
import { createConfigControlHandlers } from '../../protocol/runtime/config/live-options.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { createBundleControlCommands } from '../commands/bundles.js';
import { createCourseCommandHandlers } from '../commands/courses.js';
import { createJobAdminHandlers, type JobAdminDeps } from '../commands/job-admin.js';
import { createJobCliCommandHandlers } from '../commands/jobs.js';
import { findLostFiles } from '../commands/lost-files.js';
import { createPoolCommandHandlers } from '../commands/pool.js';
import { listJobEnvironments } from '../commands/tool-admin/environment-use.js';
import { createUnprovedUserCommands } from '../commands/unproved-users.js';
import { createUserAdminHandlers } from '../commands/user-admin.js';
import {
  createInvitationCommands,
  createPasswordResetLinkCommands,
  createUserCommandHandlers,
} from '../commands/users.js';
import { checkWorkflowOnNode } from '../commands/workflow-check.js';
import { createWorkflowCliSocketHandlers, listMissingWorkflowTools } from '../commands/workflows.js';
import { describeOpenImport, listImportStates } from '../import/state.js';
import { formatIsolationWarning } from '../jobs/isolation/requirement.js';
import { createTemporaryShutdownCommand, formatStopRemainder } from '../network/away/command.js';
import { createDrainCommandHandler } from '../network/drain/command.js';
import type { NodeDrainService } from '../network/drain/drain.js';
import { DRAIN_RECEIPT_FILE } from '../network/drain/receipt-file.js';
import type { JoinedNetworkRecord } from '../network/network-record.js';
import { addWaitingCount } from '../status/deletion-status.js';
import type { NodeStatusReporter } from '../status/node-status.js';
import type { NodeAdminOverviewService } from '../status/overview.js';
import { formatNodeStatus } from '../status/status-text.js';
import type { NodeCore } from './core.js';
import { createImportedIdResolver } from './data-services.js';
import { createInvitationLinker } from './invitation-links.js';
import { createJoinNetworkCommandHandler } from './join-command.js';
import { isServedBy } from './missing-files.js';
import type { NodeFeatureServices } from './services.js';
import { createNodeStorageCommands } from './storage.js';
import { createUserExportCommand } from './user-export.js';

export interface NodeControlCommandDeps {
  core: NodeCore;
  domain: NodeFeatureServices;
  drain: NodeDrainService;
  status: NodeStatusReporter;
  overview: NodeAdminOverviewService;
  canStop: ControlCommandHandler;
  eraseUser?: ControlCommandHandler;
  /** Starts the network services after the running node has joined a network. */
  takePart: (record: JoinedNetworkRecord) => Promise<void>;
  /** The address that the node listens on. */
  url: () => string;
  /** The base URL for links that users open. */
  siteUrl?: () => string;
  /** Returns the default duration of `galaxy-node away`, used when the operator gives none. */
  awayMs: () => number;
  /** Exits the process after the command's response has been sent. */
  end: () => void;
  /**
   * Hands over data, which the command awaits, and exits the process after the response has been sent. It treats a drain
   * in progress as interrupted.
   */
  stop: () => unknown;
}

export function createNodeControlCommands(deps: NodeControlCommandDeps): Record<string, ControlCommandHandler> {
  const { core, domain, drain, status } = deps;
  const { options, folder, store, blobs, accounts, membership, neighbours } = core;
  const { toolbox, jobs, passwords, histories, imports } = domain;
  const { clock, logger } = core.runtime;
  const drainCommand = createDrainCommandHandler({
    drain,
    leaving: () => neighbours.now.leaving,
    receiptPath: folder.file(DRAIN_RECEIPT_FILE),
  });
  const joinCommand = createJoinNetworkCommandHandler({ core, takePart: deps.takePart });
  const resolveId: JobAdminDeps['resolveId'] = async (id, kind) => {
    const resolver = createImportedIdResolver(core);
    if (!resolver.isNeeded) return id;
    return (await resolver.forRequest({ host: '', view: undefined, isAnonymous: false }).translate(id, kind)) ?? id;
  };
  return {
    ...imports.handlers,
    export: createUserExportCommand(core, domain),
    ...createNodeStorageCommands(core),
    ...(domain.reclaim && { 'storage-reclaim': domain.reclaim.command }),
    ...createBackupHandlers({ folder, store, blobs: () => blobs, clock, log: logger }),
    ...createUserCommandHandlers(accounts),
    ...createPasswordResetLinkCommands(accounts, passwords),
    ...createInvitationCommands(accounts, createInvitationLinker(core, deps.url)),
    ...createUnprovedUserCommands(core),
    ...createUserAdminHandlers({
      accounts,
      histories,
      ldap: domain.ldap,
      personalSources: core.fileSourceCatalog.deps.personal,
    }),
    ...(deps.eraseUser && { 'user-erase': deps.eraseUser }),
    'user-local-only': domain.userPlacement.command,
    'user-volunteers': domain.userPlacement.volunteersCommand,
    ...createWorkflowCliSocketHandlers(accounts, toolbox, deps.url, deps.siteUrl),
    'workflow-check': (args) =>
      checkWorkflowOnNode({ accounts, toolbox, tables: domain.tables, log: core.log, blobs, folder }, args),
    'missing-tools': () => listMissingWorkflowTools(accounts, core.log, toolbox),
    ...createJobAdminHandlers({
      accounts,
      jobs,
      viewWith: (job) => histories.items.viewWithJob(job),
      resolveId,
      audit: core.audit,
      clock,
    }),
    ...createJobCliCommandHandlers({
      jobs,
      viewWith: (job) => histories.items.viewWithJob(job),
      resolveId,
      publishedResults: domain.publishedResults,
      volunteerNamesOf: (job) => jobs.watched.keeper.get(job)?.note.volunteerNames,
      findPreferredNode: async (account) => {
        // The rest of the explanation must not depend on the coordinator.
        const choice = await neighbours.now.prefer(account).catch(() => undefined);
        return choice?.nodes.find(({ id }) => id === choice.preferred && id !== core.key.peerId)?.name;
      },
    }),
    ...createPoolCommandHandlers({
      volunteers: domain.volunteers,
      signer: domain.volunteerKey,
      store: core.store,
      accountLog: core.log,
      lending: () => ({
        offload: options['jobs.offload'],
        lend: options['jobs.lend'],
        isMember: membership.record !== undefined,
      }),
      surveyIdleMembers: (signal) => jobs.idleMembers?.ofWaitingJobs(signal),
      setOption: (name, value) => core.live.set(name, value, 'pool'),
      hasGroup: (name) => accounts.roles.groupNamed(name)?.deleted === false,
      institution: () => membership.record?.name ?? options.name,
      url: () => options.publicUrl ?? deps.url(),
      clock,
    }),
    ...createCourseCommandHandlers(domain),
    ...domain.copyCommands,
    ...domain.cleanupCommands,
    ...createBundleControlCommands(() => neighbours.now.bundles),
    ...createConfigControlHandlers(core.live),
    drain: drainCommand,
    away: createTemporaryShutdownCommand(
      {
        absence: () => neighbours.now.absence,
        drainState: () => drain.state,
        get usualMs() {
          return deps.awayMs();
        },
        end: deps.end,
      },
      () => neighbours.now.findRemainder?.(),
    ),
    'can-stop': deps.canStop,
    join: async (...given) => {
      if (membership.record === undefined) await imports.assertFinished('join a network');
      return joinCommand(...given);
    },
    stop: async () => {
      await deps.stop();
      const remainder = neighbours.now.findRemainder?.();
      const text = remainder ? formatStopRemainder(remainder) : [];
      return text.length > 0 ? { ...remainder, text } : {};
    },
    'usage-refresh': () => domain.usage.refresh(),
    'reload-tools': async () => {
      await toolbox.reload();
      return { tools: toolbox.tools().length, problems: toolbox.problems() };
    },
    'job-environments': () => listJobEnvironments({ jobs, log: core.log, toolbox }),
    'lost-files': (_args, _progress, signal) =>
      findLostFiles(
        { log: core.log, store, blobs, missingFiles: domain.missingFiles, isServed: isServedBy(core) },
        signal,
      ),
    diagnosis: async () => neighbours.now.facts()?.diagnosis ?? null,
    overview: async () => deps.overview.report(),
    status: async () => {
      const count = await domain.reclaim?.survey.read();
      const swept = status.report({ admin: true });
      const report = { ...swept, deletion: swept.deletion && addWaitingCount(swept.deletion, count, clock.now()) };
      const backups = readBackupStatus(folder.path);
      const text = [
        ...formatNodeStatus(report, toolbox.problems(), core.options['storage.minFreeBytes']),
        ...formatBackupStatus(backups),
      ];
      const { isolationProblem = null } = jobs;
      if (isolationProblem) text.push(formatIsolationWarning(isolationProblem));
      const states = await listImportStates(store);
      for (const { what, remedy } of states.flatMap((state) => describeOpenImport(state) ?? []))
        text.push(`${what} ${remedy}`);
      return {
        ...report,
        ...(states.length > 0 && { imports: states }),
        ...backups,
        isolationProblem,
        addresses: neighbours.now.addresses(),
        fetched: neighbours.now.fetched,
        text,
      };
    },
  };
}
