/** `galaxy-node config validate`: the options, and the files that say where jobs go. It needs no running node. */
import type { Command } from 'commander';
import { problemText, type RoutingProblem } from '../../node/jobs/routing/problems.js';
import type { NodeOptions } from '../../node/options.js';
import { counted } from '../../protocol/runtime/text/amounts.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';

const LEVELS = ['note', 'waits', 'error'] as const;

export function addValidateCommand(config: Command, optionsOf: OptionsOf<NodeOptions>): void {
  dataFlags(config.command('validate'))
    .description(
      'Check the options, job_conf and the TPV files. Exit code 1 for errors, and for rules that make jobs wait.',
    )
    .addHelpText('after', '\nExample:\n  $ galaxy-node config validate --set jobs.conf=/srv/galaxy/job_conf.yml\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const { options } = optionsOf(flags);
        const { loadRouting } = await import('../../node/jobs/routing/load.js');
        const files = { jobConf: options['jobs.conf'], tpv: options['jobs.tpv'] };
        // No problem depends on the figures that a job has by default.
        const { problems, isEmpty } = await loadRouting(files, { cores: 1, memoryMb: null, walltimeMs: null });
        const valid = problems.every(({ level }) => level === 'note');
        printResult(flags, { valid, problems }, () =>
          isEmpty ? ['The options are valid. No file says where jobs go: all run on this machine.'] : lines(problems),
        );
        return valid ? 0 : 1;
      }, flags),
    );
}

/** The worst comes last, where it stays on the screen. */
function lines(problems: readonly RoutingProblem[]): string[] {
  const [notes = [], waits = [], errors = []] = LEVELS.map((level) => problems.filter((one) => one.level === level));
  return [
    ...[...notes, ...waits, ...errors].map((problem) => `${problem.level}: ${problemText(problem)}`),
    errors.length + waits.length === 0
      ? 'The options and the files that say where jobs go are valid.'
      : `${counted(errors.length, 'error')}, and ${counted(waits.length, 'rule')} that cannot be followed here. Jobs that they would decide wait.`,
  ];
}
