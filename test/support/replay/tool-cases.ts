/** The line format of test/data/tool-cases.txt and of a release's recorded tool runs. test/data/README.md describes it. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { joinContinuedLines } from './steps.js';

export interface ToolCase {
  /** The line that the case was parsed from. */
  text: string;
  toolId: string;
  /** Absent in most cases, as in most programs' requests. */
  version: string | undefined;
  /** The first release that accepts the case, if an earlier one has the tool. */
  since: string | undefined;
  parameters: [name: string, value: string][];
}

export function parseToolCase(text: string): ToolCase {
  const [toolId = '', ...clauses] = text.split(' | ');
  const isParameter = (clause: string) => /^[\w|]+=/.test(clause);
  if (!clauses.every((clause) => isParameter(clause) || /^(version|since) /.test(clause))) {
    throw new Error(`This line is not a tool case: ${text}`);
  }
  const argumentOf = (keyword: string) => clauses.find((clause) => clause.startsWith(`${keyword} `))?.split(' ')[1];
  return {
    text,
    toolId,
    version: argumentOf('version'),
    since: argumentOf('since'),
    parameters: clauses.filter(isParameter).map((clause) => clause.split(/=(.*)/, 2) as [string, string]),
  };
}

export function parseToolCases(text: string): ToolCase[] {
  return joinContinuedLines(text).map(parseToolCase);
}

/** Returns the ids of a package's bundled tools, including the hidden ones. */
export function listBundledTools(packageFolder: string): string[] {
  const folder = join(packageFolder, 'node/toolbox/tools');
  const ids = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.xml'))
    .flatMap((path) => /<tool\s[^>]*?\bid="([^"]+)"/.exec(readFileSync(join(folder, path), 'utf8'))?.[1] ?? []);
  return [...new Set(ids)].sort();
}
