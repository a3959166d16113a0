/** Errors in the routing files, and the exception that aborts routing for one job. */
import { defineErrors } from '../../../protocol/runtime/errors.js';
import { type ConfigFilePlace, formatConfigProblem } from '../../formats/config-problems.js';

export const jobRoutingErrors = defineErrors('routing', {
  unreadable: {
    kind: 'bad-request',
    say: 'The job routing file {file} cannot be read: {reason}.',
    mend: 'Check the path in jobs.conf, jobs.tpv or tpv_config_files, and that the node may read the file.',
  },
  malformed: {
    kind: 'bad-request',
    say: 'The job routing file {file} is invalid: {reason}.',
    mend: "Correct the file. It must have the format of Galaxy's job_conf.yml or job_conf.xml, or of TPV rules.",
  },
});

export {
  type ConfigFilePlace as JobRoutingFileLocation,
  type ConfigFileProblem as JobRoutingConfigProblem,
  ConfigProblemCollector as JobRoutingProblemCollector,
  formatConfigPlace as formatJobRoutingFileLocation,
  formatConfigProblem as formatJobRoutingConfigProblem,
} from '../../formats/config-problems.js';

/**
 * Aborts routing for a job; caught in routing.ts. Not an `Error`, because capturing a stack trace for each of 100,000
 * waiting jobs would cost more than routing them.
 */
export class JobRoutingAbort {
  constructor(
    readonly is: 'waits' | 'fails',
    readonly reason: string,
  ) {}
}

export function routingBlockedError(place: ConfigFilePlace, message: string): JobRoutingAbort {
  return new JobRoutingAbort('waits', formatConfigProblem({ ...place, message }));
}
