/** `galaxy-coordinator peers`, `status` and `stop`: show the state of the network, and stop the coordinator. */
import type { Command } from 'commander';
import type { CoordinatorStatus } from '../../coordinator/coordinator.js';
import { standbyText, standbyWarnings } from '../../coordinator/standby/status.js';
import { deletionText } from '../../protocol/deletion/deletion-text.js';
import { backupText } from '../../protocol/ops/backup/record.js';
import { printable } from '../../protocol/runtime/errors.js';
import { counted } from '../../protocol/runtime/text/amounts.js';
import { type CommonFlags, dataFlags, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';
import { watch } from '../cli/watch.js';
import { peerTable } from './peer-table.js';
import { damageText, rebuildText, repositoryText } from './repository-text.js';
import { ask } from './source.js';

export function addStatusCommands(program: Command): void {
  dataFlags(program.command('peers'))
    .description('List the nodes with their state, location, load, accounts, data at risk and last contact.')
    .option('--watch', 'refresh every second until Ctrl+C')
    .option('--all', 'include nodes that left over a month ago')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator peers --watch\n')
    .action((flags: CommonFlags & { watch?: boolean; all?: boolean }) =>
      runCommand(async () => {
        const list = async () =>
          (await ask(flags, 'peers', { all: flags.all ?? false })) as Parameters<typeof peerTable>[0];
        if (flags.watch) return watch(flags, list, peerTable);
        const listing = await list();
        printResult(flags, listing, () => peerTable(listing));
        return 0;
      }, flags),
    );

  dataFlags(program.command('status'))
    .description('Show the state of the network and the main repository: nodes, stored data, recovery and problems.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator status\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const status = (await ask(flags, 'status', {})) as CoordinatorStatus;
        printResult(flags, status, () => statusText(status));
        return 0;
      }, flags),
    );

  dataFlags(program.command('stop'))
    .description('Stop the coordinator. Nodes keep serving users, and reconnect when it restarts.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator stop\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        await ask(flags, 'stop', {});
        printResult(flags, { stopped: true }, () => ['The coordinator is stopping.']);
        return 0;
      }, flags),
    );
}

function statusText({ network, networkUrl, nodes, serving, problems, standby, ...more }: CoordinatorStatus): string[] {
  return [
    standby?.role === 'standby'
      ? `${network}: standby`
      : `${network} at ${networkUrl}: ${counted(nodes, 'node')}, ${serving} serving`,
    ...(standby
      ? [standbyText(standby), ...standbyWarnings(standby).map(({ problem, remedy }) => `${problem} ${remedy}`)]
      : []),
    repositoryText(more.repository),
    ...(more.rebuild === null ? [] : [rebuildText(more.rebuild, more.now)]),
    ...(more.scrub === undefined ? [] : damageText(more.scrub)),
    ...deletionText(more.deletion),
    ...backupText({ lastBackupAt: more.lastBackupAt ?? null, restoredFrom: more.restoredFrom ?? null }),
    ...(more.notice === null ? [] : [more.notice]),
    ...problems.map(({ name, problem }) => `Problem at ${name}: ${problem}`),
  ].map(printable);
}
