/** `galaxy-coordinator peers`, `status` and `stop`: show the state of the network, and stop the coordinator. */

import type { Command } from 'commander';
import type { CoordinatorStatus } from '../../coordinator/coordinator.js';
import { describeCompleteness } from '../../coordinator/repository/completeness.js';
import { formatStandbyStatus, getStandbyWarnings } from '../../coordinator/standby/status.js';
import { formatDeletionStatus } from '../../protocol/deletion/deletion-text.js';
import { formatAccountRebuilds } from '../../protocol/log/rebuild-monitor.js';
import { formatBackupStatus } from '../../protocol/ops/backup/record.js';
import { sanitiseListForDisplay } from '../../protocol/runtime/errors.js';
import { formatFailingTask } from '../../protocol/runtime/logging/task-monitor.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { pollAndPrint } from '../cli/watch.js';
import { formatConditions } from './condition-text.js';
import { formatShutGate } from './gate.js';
import { formatPeerTable } from './peer-table.js';
import {
  formatCoordinatorStorageDamage,
  formatCoordinatorStorageRebuild,
  formatCoordinatorStorageUsage,
} from './repository-text.js';
import { sendCoordinatorCommand } from './source.js';

export function addCoordinatorStatusCommands(program: Command): void {
  addCommonFlags(program.command('peers'))
    .description('List the nodes with their state, location, load, accounts, data at risk and last contact.')
    .option('--watch', 'refresh every second until Ctrl+C')
    .option('--all', 'include nodes that left over a month ago')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator peers --watch\n')
    .action((flags: CommonCliFlags & { watch?: boolean; all?: boolean }) =>
      runCommandAndExit(async () => {
        const list = async () =>
          (await sendCoordinatorCommand(flags, 'peers', { all: flags.all ?? false })) as Parameters<
            typeof formatPeerTable
          >[0];
        if (flags.watch) return pollAndPrint(flags, list, formatPeerTable);
        const listing = await list();
        printResult(flags, listing, () => formatPeerTable(listing));
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('status'))
    .description('Show the state of the network and the main repository: nodes, stored data, recovery and problems.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator status\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const status = (await sendCoordinatorCommand(flags, 'status', {})) as CoordinatorStatus;
        printResult(flags, status, () => statusText(status));
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('stop'))
    .description('Stop the coordinator. Nodes keep serving users, and reconnect when it restarts.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator stop\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        await sendCoordinatorCommand(flags, 'stop', {});
        printResult(flags, { stopped: true }, () => ['The coordinator is stopping.']);
        return 0;
      }, flags),
    );
}

function statusText(status: CoordinatorStatus): string[] {
  const { network, networkUrl, nodes, serving, standby, ...more } = status;
  return [
    standby?.role === 'standby'
      ? `${network}: standby`
      : `${network} at ${networkUrl}: ${pluralise(nodes, 'node')}, ${serving} serving`,
    ...(standby ? [formatStandbyStatus(standby)] : []),
    ...(more.releaseGate?.isOpen === false && more.releaseGate.older.length > 0
      ? [formatShutGate(more.releaseGate)]
      : []),
    formatCoordinatorStorageUsage(more.repository),
    ...(more.completeness ? [`Missing from the repository: ${describeCompleteness(more.completeness)}`] : []),
    ...(more.rebuild === null ? [] : [formatCoordinatorStorageRebuild(more.rebuild, more.now)]),
    ...(more.accountRebuilds ? [formatAccountRebuilds(more.accountRebuilds)] : []),
    ...formatCoordinatorStorageDamage(more.scrub),
    ...formatDeletionStatus(more.deletion),
    ...formatBackupStatus({
      lastBackupAt: more.lastBackupAt ?? null,
      lastSeparateBackupAt:
        more.lastSeparateBackupAt === undefined ? (more.lastBackupAt ?? null) : more.lastSeparateBackupAt,
      restoredFrom: more.restoredFrom ?? null,
    }),
    ...(more.notice === null ? [] : [more.notice]),
    ...(more.conditions ? formatConditions(more.conditions, more.now) : listProblems(status)),
  ].map(sanitiseListForDisplay);
}

/** A standby has no list of conditions. */
function listProblems({ standby, failingTasks = [] }: CoordinatorStatus): string[] {
  return [
    ...(standby ? getStandbyWarnings(standby) : []).map(({ problem, remedy }) => `${problem} ${remedy}`),
    ...failingTasks.map(formatFailingTask),
  ];
}
