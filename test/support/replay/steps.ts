/** The line format of the request scenario and of a release's recorded requests. test/data/README.md describes it. */

export interface ReplayStep {
  /** The line that the step was parsed from. */
  text: string;
  callers: string[];
  method: string;
  path: string;
  body: string | undefined;
  /** Variables that are set from the last caller's response, each with the path of its field. */
  saves: [variable: string, field: string][];
  headers: [name: string, value: string][];
  /** The request is repeated until these fields match these patterns. */
  until: [field: string, pattern: string][];
  /** Whether the caller's jobs are expected to stay queued, so that the next step does not wait for them. */
  leavesJobsQueued: boolean;
  /** Limits the recorded fields, where keys are data or depend on the machine. */
  only: RegExp | undefined;
  /** Records only whether the gzip archive in the body has this text. */
  contains: string | undefined;
  /** The first release that serves the request, where the route table does not show that. */
  since: string | undefined;
}

/**
 * Named groups of callers. The one expected to succeed comes last, so that the others see the state before its change.
 */
const GROUPS: Record<string, string[]> = {
  all: ['anonymous', 'other', 'admin', 'owner'],
  users: ['anonymous', 'other', 'owner'],
  admins: ['anonymous', 'other', 'admin'],
  operators: ['public', 'operator'],
};

/** Returns the method and the path as they are recorded, for example `GET /api/jobs/$job`. */
export function describeRequest({ method, path }: Pick<ReplayStep, 'method' | 'path'>): string {
  return `${method} ${path}`;
}

export function parseReplayStep(text: string): ReplayStep {
  const [request = '', ...clauses] = text.split(' | ');
  const [callers, method, path, ...body] = request.split(' ');
  const isKnown = (clause: string) => /^((save|header|until) [^=]+=|(only|contains|since) |queued$)/.test(clause);
  if (!callers || !method || !path || !clauses.every(isKnown)) throw new Error(`This line is not a step: ${text}`);
  const argumentsOf = (keyword: string) =>
    clauses.filter((clause) => clause.startsWith(`${keyword} `)).map((clause) => clause.slice(keyword.length + 1));
  const pairsOf = (keyword: string) => argumentsOf(keyword).map((pair) => pair.split(/=(.*)/, 2) as [string, string]);
  const [only] = argumentsOf('only');
  return {
    text,
    callers: GROUPS[callers] ?? callers.split(','),
    method,
    path,
    body: body.join(' ') || undefined,
    saves: pairsOf('save'),
    headers: pairsOf('header'),
    until: pairsOf('until'),
    leavesJobsQueued: clauses.includes('queued'),
    only: only === undefined ? undefined : new RegExp(only),
    contains: argumentsOf('contains')[0],
    since: argumentsOf('since')[0],
  };
}

/**
 * Parses a request scenario, which may have comments, indented continuation lines, and alternatives such as
 * `<GET|PUT>`.
 */
export function parseScenario(text: string): ReplayStep[] {
  return joinContinuedLines(text).flatMap(expandAlternatives).map(parseReplayStep);
}

/** Returns the lines of a scenario without its comments. An indented line continues the previous one. */
export function joinContinuedLines(text: string): string[] {
  const lines = text.replaceAll(/\n +/g, ' ').split('\n');
  return lines.filter((line) => line !== '' && !line.startsWith('#'));
}

export function expandAlternatives(line: string): string[] {
  const [group, choices] = /<([^<>]*)>/.exec(line) ?? [];
  if (group === undefined || choices === undefined) return [line];
  return choices.split('|').flatMap((choice) => expandAlternatives(line.replace(group, () => choice.trim())));
}
