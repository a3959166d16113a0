/** `galaxy-node cleanup …`: the institution's rules for purging deleted data and expiring unused histories. */
import { Argument, type Command } from 'commander';
import { formatCleanupPeriod } from '../../node/accounts/cleanup/rules.js';
import type { CleanupDryRun, CleanupStatus } from '../../node/commands/cleanup.js';
import type { NodeOptions } from '../../node/options.js';
import { CLEANUP_RULE_NAMES } from '../../protocol/account/kinds/cleanup.js';
import { DAY_MS } from '../../protocol/deletion/decision.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatBytes, formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

interface CleanupFlags extends CommonCliFlags {
  purgeDeleted?: string;
  expireUnused?: string;
  notice?: string;
  user?: string;
  force?: boolean;
  dryRun?: boolean;
  limit?: string;
}

const example = (...lines: string[]) =>
  `\nExample:\n${lines.map((line) => `  $ galaxy-node cleanup ${line}\n`).join('')}`;
const formatDays = (days: number) => formatCleanupPeriod(Math.round(days * DAY_MS));

export function addCleanupCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const send = <T extends object>(name: string, flags: CleanupFlags, format: (result: T) => string[], rule?: string) =>
    runCommandAndExit(async () => {
      const { purgeDeleted, expireUnused, notice, user, force, limit } = flags;
      const args = { purgeDeleted, expireUnused, notice, user, force, rule, limit: limit && (Number(limit) || limit) };
      const result = (await sendControlCommand(optionsOf(flags).folder, `cleanup-${name}`, args)) as T;
      printResult(flags, { ...(result as object) }, () => format(result));
      return 0;
    }, flags);
  const cleanup = program
    .command('cleanup')
    .description("Purge the deleted data of this institution's users, and expire their unused histories.")
    .addHelpText('after', example('dry-run --purge-deleted 30 --expire-unused 180'));

  addCommonFlags(cleanup.command('show'))
    .description('Show the rules that are on, and what delays them.')
    .addHelpText('after', example('show'))
    .action((flags: CleanupFlags) => send('show', flags, formatStatus));

  addRuleFlags(cleanup.command('dry-run'))
    .description('Show what the present or the given rules would remove, and how much space that frees.')
    .option('--limit <number>', 'list this many of the largest items (default: 50)')
    .addHelpText('after', example('dry-run --purge-deleted 30'))
    .action((flags: CleanupFlags) => send('dry-run', flags, formatDryRun));

  addRuleFlags(cleanup.command('set'))
    .description('Switch a rule on or change it. Its periods count from now.')
    .option('--dry-run', 'change nothing, and show what would be removed')
    .option('--force', 'allow periods of less than a day for all users')
    .addHelpText(
      'after',
      example('set --purge-deleted 30 --expire-unused 180', 'set --user ada --purge-deleted 30s --expire-unused 2min'),
    )
    .action((flags: CleanupFlags) =>
      flags.dryRun ? send('dry-run', flags, formatDryRun) : send('set', flags, formatStatus),
    );

  addCommonFlags(cleanup.command('off'))
    .description('Switch rules off, including those for single users. Exemptions (36500 days) stay.')
    .addArgument(new Argument('[rule]', 'only this rule').choices(CLEANUP_RULE_NAMES))
    .option('--user <user>', "remove only this user's own rules, so that the general ones apply")
    .addHelpText('after', example('off expire-unused'))
    .action((rule: string | undefined, flags: CleanupFlags) => send('off', flags, formatStatus, rule));
}

function addRuleFlags(command: Command): Command {
  return addCommonFlags(command)
    .option('--purge-deleted <days>', 'purge what was deleted this long ago; for a trial, add the unit h, min or s')
    .option('--expire-unused <days>', 'mark a history as deleted when it has been unused for this long')
    .option('--notice <days>', 'tell its owner this long before (default: 14, or half of a shorter period)')
    .option('--user <user>', 'only for this user, by e-mail address or public name');
}

function formatStatus({ rules, warnings }: CleanupStatus): string[] {
  const notes = warnings.map((warning) => withoutControlCharacters(warning));
  if (rules.length === 0) return ['No clean-up rule is on.', ...notes];
  const rows = rules.map(({ rule, user, days, noticeDays, setAt, isSuspended }) => [
    rule,
    sanitiseForDisplay(user ?? 'all users'),
    formatDays(days),
    noticeDays === null ? '-' : formatDays(noticeDays),
    isSuspended ? 'suspended' : formatUtcDateTime(setAt),
  ]);
  return [...formatColumns([['rule', 'for', 'period', 'notice', 'since'], ...rows]), ...notes];
}

export function formatDryRun({
  totals,
  items,
  itemCount,
  exempt,
  hiddenElements,
  isComplete,
}: CleanupDryRun): string[] {
  const rows = items.map((item) => [
    item.rule,
    item.kind,
    item.id,
    sanitiseForDisplay(item.user),
    formatBytes(item.bytes),
    formatUtcDateTime(item.lastUsedAt).slice(0, 10),
    `${formatDays(item.remainingDays)}${item.awaitsNotice ? ' once told' : ''}`,
    sanitiseForDisplay(item.name),
  ]);
  const sums = CLEANUP_RULE_NAMES.flatMap((rule) => {
    const { histories, datasets, freedBytes, idleBytes } = totals[rule];
    if (histories + datasets === 0) return [];
    const what = `${pluralise(histories, 'history', 'histories')} and ${pluralise(datasets, 'dataset')}`;
    const idle = `${formatBytes(idleBytes)} of that is already older than the period`;
    return `${rule}: ${what}, unless users keep them. Purging them frees ${formatBytes(freedBytes)} per copy; ${idle}.`;
  });
  const exemptions = Object.entries(exempt).map(([reason, count]) => `${reason} (${count})`);
  const hidden = `${pluralise(hiddenElements.datasets, 'hidden dataset')} of deleted collections (${formatBytes(hiddenElements.bytes)})`;
  return [
    ...(itemCount === 0
      ? ['The rules would remove nothing.']
      : formatColumns([['rule', 'kind', 'id', 'user', 'size', 'last use', 'due in', 'name'], ...rows])),
    ...(itemCount > items.length ? [`These are the largest ${items.length} of ${itemCount} items. See --limit.`] : []),
    ...(items.some(({ rule }) => rule !== 'purge-deleted')
      ? ['These times are the earliest. An unused history waits until its owner has been told, by e-mail or in Galaxy.']
      : []),
    ...sums,
    ...(exemptions.length > 0 ? [`Exempt items: ${exemptions.join(', ')}.`] : []),
    ...(hiddenElements.datasets > 0
      ? [
          `No rule purges the ${hidden}. Their owners can, in the storage dashboard; see docs/reference/storage-dashboard.md.`,
        ]
      : []),
    ...(isComplete ? [] : ['The list may be incomplete, because some accounts at other nodes could not be fetched.']),
    'This dry run has changed nothing.',
  ];
}
