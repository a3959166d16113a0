/** `galaxy-node export`: writes the institution's users' data as files that Galaxy imports. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import type { UserExportResult } from '../../node/commands/export/request.js';
import type { NodeOptions } from '../../node/options.js';
import { type ControlCommandProgressCallback, sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { collectRepeatedFlag } from '../cli/arguments.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { createProgressBar } from '../cli/progress.js';
import { runInterruptible } from '../cli/run.js';
import { parseTime } from './audit.js';
import { importNodeServerLazily } from './load-node.js';

interface ExportFlags extends CommonCliFlags {
  since?: number;
  user: string[];
  includeDeleted?: boolean;
  includeUnconfirmed?: boolean;
}

export function addExportCommand(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(program.command('export'))
    .description("Export this institution's users as files that Galaxy imports. Run it again to resume.")
    .argument('<folder>', 'a new folder, or that of an earlier run')
    .option('--since <time>', 'only what has changed from this date or time on (ISO 8601)', parseTime)
    .option('--user <email>', 'only this user, and no libraries; may be repeated', collectRepeatedFlag, [])
    .option('--include-deleted', 'also export what users have deleted but not purged')
    .option(
      '--include-unconfirmed',
      "also export, and mark, this node's copies of accounts that no node confirms as current",
    )
    .addHelpText(
      'after',
      `
The exit code is 0 if the export is complete. Without --include-unconfirmed, a member of a network must be
running and connected.

Example:
  $ galaxy-node export /srv/export/march --since 2026-03-01
`,
    )
    .action((target: string, flags: ExportFlags) =>
      runInterruptible(
        async (signal) => {
          const { since, user: users, includeDeleted, includeUnconfirmed } = flags;
          const request = { folder: resolve(target), since, users, includeDeleted, includeUnconfirmed };
          const bar = createProgressBar('exporting', 'share');
          const onProgress: ControlCommandProgressCallback = ({ done, total }) =>
            bar.update(Number(done), Number(total));
          const result = (await send(optionsOf(flags), request, onProgress, signal).finally(() =>
            bar.end(),
          )) as UserExportResult;
          printResult(flags, result, () => result.text);
          return result.isComplete ? 0 : 1;
        },
        { ...flags, interrupted: 'Interrupted. Run the command again to continue.' },
      ),
    );
}

async function send(
  { options, folder }: { options: NodeOptions; folder: string },
  request: Record<string, unknown>,
  onProgress: ControlCommandProgressCallback,
  signal: AbortSignal,
): Promise<unknown> {
  if (DataFolder.running(folder)) return sendControlCommand(folder, 'export', request, onProgress, signal);
  const { openCore } = await importNodeServerLazily();
  // The node's log would break up the progress bar.
  const logLevel = options.logLevel === 'info' ? 'warn' : options.logLevel;
  const core = await openCore({ ...options, logLevel }, DataFolder.open(folder, 'node'));
  return core.exportUsers(request, onProgress, signal).finally(() => core.close());
}
