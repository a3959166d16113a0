/**
 * Runs the test files that spawn many processes first. A worker's memory grows with each file, and spawning gets slower
 * in proportion. The core end-to-end files run in the order of their list.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { CORE_E2E_FILES } from './stages/e2e-lists.js';

const FORKING = /\/test\/(unit|integration)\/(node\/(jobs|toolbox|workflows\/invocations)|upgrade|docs|bin)\//;
const CORE_ORDER = Object.values(CORE_E2E_FILES).flat();

export class ForkingTestsFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return (await super.sort(files)).toSorted((a, b) => getRank(a) - getRank(b));
  }
}

function getRank({ moduleId }: TestSpecification): number {
  if (FORKING.test(moduleId)) return -1;
  const index = CORE_ORDER.findIndex((name) => moduleId.endsWith(`/test/e2e/${name}.test.ts`));
  return index < 0 ? CORE_ORDER.length : index;
}
