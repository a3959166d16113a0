/** Errors in the routing files, and the exception that aborts routing for one job. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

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

export interface JobRoutingFileLocation {
  file: string;
  line?: number;
  entity: string;
}

export interface JobRoutingConfigProblem extends JobRoutingFileLocation {
  message: string;
  /**
   * `error`: invalid. `waits`: valid in Galaxy but unsupported. Both make the affected jobs wait; a `note` does not.
   */
  level: 'error' | 'waits' | 'note';
}

export function formatJobRoutingFileLocation({ file, line, entity }: JobRoutingFileLocation): string {
  return `${entity} (${file}${line === undefined ? '' : `:${line}`})`;
}

export function formatJobRoutingConfigProblem(problem: JobRoutingFileLocation & { message: string }): string {
  return `${formatJobRoutingFileLocation(problem)}: ${problem.message}`;
}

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

export function routingBlockedError(place: JobRoutingFileLocation, message: string): JobRoutingAbort {
  return new JobRoutingAbort('waits', formatJobRoutingConfigProblem({ ...place, message }));
}

export class JobRoutingProblemCollector {
  private readonly found = new Map<string, JobRoutingConfigProblem>();

  /** Records a problem. Duplicates, such as one inherited by many entities, are reported once. */
  add(
    level: JobRoutingConfigProblem['level'],
    place: JobRoutingFileLocation,
    message: string,
  ): JobRoutingConfigProblem {
    const problem = { ...place, message, level };
    this.found.set(formatJobRoutingConfigProblem(problem), problem);
    return problem;
  }

  list(): JobRoutingConfigProblem[] {
    return [...this.found.values()];
  }
}
