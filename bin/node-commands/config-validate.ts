/** `galaxy-node config validate`: validates the options and the job routing files. The node need not be running. */
import type { Command } from 'commander';
import { formatJobRoutingConfigProblem, type JobRoutingConfigProblem } from '../../node/jobs/routing/problems.js';
import type { NodeOptions } from '../../node/options.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

const LEVELS = ['note', 'waits', 'error'] as const;

export function addConfigValidateCommand(config: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(config.command('validate'))
    .description(
      'Validate the options, job_conf and the TPV files. Exits with 1 on errors, and on unsupported rules that make jobs wait.',
    )
    .addHelpText('after', '\nExample:\n  $ galaxy-node config validate --set jobs.conf=/srv/galaxy/job_conf.yml\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { options } = optionsOf(flags);
        const { loadRouting } = await import('../../node/jobs/routing/load.js');
        const files = { jobConf: options['jobs.conf'], tpv: options['jobs.tpv'] };
        const downloads = { clock: systemClock, privateHosts: options['uploads.privateHosts'] };
        // The default job resources do not affect validation, so placeholders are enough.
        const { problems, isEmpty } = await loadRouting(
          files,
          { cores: 1, memoryMb: null, walltimeMs: null, isOffloadOff: !options['jobs.offload'] },
          downloads,
        );
        const valid = problems.every(({ level }) => level === 'note');
        printResult(flags, { valid, problems }, () =>
          isEmpty
            ? ['The options are valid. No job routing is configured, so all jobs run on this machine.']
            : lines(problems),
        );
        return valid ? 0 : 1;
      }, flags),
    );
}

/** Formats the problems with the most severe last, so that they stay on screen. */
function lines(problems: readonly JobRoutingConfigProblem[]): string[] {
  const [notes = [], waits = [], errors = []] = LEVELS.map((level) => problems.filter((one) => one.level === level));
  return [
    ...[...notes, ...waits, ...errors].map((problem) => `${problem.level}: ${formatJobRoutingConfigProblem(problem)}`),
    errors.length + waits.length === 0
      ? 'The options and the job routing files are valid.'
      : `${pluralise(errors.length, 'error')}, and ${pluralise(waits.length, 'rule')} that this node cannot apply. Affected jobs will wait.`,
  ];
}
