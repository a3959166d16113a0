/** Decides whether the administrator has accepted what keeps an import from matching. Pure. */
import { importRunErrors } from './errors.js';
import { IMPORT_RULES } from './rules.js';

/** Numbers by kind. A finding's kind is its rule, unless it states another. */
export type DifferenceCounts = Record<string, number>;

const KINDS_WITHOUT_RULE = ['index-missing', 'extra-files-missing'];
/** One of these stands for any number of rows, which the report does not list. */
const UNLISTED_KINDS = ['table-changed', 'unit-failed', 'withdrawals-skipped'];

/** @throws `import/unknown-kind` */
export function assertKnownKinds(accepted: DifferenceCounts): void {
  const kind = Object.keys(accepted).find(
    (one) => !Object.hasOwn(IMPORT_RULES, one) && !KINDS_WITHOUT_RULE.includes(one),
  );
  if (kind !== undefined) throw importRunErrors('unknown-kind', { kind });
}

export function addDifferences(a: DifferenceCounts, b: DifferenceCounts): DifferenceCounts {
  return { ...a, ...Object.fromEntries(Object.entries(b).map(([kind, count]) => [kind, count + (a[kind] ?? 0)])) };
}

/** Returns a clause for each kind that occurs more often than was accepted. */
export function listUnacceptedDifferences(found: DifferenceCounts, accepted: DifferenceCounts): string[] {
  return Object.entries(found)
    .filter(([kind, count]) => count > (accepted[kind] ?? 0))
    .map(([kind, count]) => `${count} × ${kind} (${accepted[kind] ?? 'none'} accepted)`);
}

/** Returns undefined if the report does not show what accepting would lose. */
export function formatAcceptFlags(found: DifferenceCounts): string | undefined {
  if (UNLISTED_KINDS.some((kind) => found[kind])) return undefined;
  return Object.entries(found)
    .map(([kind, count]) => `--accept ${kind}=${count}`)
    .join(' ');
}
