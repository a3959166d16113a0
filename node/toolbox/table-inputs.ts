/**
 * Says which inputs of the bundled tools split lines at tabs, and so get a clean copy of a table in another dialect.
 * Other tools get the user's bytes, because they may read the dialect themselves, as R's `read.table` does.
 */
import type { JsonObject } from '../../protocol/account/entry.js';

export interface TableInput {
  /** Parameter values that apply to the clean copy instead of the user's. */
  parameters?: JsonObject;
  /** Whether rows are matched by their position, so that one whose cells are all missing must stay. */
  isPositional?: boolean;
}

/** `delimiter` is that of the dataset. */
type TableInputFinder = (state: JsonObject, delimiter: string) => TableInput | undefined;

/** For a tool that asks for the delimiter: the user may choose the tab or the file's own, which the copy lacks. */
function byDelimiter(name: string, tab: string, own: Record<string, string>): TableInputFinder {
  return (state, delimiter) => {
    const chosen = state[name] ?? tab;
    if (chosen === tab) return {};
    // "Comma" stands for any CSV file where the form has no semicolon.
    const isOwn = chosen === own[delimiter] || (delimiter === ';' && !own[';'] && chosen === own[',']);
    return isOwn ? { parameters: { [name]: tab } } : undefined;
  };
}

/** The tools whose parameters decide whether they split lines at tabs. */
const COLUMN_TOOLS: Readonly<Record<string, TableInputFinder>> = {
  Cut1: byDelimiter('delimiter', 'T', { ',': 'C', ' ': 'Sp' }),
  Count1: byDelimiter('delim', 'T', { ',': 'C', ' ': 'Sp' }),
  ChangeCase: byDelimiter('delimiter', 'TAB', { ',': 'COMMA', ' ': 'SPACE' }),
  'Convert characters1': byDelimiter('convert_from', 'T', { ',': 'C', ';': 'Sc', ' ': 's' }),
  Paste1: ({ delimiter = 'T' }) => (delimiter === 'T' ? { isPositional: true } : undefined),
  trimmer: ({ col }) => (Number(col) > 0 ? {} : undefined),
};

/** The bundled tools whose output has an empty row only where an input has one. */
export const LINE_COPYING_TOOLS: ReadonlySet<string> = new Set([
  ...['cat', 'cat1', 'Paste1', 'Grep1', 'random_lines1'],
  ...['head', 'tail1', 'Remove beginning1', 'Show beginning1', 'Show tail1'],
]);

/** Returns how an input of a bundled tool reads a table, or undefined if it reads whole lines. */
export function findTableInput(
  tool: string,
  formats: readonly string[],
  state: JsonObject,
  delimiter: string,
): TableInput | undefined {
  if (Object.hasOwn(COLUMN_TOOLS, tool)) return COLUMN_TOOLS[tool]?.(state, delimiter);
  return formats.includes('tabular') && !formats.includes('txt') && !tool.startsWith('CONVERTER_') ? {} : undefined;
}
