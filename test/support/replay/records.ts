/** Reads and writes `requests.tsv` and `shapes.tsv` of a release. Responses with the same shape share one line. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RELEASE_RECORDS_FOLDER } from '../releases/interface.js';
import type { ResponseShape, ResponseSummary } from './outcomes.js';
import { parseReplayStep, type ReplayStep } from './steps.js';

export interface RecordedHttpExchange {
  step: ReplayStep;
  /** Response summaries, by caller. */
  outcomes: Map<string, ResponseSummary>;
}

export function writeRecordedExchanges(release: string, exchanges: readonly RecordedHttpExchange[]): void {
  const labels = new Map<string, string>();
  const requests = exchanges.map(({ step, outcomes }) => {
    const cells = Array.from(outcomes, ([caller, { status, shape, showsPrivateText }]) => {
      const fields = formatShape(shape);
      if (!labels.has(fields)) labels.set(fields, `#${labels.size + 1}`);
      return `${caller} ${status} ${labels.get(fields)}${showsPrivateText ? ' private' : ''}`;
    });
    return [step.text, ...cells];
  });
  const shapes = Array.from(labels, ([fields, label]) => [label, fields]);
  writeTable(release, 'requests.tsv', requests);
  writeTable(release, 'shapes.tsv', shapes);
}

export function readRecordedExchanges(release: string): RecordedHttpExchange[] {
  const shapes = new Map(readTable(release, 'shapes.tsv').map(([label, ...fields]) => [label, parseShape(fields)]));
  return readTable(release, 'requests.tsv').map(([text = '', ...cells]) => {
    const outcomes = cells.map((cell): [string, ResponseSummary] => {
      const [caller = '', status, label, flag] = cell.split(' ');
      const shape = shapes.get(label);
      if (shape === undefined) throw new Error(`shapes.tsv of ${release} has no line ${label}`);
      return [caller, { status: Number(status), shape, showsPrivateText: flag === 'private' }];
    });
    return { step: parseReplayStep(text), outcomes: new Map(outcomes) };
  });
}

function formatShape(shape: ResponseShape): string {
  const fields = [...shape].sort(([a], [b]) => (a < b ? -1 : 1));
  return fields.map(([path, types]) => `${path}:${[...types].sort().join('|')}`).join('\t');
}

function parseShape(fields: string[]): ResponseShape {
  return new Map(
    fields.map((field) => {
      const colon = field.lastIndexOf(':');
      return [field.slice(0, colon), new Set(field.slice(colon + 1).split('|'))];
    }),
  );
}

function writeTable(release: string, file: string, rows: string[][]): void {
  // A release's record is its compatibility contract, so an existing file is never replaced.
  writeFileSync(join(RELEASE_RECORDS_FOLDER, release, file), rows.map((row) => `${row.join('\t')}\n`).join(''), {
    flag: 'wx',
  });
}

function readTable(release: string, file: string): string[][] {
  const text = readFileSync(join(RELEASE_RECORDS_FOLDER, release, file), 'utf8');
  return text
    .trimEnd()
    .split('\n')
    .map((line) => line.split('\t'));
}
