/** Matches the differences that a replay found to the lists that explain them. */

export interface ReplayChange {
  /** A request such as `GET /api/jobs/$job`, or the line of a tool case or job case. */
  step: string;
  caller: string;
  /** Starts with the path of the field, or with `status`. */
  change: string;
}

/** Selects changes by step and field. Text must equal the change, and a pattern must match all of it. */
export type ChangeSelector = ({ request: RegExp } | { toolCase: RegExp } | { jobCase: RegExp }) & {
  releases: readonly string[];
  /** All callers, if absent. Required for a change of access. */
  callers?: string[];
  changes: (string | RegExp)[];
  note: string;
};

export interface ChangeReview {
  /** Changes that no selector matches. */
  unexplained: ReplayChange[];
  /** The listed changes that did not occur. */
  unused: string[];
}

const ACCESS_CHANGE = /^(denied access is allowed|private text is shown)/;

export function reviewChanges(
  changes: readonly ReplayChange[],
  selectors: readonly ChangeSelector[],
  { release, kind }: { release: string; kind: 'request' | 'toolCase' | 'jobCase' },
): ChangeReview {
  const unexplained = new Set(changes);
  const unused: string[] = [];
  for (const selector of selectors.filter((one) => kind in one && one.releases.includes(release))) {
    const steps =
      'request' in selector ? selector.request : 'toolCase' in selector ? selector.toolCase : selector.jobCase;
    const candidates = changes.filter(
      ({ step, caller, change }) =>
        steps.test(step) && (selector.callers?.includes(caller) ?? !ACCESS_CHANGE.test(change)),
    );
    for (const listed of selector.changes) {
      const whole = typeof listed === 'string' ? undefined : new RegExp(`^(?:${listed.source})$`, 's');
      const matches = candidates.filter(({ change }) => whole?.test(change) ?? change === listed);
      if (matches.length === 0) unused.push(`${steps}: ${listed}`);
      for (const match of matches) unexplained.delete(match);
    }
  }
  return { unexplained: [...unexplained], unused };
}
