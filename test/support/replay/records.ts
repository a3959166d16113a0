/** Reads and writes `requests.tsv` and `shapes.tsv` of a release. Responses with the same shape share one line. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RECORDS } from '../releases/interface.js';
import type { Outcome, Shape } from './outcomes.js';
import { parseStep, type Step } from './steps.js';

export interface Exchange {
  step: Step;
  /** Response summaries, by caller. */
  outcomes: Map<string, Outcome>;
}

export function writeExchanges(release: string, exchanges: readonly Exchange[]): void {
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

export function readExchanges(release: string): Exchange[] {
  const shapes = new Map(readTable(release, 'shapes.tsv').map(([label, ...fields]) => [label, parseShape(fields)]));
  return readTable(release, 'requests.tsv').map(([text = '', ...cells]) => {
    const outcomes = cells.map((cell): [string, Outcome] => {
      const [caller = '', status, label, flag] = cell.split(' ');
      const shape = shapes.get(label);
      if (shape === undefined) throw new Error(`shapes.tsv of ${release} has no line ${label}`);
      return [caller, { status: Number(status), shape, showsPrivateText: flag === 'private' }];
    });
    return { step: parseStep(text), outcomes: new Map(outcomes) };
  });
}

function formatShape(shape: Shape): string {
  const fields = [...shape].sort(([a], [b]) => (a < b ? -1 : 1));
  return fields.map(([path, types]) => `${path}:${[...types].sort().join('|')}`).join('\t');
}

function parseShape(fields: string[]): Shape {
  return new Map(
    fields.map((field) => {
      const colon = field.lastIndexOf(':');
      return [field.slice(0, colon), new Set(field.slice(colon + 1).split('|'))];
    }),
  );
}

function writeTable(release: string, file: string, rows: string[][]): void {
  // A release's record is its compatibility contract, so an existing file is never replaced.
  writeFileSync(join(RECORDS, release, file), rows.map((row) => `${row.join('\t')}\n`).join(''), { flag: 'wx' });
}

function readTable(release: string, file: string): string[][] {
  const text = readFileSync(join(RECORDS, release, file), 'utf8');
  return text
    .trimEnd()
    .split('\n')
    .map((line) => line.split('\t'));
}
