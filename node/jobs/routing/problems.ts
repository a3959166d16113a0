/** Errors in the routing files, and the exception that aborts routing for one job. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const routingErrors = defineErrors('routing', {
  unreadable: {
    kind: 'bad-request',
    say: 'The job routing file {file} cannot be read: {reason}.',
    mend: 'Check the path in jobs.conf, jobs.tpv or tpv_config_files, and that the node may read the file.',
  },
  malformed: {
    kind: 'bad-request',
    say: 'The job routing file {file} is invalid: {reason}.',
    mend: "Correct the file. It must be YAML, in the format of Galaxy's job_conf.yml or of TPV rules.",
  },
});

export interface Place {
  file: string;
  line?: number;
  entity: string;
}

export interface RoutingProblem extends Place {
  message: string;
  /**
   * `error`: invalid. `waits`: valid in Galaxy but unsupported. Both make the affected jobs wait; a `note` does not.
   */
  level: 'error' | 'waits' | 'note';
}

export function placeText({ file, line, entity }: Place): string {
  return `${entity} (${file}${line === undefined ? '' : `:${line}`})`;
}

export function problemText(problem: Place & { message: string }): string {
  return `${placeText(problem)}: ${problem.message}`;
}

/**
 * Aborts routing for a job; caught in routing.ts. Not an `Error`, because capturing a stack trace for each of 100,000
 * waiting jobs would cost more than routing them.
 */
export class Halt {
  constructor(
    readonly is: 'waits' | 'fails',
    readonly reason: string,
  ) {}
}

export function waitsFor(place: Place, message: string): Halt {
  return new Halt('waits', problemText({ ...place, message }));
}

export class Problems {
  private readonly found = new Map<string, RoutingProblem>();

  /** Records a problem. Duplicates, such as one inherited by many entities, are reported once. */
  add(level: RoutingProblem['level'], place: Place, message: string): RoutingProblem {
    const problem = { ...place, message, level };
    this.found.set(problemText(problem), problem);
    return problem;
  }

  list(): RoutingProblem[] {
    return [...this.found.values()];
  }
}
