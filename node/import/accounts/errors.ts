/** Errors of importing users. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const userImportErrors = defineErrors('import', {
  'bad-mapping': {
    kind: 'bad-request',
    say: 'The mapping file cannot be used: {problems}',
    mend: 'Correct these entries and run the command again.',
    isList: true,
  },
});

const PROBLEMS_SHOWN_MAX = 20;

/** @throws `import/bad-mapping` if there are any problems */
export function rejectMappingProblems(problems: readonly string[]): void {
  if (problems.length === 0) return;
  const more = problems.length - PROBLEMS_SHOWN_MAX;
  const lines = [...problems.slice(0, PROBLEMS_SHOWN_MAX), ...(more > 0 ? [`and ${more} more`] : [])];
  throw userImportErrors('bad-mapping', { problems: lines.map((line) => `\n- ${line}`).join('') });
}
