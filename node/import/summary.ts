/** The result of a run, and its text. Pure. */
import { formatBytes, formatDuration, pluralise } from '../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import type { SourceTotals } from './census.js';
import { type AccountComparison, COMPARED_AMOUNTS, type ComparedAmount } from './compare.js';
import { addDifferences, type DifferenceCounts, formatAcceptFlags } from './differences.js';
import type { DatasetFileTotals } from './files/totals.js';
import { FIRST_DAY_SUBJECTS, FORECAST_RULES } from './first-day/rules.js';
import { IMPORT_RULES } from './rules.js';
import type { GalaxySetupReport } from './setup/galaxy-setup.js';
import type { UnitTotals } from './units.js';

/** It has no personal data. That is in the report's lines. */
export interface ImportSummary {
  server: string;
  file: string;
  /** The release or revision of the database. */
  schema: string;
  hosts: string[];
  run: number;
  isDryRun: boolean;
  isInNetwork: boolean;
  /** Whether the accounts are writable now. */
  isFinished: boolean;
  /** Whether everything arrived or has a lasting reason why not. For a dry run, whether the import can start. */
  isMatched: boolean;
  /** What keeps it from matching. */
  differences: DifferenceCounts;
  /** What is readable on the old server, but is left out for a lasting reason. */
  omissions: DifferenceCounts;
  /** Whether the administrator has accepted all differences and omissions. */
  isAccepted: boolean;
  isRehearsal?: boolean;
  /** Why it did not match, as sentences. */
  problems: string[];
  warnings: string[];
  users: { imported: number; conflicts: number; differing: number };
  rights: Record<string, number>;
  /** What the imported accounts have, on the old server and here. */
  amounts: AccountComparison;
  totals: SourceTotals;
  /** The items that other users can open without a share of their own. */
  shared: { published: number; byLink: number };
  files: DatasetFileTotals;
  units: UnitTotals;
  setup: Omit<GalaxySetupReport, 'findings'>;
  /** The number of findings by rule, and the texts of those rules. */
  findings: Record<string, number>;
  rules: Record<string, string>;
  elapsedMs: number;
  /** Only for a dry run. */
  needs?: { bytes: number; freeBytes: number; ms: number };
  /** The paths of the report, and of the mapping file to complete if there are conflicts. */
  report: { json: string; text: string; conflicts?: string };
}

const AMOUNT_NAMES: Partial<Record<ComparedAmount, string>> = {
  bytes: 'size of datasets',
  visualizations: 'visualisations',
  libraryFolders: 'library folders',
  libraryDatasets: 'library datasets',
};

export function describeRules(findings: Record<string, number>): Record<string, string> {
  return Object.fromEntries(Object.keys(findings).map((rule) => [rule, IMPORT_RULES[rule] ?? '']));
}

/** `isFull` lists every setting, as the report does. `examples` has some findings, by rule. */
export function formatImportSummary(
  summary: ImportSummary,
  isFull = false,
  examples: Record<string, string[]> = {},
): string[] {
  const { file, schema, run, isDryRun, elapsedMs, findings, omissions, warnings, problems } = summary;
  const found = Object.entries(findings)
    .map(([rule, count]) => [rule, count - (omissions[rule] ?? 0)] as const)
    .filter(([rule, count]) => count > 0 && (!isDryRun || !FORECAST_RULES.has(rule)))
    .flatMap(([rule, count]) => formatRuleCount(rule, count));
  const omitted = Object.entries(omissions).flatMap(([rule, count]) => formatRuleCount(rule, count, examples[rule]));
  const sections = [
    [`${isDryRun ? 'Dry run' : `Run ${run}`} of ${file} (${schema}) took ${formatDuration(elapsedMs)}.`],
    formatAmounts(summary),
    formatWork(summary),
    formatSettings(summary.setup, isFull),
    found.length > 0 ? [`${isDryRun ? 'Would not arrive' : 'Did not arrive'} as it was:`, ...found] : [],
    omitted.length > 0
      ? ['Readable on the old server, but left out. Finishing needs your consent to this:', ...omitted]
      : [],
    isDryRun ? formatFirstDay(summary, examples) : [],
    isDryRun && summary.isInNetwork ? formatNetworkEffects(summary) : [],
    [...warnings.map((text) => `Warning: ${text}`), ...problems.map((text) => `Problem: ${text}`)],
    [...formatConclusion(summary), `The report lists every user and finding: ${summary.report.text}`],
  ];
  return sections
    .flatMap((lines, index) => (lines.length > 0 && index > 0 ? ['', ...lines] : lines))
    .map(withoutControlCharacters);
}

/** Returns a line about the findings of a rule, and one for each example. */
export function formatRuleCount(rule: string, count: number, examples: readonly string[] = []): string[] {
  const rest =
    examples.length > 0 && count > examples.length ? [`and ${count - examples.length} more in the report`] : [];
  return [`  ${count} × ${rule}: ${IMPORT_RULES[rule]}`, ...[...examples, ...rest].map((one) => `    ${one}`)];
}

function formatFirstDay({ findings }: ImportSummary, examples: Record<string, string[]>): string[] {
  return Object.entries(FIRST_DAY_SUBJECTS).flatMap(([subject, names]) => {
    const lines = names.flatMap((rule) =>
      findings[rule] ? formatRuleCount(rule, findings[rule], examples[rule]) : [],
    );
    return lines.length > 0 ? [`${subject}:`, ...lines] : [`${subject}: none.`];
  });
}

function formatAmounts({ users, amounts, totals, isDryRun }: ImportSummary): string[] {
  const row = (name: string, old: string, here: string) => `${name.padEnd(18)}${old.padStart(12)}${here.padStart(12)}`;
  const rows = COMPARED_AMOUNTS.map((amount) => {
    const format = amount === 'bytes' ? formatBytes : String;
    const { old = 0, here = 0 } = amounts[amount] ?? {};
    return row(AMOUNT_NAMES[amount] ?? amount, format(totals[amount]), format(isDryRun ? old : here));
  });
  return [
    row('', 'OLD SERVER', isDryRun ? 'TO IMPORT' : 'THIS NODE'),
    row('users', String(totals.users), String(users.imported)),
    ...rows,
  ];
}

function formatWork({ files, rights, setup: { counts, needRestart }, needs }: ImportSummary): string[] {
  const methods = Object.entries({
    copied: files.copiedBytes,
    cloned: files.clonedBytes,
    'adopted in place': files.adoptedBytes,
  })
    .filter(([, bytes]) => bytes > 0)
    .map(([method, bytes]) => `, ${formatBytes(bytes)} ${method}`);
  const lines = [
    `Files: ${files.newFiles} new${methods.join('')}; ${files.missing} cannot be read.`,
    `Rights: ${Object.entries(rights)
      .map(([kind, count]) => pluralise(count, kind))
      .join(', ')}.`,
    `Tools: ${pluralise(counts.tools, 'tool')}, ${pluralise(counts.repositories, 'Tool Shed repository', 'Tool Shed repositories')}, ${pluralise(counts.dataTables, 'data table')}, ${pluralise(counts.condaEnvironments, 'conda environment')}.`,
  ];
  if (needRestart.length > 0) lines.push(`A running node uses these only after a restart: ${needRestart.join(', ')}.`);
  if (needs)
    lines.push(
      `The import needs up to ${formatBytes(needs.bytes)} (${formatBytes(needs.freeBytes)} are free), and roughly ${formatDuration(needs.ms)}.`,
    );
  return lines;
}

function formatSettings({ settings }: ImportSummary['setup'], isFull: boolean): string[] {
  if (isFull) {
    const lines = settings.map(
      ({ name, outcome, option, command }) => `  ${name}: ${[outcome, option, command].filter(Boolean).join(', ')}`,
    );
    return ['Settings of galaxy.yml:', ...lines];
  }
  const lacking = settings.filter(({ outcome }) => outcome === 'no-counterpart').map(({ name }) => name);
  const recommended = settings.filter(({ outcome }) => outcome === 'recommended');
  return [
    ...(lacking.length > 0 ? [`Settings without a counterpart: ${lacking.join(', ')}.`] : []),
    ...recommended.map(({ name, command, option }) => `Recommended for ${name}: ${command ?? `set ${option}`}`),
  ];
}

function formatNetworkEffects({ users, amounts, shared }: ImportSummary): string[] {
  return [
    'What would leave the institution:',
    `  At once, to the coordinator: the addresses, public names and password hashes of ${pluralise(users.imported, 'user')}, and the hashes of their API keys and identities.`,
    "  At once, to other members: the accounts' ids, the old host names, and the names, descriptions and member ids of roles, groups and quotas.",
    `  At \`import release\`, as copies at the repository and other institutions: all records above, and ${formatBytes(amounts.bytes?.old ?? 0)} of datasets.`,
    `  From then on, readers at other institutions can open ${pluralise(shared.published, 'published item')}, and ${pluralise(shared.byLink, 'item')} by link.`,
  ];
}

function formatConclusion(summary: ImportSummary): string[] {
  const { isDryRun, isMatched, isFinished, isInNetwork, isRehearsal, differences, omissions } = summary;
  if (isDryRun)
    return [
      `Nothing was imported. ${isMatched ? 'To import, run the command without --dry-run.' : 'Solve these problems first.'}`,
    ];
  const outcome = isMatched
    ? "Every user's data matches the old database, apart from any rules above."
    : 'The import does not match the old database.';
  if (isFinished && isRehearsal)
    return [outcome, 'The accounts are writable for the rehearsal. Delete this data folder afterwards.'];
  if (isFinished)
    return [
      outcome,
      `The import is finished, and the accounts are writable.${isInNetwork ? ' They are local-only until `galaxy-node import release`.' : ''}`,
    ];
  const flags = formatAcceptFlags(addDifferences(differences, omissions));
  const otherwise = flags ? ` To switch without what the report lists, give --finish ${flags}` : '';
  const next = isMatched
    ? `To switch, stop the old server and run the command with --finish${flags ? ` ${flags}` : '.'}`
    : `Solve the problems and run the command again.${otherwise}`;
  return [outcome, `The accounts are read-only. ${next}`];
}
