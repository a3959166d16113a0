/** `galaxy-node bundle …`: exchanges tools and reference data with other members. The running node does the work. */

import { type Command, InvalidArgumentError } from 'commander';
import type { ToolAndDataBundleListing, ToolOrDataBundleCommandResult } from '../../node/network/bundles/bundles.js';
import { shortenToolOrDataBundleId } from '../../node/network/bundles/names.js';
import type { ToolAndDataSubscriptionStatus } from '../../node/network/bundles/subscriptions.js';
import type { NodeOptions } from '../../node/options.js';
import { type ControlCommandProgressCallback, sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { formatBytes } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { createProgressBar } from '../cli/progress.js';
import { runCommandAndExit } from '../cli/run.js';
import { ensurePrerequisites, INSTALL_CONDA_FLAG, type PrerequisiteFlags } from './tool-prerequisites.js';

type Flags = CommonCliFlags &
  PrerequisiteFlags &
  Partial<Record<'all' | 'dryRun' | 'allowCode' | 'allowShadowing' | 'programs' | 'from' | 'budget', unknown>>;
type Results = { bundles?: ToolOrDataBundleCommandResult[] };

const ALLOW_CODE = 'consent to installing tools, which then run on this node';
const PROGRAMS = 'also create the conda environments of the tools';
const example = (...lines: string[]) =>
  `\nExample:\n${lines.map((line) => `  $ galaxy-node bundle ${line}\n`).join('')}`;

export function addToolAndDataBundleCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const bundle = program
    .command('bundle')
    .description('Exchange tools and reference data with other members of the network.')
    .addHelpText('after', example('list'));

  const run = <T extends Results>(
    verb: string,
    flags: Flags,
    args: Record<string, unknown>,
    text: (result: T) => string[],
  ) =>
    runCommandAndExit(async () => {
      if (flags.programs && flags.allowCode && DataFolder.running(optionsOf(flags).folder)) {
        const needs = { needsMercurial: false, environments: 1, needsPackages: false };
        await ensurePrerequisites(optionsOf(flags), needs, flags, new AbortController().signal);
      }
      const result = (await sendBundleCommand(optionsOf(flags).folder, `bundle-${verb}`, args)) as T;
      printResult(flags, result, () => text(result));
      return result.bundles?.some(({ state }) => state === 'failed') ? 1 : 0;
    }, flags);

  addCommonFlags(bundle.command('publish'))
    .description('Sign tools or reference data, and let every member fetch them. The files stay where they are.')
    .argument('[names...]', 'tool:ID[@VERSION], repository:OWNER/NAME[@REVISION] or data:TABLE/KEY')
    .option('--all', 'all tools and data table rows that are not built in or installed from a bundle')
    .option('--dry-run', 'only list the files that would be published')
    .addHelpText(
      'after',
      example('publish repository:devteam/bwa data:bwa_mem_indexes/hg38', 'publish --all --dry-run'),
    )
    .action((names: string[], flags: Flags) =>
      run('publish', flags, { names, all: flags.all, dryRun: flags.dryRun }, resultsText),
    );

  addCommonFlags(bundle.command('list'))
    .description("List the bundles of this node and of reachable members, and this node's subscriptions.")
    .addHelpText('after', example('list --json'))
    .action((flags: Flags) => run('list', flags, {}, listingText));

  addCommonFlags(bundle.command('install'))
    .description('Fetch bundles from the members that have them, and install them. An interrupted download resumes.')
    .argument('[names...]', 'names or ids, as `bundle list` prints them')
    .option('--from <institution>', 'only bundles that this institution has signed')
    .option('--all', 'every bundle of the institution that --from names')
    .option('--allow-code', ALLOW_CODE)
    .option('--allow-shadowing', 'install a tool even if it could be selected in place of a local tool')
    .option('--programs', PROGRAMS)
    .option(...INSTALL_CONDA_FLAG)
    .addHelpText('after', example('install data:bwa_mem_indexes/hg38', 'install repository:devteam/bwa --allow-code'))
    .action((names: string[], flags: Flags) => {
      const { all, from, allowCode, allowShadowing, programs } = flags;
      return run('install', flags, { names, all, from, allowCode, allowShadowing, programs }, resultsText);
    });

  addCommonFlags(bundle.command('subscribe'))
    .description(
      "Install an institution's current and future bundles, within a disk budget. Run it again to change the subscription.",
    )
    .argument('<institution>', "the institution's name in the network")
    .requiredOption('--budget <size>', "maximum disk space for the institution's bundles, such as 200GB", parseSize)
    .option('--allow-code', ALLOW_CODE)
    .option('--programs', PROGRAMS)
    .option(...INSTALL_CONDA_FLAG)
    .addHelpText('after', example('subscribe "Uppsala University" --budget 200GB --allow-code'))
    .action((institution: string, flags: Flags) => {
      const { budget: budgetBytes, allowCode, programs } = flags;
      const text = (status: ToolAndDataSubscriptionStatus & { silent: string[] }) => [
        ...resultsText(status),
        subscriptionText(status),
        ...formatUnreachable(status.silent),
      ];
      return run('subscribe', flags, { institution, budgetBytes, allowCode, programs }, text);
    });

  addCommonFlags(bundle.command('unsubscribe'))
    .description('Cancel a subscription. Its bundles stay installed.')
    .argument('<institution>', "the institution's name in the network")
    .addHelpText('after', example('unsubscribe "Uppsala University"'))
    .action((institution: string, flags: Flags) =>
      run('unsubscribe', flags, { institution }, () => [
        `The subscription to ${institution} has ended. Its bundles stay installed.`,
      ]),
    );

  addCommonFlags(bundle.command('remove'))
    .description('Uninstall bundles. A bundle that was published here is only withdrawn, and its files stay.')
    .argument('<names...>', 'names or ids, as `bundle list` prints them')
    .addHelpText('after', example('remove data:bwa_mem_indexes/hg38'))
    .action((names: string[], flags: Flags) => run('remove', flags, { names }, resultsText));
}

/** Sends a command to the running node, and shows a progress bar for each bundle. */
export function sendBundleCommand(
  folder: string,
  command: string,
  args: Record<string, unknown>,
  signal?: AbortSignal,
): Promise<unknown> {
  let shown = { name: '', bar: createProgressBar('') };
  const onProgress: ControlCommandProgressCallback = ({ name, doneBytes, totalBytes }) => {
    if (name !== shown.name) {
      shown.bar.end();
      shown = { name: String(name), bar: createProgressBar(String(name)) };
    }
    shown.bar.update(Number(doneBytes), Number(totalBytes));
  };
  return sendControlCommand(folder, command, args, onProgress, signal).finally(() => shown.bar.end());
}

/** Parses a size into bytes. GB is 1000³ bytes, as in the commands' output, and GiB is 1024³. */
function parseSize(text: string): number {
  const [, number, prefix = ' ', binary] = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i)?)?b?$/.exec(text.toLowerCase()) ?? [];
  const bytes = Math.round(Number(number) * (binary ? 1024 : 1000) ** ' kmgt'.indexOf(prefix));
  if (!Number.isSafeInteger(bytes) || bytes < 1) throw new InvalidArgumentError('Give a size such as 500MB or 2TB.');
  return bytes;
}

function resultsText({ bundles = [] }: Results): string[] {
  if (bundles.length === 0) return ['There are no bundles.'];
  return bundles.flatMap(({ id, name, bytes, state, notes, files = [] }) => [
    [
      `${name}: ${state}`,
      bytes === undefined ? [] : formatBytes(bytes),
      id === undefined ? [] : `id ${shortenToolOrDataBundleId(id)}`,
    ]
      .flat()
      .join(', '),
    ...[...notes, ...files].map((line) => `  ${line}`),
  ]);
}

function listingText({ bundles, subscriptions, silent }: ToolAndDataBundleListing): string[] {
  const rows = bundles.map((one) => [
    shortenToolOrDataBundleId(one.id),
    one.name,
    formatBytes(one.bytes),
    one.publishers.join(', '),
    String(one.holders),
    one.state,
  ]);
  return [
    ...(rows.length > 0
      ? formatColumns([['id', 'name', 'size', 'signed by', 'other nodes', 'here'], ...rows])
      : ['There are no bundles.']),
    ...bundles.flatMap(({ name, notes }) => notes.map((note) => (note.startsWith(name) ? note : `${name}: ${note}`))),
    ...subscriptions.map(subscriptionText),
    ...formatUnreachable(silent),
  ];
}

function subscriptionText({ institution, allowCode, usedBytes, budgetBytes }: ToolAndDataSubscriptionStatus): string {
  const what = allowCode ? 'tools and reference data' : 'reference data';
  return `Subscribed to the ${what} of ${institution}: ${formatBytes(usedBytes)} of ${formatBytes(budgetBytes)} used.`;
}

function formatUnreachable(silent: readonly string[]): string[] {
  return silent.length > 0 ? [`No response from ${silent.join(', ')}, so bundles may be missing.`] : [];
}
