/**
 * Runs the test files that spawn many processes first. A worker's memory grows with each file, and spawning gets slower
 * in proportion.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const FORKING = /\/test\/(unit|integration)\/(node\/(jobs|toolbox|workflows\/invocations)|upgrade|docs|bin)\//;

export class ForkingTestsFirstSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const isForking = ({ moduleId }: TestSpecification) => FORKING.test(moduleId);
    return [...sorted.filter(isForking), ...sorted.filter((file) => !isForking(file))];
  }
}
