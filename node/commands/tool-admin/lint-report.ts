/**
 * Implements `galaxy-node tool lint`, which prints findings like a compiler: location, source line and suggested fix.
 */
import { readFileSync, statSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { type LintFinding, lintToolFile } from '../../toolbox/lint/lint.js';
import { listWrapperFiles } from '../../toolbox/wrapper/tool-folder.js';

export interface ToolLintReport {
  counts: { files: number; errors: number; warnings: number; infos: number };
  findings: LintFinding[];
}

const LINE_CHARS = 160;

/** Lints wrapper files and folders. XML files in a folder that are not wrappers are skipped. */
export async function lintToolWrappers(paths: readonly string[]): Promise<ToolLintReport> {
  const findings: LintFinding[] = [];
  const seen = new Set<string>();
  let files = 0;
  for (const path of paths) {
    const single = statSync(path).isFile();
    for (const file of single ? [resolve(path)] : await listWrapperFiles(resolve(path))) {
      const found = await lintToolFile(file);
      if (!single && found.some(({ code }) => code === 'no-tool')) continue;
      files += 1;
      for (const finding of found) {
        // Report a finding in a shared macro file only once.
        const key = JSON.stringify(finding);
        if (!seen.has(key)) findings.push(finding);
        seen.add(key);
      }
    }
  }
  const count = (level: LintFinding['level']) => findings.filter((finding) => finding.level === level).length;
  const counts = { files, errors: count('error'), warnings: count('warning'), infos: count('info') };
  return { counts, findings };
}

/** Formats a lint report. Paths inside the folder `from` are printed relative to it. */
export function formatLintReport({ counts, findings }: ToolLintReport, from: string): string[] {
  const sources = new Map<string, string[]>();
  const lines = findings.flatMap((finding) => [...findingLines(finding, from, sources), '']);
  const { files, errors, warnings, infos } = counts;
  const parts = [
    pluralise(errors, 'error'),
    pluralise(warnings, 'warning'),
    ...(infos > 0 ? [pluralise(infos, 'note')] : []),
  ];
  return [...lines, `${pluralise(files, 'wrapper')}: ${parts.join(', ')}.`];
}

function findingLines(finding: LintFinding, from: string, sources: Map<string, string[]>): string[] {
  const { level, code, file, line, column, message, mend } = finding;
  const name = relative(from, file).startsWith('..') ? file : relative(from, file) || file;
  const lines = [`${name}:${line}${column === undefined ? '' : `:${column}`}: ${level}: ${message} [${code}]`];
  const text = sourceLine(file, line, sources);
  if (text !== undefined && text.trim() !== '') {
    const plain = text.replace(/\t/g, ' ');
    const at = column === undefined ? plain.length - plain.trimStart().length : column - 1;
    // Crop a long line so that the finding's column stays visible.
    const start = at > LINE_CHARS - 20 ? at - 60 : 0;
    const gutter = String(line).padStart(5);
    lines.push(
      `${gutter} | ${plain.slice(start, start + LINE_CHARS)}`,
      `${' '.repeat(5)} | ${' '.repeat(Math.max(0, at - start))}^`,
    );
  }
  lines.push(`${' '.repeat(5)} = ${mend}`);
  return lines;
}

function sourceLine(file: string, line: number, sources: Map<string, string[]>): string | undefined {
  let lines = sources.get(file);
  if (lines === undefined) {
    try {
      lines = readFileSync(file, 'utf8').split(/\r?\n/);
    } catch {
      lines = [];
    }
    sources.set(file, lines);
  }
  return lines[line - 1];
}
