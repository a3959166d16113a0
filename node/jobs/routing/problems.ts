/** What can be wrong with the administrator's files, and how a decision about one job is given up. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const routingErrors = defineErrors('routing', {
  unreadable: {
    kind: 'bad-request',
    say: '{file}, which says where jobs go, cannot be read: {reason}.',
    mend: 'Check the path in jobs.conf, jobs.tpv or tpv_config_files, and that the node may read the file.',
  },
  malformed: {
    kind: 'bad-request',
    say: '{file}, which says where jobs go, cannot be used: {reason}.',
    mend: 'Mend the file; it is YAML, as job_conf.yml or the rules of TPV are in Galaxy.',
  },
});

export interface Place {
  file: string;
  line?: number;
  entity: string;
}

export interface RoutingProblem extends Place {
  message: string;
  /** `error`: a mistake. `waits`: right for Galaxy, and not done here. Both hold the jobs that they touch; a `note` holds none. */
  level: 'error' | 'waits' | 'note';
}

export function placeText({ file, line, entity }: Place): string {
  return `${entity} (${file}${line === undefined ? '' : `:${line}`})`;
}

export function problemText(problem: Place & { message: string }): string {
  return `${placeText(problem)}: ${problem.message}`;
}

/**
 * Thrown wherever a decision cannot go on, and caught in routing.ts. It is no `Error`, because a stack trace for each
 * of 100,000 waiting jobs would cost more than deciding about them.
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

  /** What many entities inherit is said once. */
  add(level: RoutingProblem['level'], place: Place, message: string): RoutingProblem {
    const problem = { ...place, message, level };
    this.found.set(problemText(problem), problem);
    return problem;
  }

  list(): RoutingProblem[] {
    return [...this.found.values()];
  }
}
