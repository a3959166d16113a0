/** `galaxy-node config validate`: validates the options and Galaxy's files. The node need not be running. */
import type { Command } from 'commander';
import { type ConfigFileReport, checkConfigFiles, JOB_ROUTING_SUBJECT } from '../../node/app/config-files.js';
import { formatConfigProblem } from '../../node/formats/config-problems.js';
import type { NodeOptions } from '../../node/options.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { capitalise } from '../../protocol/runtime/text/text.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

const LEVELS = ['note', 'warning', 'waits', 'error'] as const;

export function addConfigValidateCommand(config: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(config.command('validate'))
    .description(
      "Validate the options and Galaxy's files for file sources, authentication and jobs, and name every entry that has no effect. Exits with 1 on errors, and on unsupported rules that make jobs wait.",
    )
    .addHelpText('after', '\nExample:\n  $ galaxy-node config validate --set jobs.conf=/srv/galaxy/job_conf.yml\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const reports = await checkConfigFiles(optionsOf(flags).options, systemClock);
        const problems = reports.flatMap((report) => report.problems);
        const valid = problems.every(({ level }) => level === 'note' || level === 'warning');
        const counted = reports.flatMap(({ subject, entries }) => (entries === undefined ? [] : [[subject, entries]]));
        const entries = counted.length > 0 && { entries: Object.fromEntries(counted) };
        const files = reports.flatMap((report) => report.files);
        printResult(flags, { valid, problems, ...entries, ...(files.length > 0 && { files }) }, () =>
          formatReports(reports, valid),
        );
        return valid ? 0 : 1;
      }, flags),
    );
}

/** Formats the problems with the most severe last, so that they stay on screen, and then a line for each subject. */
function formatReports(reports: readonly ConfigFileReport[], isValid: boolean): string[] {
  const problems = reports.flatMap((report) => report.problems);
  const routing = reports.find(({ subject }) => subject === JOB_ROUTING_SUBJECT);
  return [
    ...LEVELS.flatMap((level) => problems.filter((one) => one.level === level)).map(
      (problem) => `${problem.level}: ${formatConfigProblem(problem)}`,
    ),
    ...reports.filter((report) => report !== routing).map(summariseReport),
    ...(routing || isValid ? [summariseRouting(routing)] : []),
  ];
}

function countProblems({ problems }: ConfigFileReport): number[] {
  return LEVELS.map((level) => problems.filter((one) => one.level === level).length);
}

function summariseReport(report: ConfigFileReport): string {
  const [notes = 0, warnings = 0, waits = 0, errors = 0] = countProblems(report);
  const { subject, entries } = report;
  const counts = [pluralise(notes, 'note'), pluralise(errors + waits, 'error')];
  if (warnings > 0) counts.splice(1, 0, pluralise(warnings, 'warning'));
  if (entries !== undefined) counts.unshift(`${entries} in effect`);
  return `${capitalise(subject)}: ${counts.join(', ')}.`;
}

function summariseRouting(report: ConfigFileReport | undefined): string {
  if (report === undefined)
    return 'The options are valid. No job routing is configured, so all jobs run on this machine.';
  const [, , waits = 0, errors = 0] = countProblems(report);
  return errors + waits === 0
    ? 'The options and the job routing files are valid.'
    : `${pluralise(errors, 'error')}, and ${pluralise(waits, 'rule')} that this node cannot apply. Affected jobs will wait.`;
}
