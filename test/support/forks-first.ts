/**
 * The order of test files. A worker of the unit tests grows with each file, and starting a process costs time in proportion to
 * the memory of its parent. So the tests that start many come first.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const FORKING = /\/test\/(unit|integration)\/(node\/(jobs|toolbox|workflows\/invocations)|upgrade|docs|bin)\//;

export class ForksFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const isForking = ({ moduleId }: TestSpecification) => FORKING.test(moduleId);
    return [...sorted.filter(isForking), ...sorted.filter((file) => !isForking(file))];
  }
}
