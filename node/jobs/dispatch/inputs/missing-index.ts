/**
 * Finds a command that would get the text `None` as the path of an index. Many programs then read no data and still
 * succeed. A wrapper that tests for the index is left alone.
 */
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import type { RenderedJobCommand } from '../../../toolbox/tool.js';

export interface MissingIndex {
  dataset: string;
  /** The parameter that has the dataset, without the numbers of repeats. */
  parameter?: string | undefined;
  /** Galaxy's name of the metadata field. */
  name: string;
}

type RenderedTexts = Pick<RenderedJobCommand, 'script' | 'configFiles' | 'environment'>;

const STAND_IN_PATH = '/stand-in-for-a-missing-index';
const SHELL_TEST = new RegExp(String.raw`(?:\[|\btest) [^\]\n;&|]{0,200}${STAND_IN_PATH}`);
/** Each costs one rendering, and a job can have thousands of inputs. */
const CHECKED_INDEXES_MAX = 20;

/**
 * A template that tests for an index gives another command once it has one. Otherwise only the path changes.
 * @param renderWith Renders the command as if that index were at the path
 */
export function findUntestedIndex<T extends MissingIndex>(
  command: RenderedTexts,
  missing: readonly T[],
  renderWith: (index: T, path: string) => RenderedTexts,
): T | undefined {
  const text = missing.length > 0 ? joinTexts(command) : '';
  if (!text.includes('None')) return undefined;
  // The inputs of one parameter pass through the same part of the template, so each parameter's first is checked.
  const firsts = [...Map.groupBy(missing, ({ parameter, name }) => `${parameter} ${name}`).values()].flatMap(
    ([first]) => first ?? [],
  );
  return [...new Set([...missing.slice(0, CHECKED_INDEXES_MAX), ...firsts])].find((index) => {
    try {
      const other = joinTexts(renderWith(index, STAND_IN_PATH));
      return other !== text && !SHELL_TEST.test(other) && other.replaceAll(STAND_IN_PATH, 'None') === text;
    } catch (error) {
      // The template has tried to read the stand-in, which it did not do without an index.
      if (isDomainError(error)) return false;
      throw error;
    }
  });
}

function joinTexts({ script, configFiles, environment }: RenderedTexts): string {
  return [script, ...configFiles.map(({ text }) => text), ...Object.values(environment)].join('\n');
}
