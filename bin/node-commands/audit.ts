/** `galaxy-node audit`: prints the audit log of a running or stopped node. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { AUDIT_EVENT_TYPES, type AuditRecord } from '../../node/accounts/audit-log.js';
import type { AuditLogQueryResult } from '../../node/commands/audit.js';
import type { NodeOptions } from '../../node/options.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { runCommandOnLiveOrStoppedNode } from './user.js';

interface AuditFlags extends CommonCliFlags {
  type?: string[];
  user?: string;
  since?: number;
  before?: number;
  limit: number;
}

export function addAuditLogCommand(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(program.command('audit'))
    .description("Show sign-ups, sign-ins, administrators' actions, permission changes and reads of others' data.")
    .addOption(new Option('--type <types...>', 'only events of these types').choices(AUDIT_EVENT_TYPES))
    .option('--user <email>', 'only events about this user: e-mail address, public name or id')
    .option('--since <time>', 'only events from this date or time on (ISO 8601)', parseTime)
    .option('--before <number>', 'only events before the one with this number', parseCount)
    .option('--limit <count>', 'how many of the newest events to show, at most 10000', parseCount, 100)
    .addHelpText('after', '\nExample:\n  $ galaxy-node audit --user ada@example.org --type read permission\n')
    .action((flags: AuditFlags) =>
      runCommandAndExit(async () => {
        const { type, user, since, before, limit } = flags;
        const report = (await runCommandOnLiveOrStoppedNode(optionsOf(flags), 'audit', {
          type,
          user,
          since,
          before,
          limit,
        })) as AuditLogQueryResult;
        printResult(flags, report, () => reportText(report));
        return 0;
      }, flags),
    );
}

export function parseTime(text: string): number {
  const time = /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text) : Number.NaN;
  if (Number.isNaN(time)) throw new InvalidArgumentError('Use a format such as 2026-03-01 or 2026-03-01T14:00Z.');
  return time;
}

function parseCount(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('It must be a whole number.');
  return Number(text);
}

function reportText({ events, hasMore, users }: AuditLogQueryResult): string[] {
  if (events.length === 0) return ['No event matches.'];
  const nameOf = (account: string | undefined) => (account === undefined ? '-' : (users[account] ?? account));
  const rows = events.map((event) => [
    String(event.seq),
    `${new Date(event.at).toISOString().slice(0, 19)}Z`,
    event.type,
    nameOf(event.actor),
    event.via ?? '-',
    nameOf(event.owner),
    summaryOf(event),
  ]);
  const table = formatColumns([['NUMBER', 'TIME', 'TYPE', 'ACTOR', 'VIA', 'OWNER', 'EVENT'], ...rows]);
  return hasMore ? [...table, '', `For older events, add --before ${events[0]?.seq}.`] : table;
}

function summaryOf({ action, kind, id, details = {} }: AuditRecord): string {
  const pairs = Object.entries(details).map(
    ([name, value]) => `${name}=${Array.isArray(value) ? `[${value}]` : value}`,
  );
  return [action ?? kind, id, ...pairs].filter(Boolean).join(' ');
}
