/**
 * Reads and writes a release's `requests.tsv`, `responses.tsv`, `tools.tsv`, `jobs.tsv` and `volunteer.tsv`. A response's
 * larger objects are stored once each, under a label that is derived from their content.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RELEASE_RECORDS_FOLDER } from '../releases/interface.js';
import type { ResponseSummary } from './outcomes.js';
import type { JsonObject, JsonValue } from './paths.js';
import { parseReplayStep, type ReplayStep } from './steps.js';
import { parseToolCase, type ToolCase } from './tool-cases.js';

export interface RecordedHttpExchange {
  step: ReplayStep;
  /** Response summaries, by caller. */
  outcomes: Map<string, ResponseSummary>;
}

export interface RecordedToolRun {
  toolCase: ToolCase;
  result: JsonValue;
}

export interface RecordedVolunteer {
  features: string[];
  /** Each volunteer case's result by its name. */
  results: Map<string, JsonObject>;
}

/** Shorter objects stay inside their parent's line. */
const SHARED_OBJECT_CHARS_MIN = 200;
const LABEL = /^#[0-9a-f]{8}$/;

export function writeRecordedExchanges(release: string, exchanges: readonly RecordedHttpExchange[]): void {
  const labels = new Map<string, string>();
  const labelOf = (json: string) => {
    if (!labels.has(json)) labels.set(json, `#${createHash('sha256').update(json).digest('hex').slice(0, 8)}`);
    return labels.get(json) as string;
  };
  const format = (value: JsonValue): string =>
    JSON.stringify(value, (_key, part: JsonValue) => {
      if (part === value || typeof part !== 'object' || part === null) return part;
      const json = format(part);
      return json.length < SHARED_OBJECT_CHARS_MIN ? JSON.parse(json) : labelOf(json);
    });
  const requests = exchanges.map(({ step, outcomes }) => [
    step.text,
    ...Array.from(outcomes, ([caller, { status, mediaType, body, showsPrivateText }]) =>
      [caller, status, labelOf(format(body)), mediaType, showsPrivateText && 'private'].filter(Boolean).join(' '),
    ),
  ]);
  writeTable(release, 'requests.tsv', requests);
  writeTable(
    release,
    'responses.tsv',
    Array.from(labels, ([json, label]) => [label, json]),
  );
}

export function readRecordedExchanges(release: string): RecordedHttpExchange[] {
  const lines = new Map(readTable(release, 'responses.tsv').map(([label = '', json = '']) => [label, json]));
  const parse = (label: string): JsonValue => {
    const json = lines.get(label);
    if (json === undefined) throw new Error(`responses.tsv of ${release} has no line ${label}`);
    return JSON.parse(json, (_key, part) => (typeof part === 'string' && LABEL.test(part) ? parse(part) : part));
  };
  return readTable(release, 'requests.tsv').map(([text = '', ...cells]) => {
    const outcomes = cells.map((cell): [string, ResponseSummary] => {
      const [caller = '', status, label = '', ...flags] = cell.split(' ');
      const mediaType = flags.find((flag) => flag !== 'private');
      const showsPrivateText = flags.includes('private');
      return [caller, { status: Number(status), mediaType, body: parse(label), showsPrivateText }];
    });
    return { step: parseReplayStep(text), outcomes: new Map(outcomes) };
  });
}

export function writeRecordedToolRuns(release: string, runs: readonly RecordedToolRun[]): void {
  const rows = runs.map(({ toolCase, result }) => [toolCase.text, JSON.stringify(result)]);
  writeTable(release, 'tools.tsv', rows);
}

export function readRecordedToolRuns(release: string): RecordedToolRun[] {
  return readTable(release, 'tools.tsv').map(([text = '', json = '']) => ({
    toolCase: parseToolCase(text),
    result: JSON.parse(json),
  }));
}

/** Takes each job case's result by its text. */
export function writeRecordedJobs(release: string, results: ReadonlyMap<string, JsonObject>): void {
  const rows = Array.from(results, ([text, result]) => [text, JSON.stringify(result)]);
  writeTable(release, 'jobs.tsv', rows);
}

export function readRecordedJobs(release: string): Map<string, JsonObject> {
  return new Map(readTable(release, 'jobs.tsv').map(([text = '', json = '']) => [text, JSON.parse(json)]));
}

export function writeRecordedVolunteer(release: string, { features, results }: RecordedVolunteer): void {
  const rows = Array.from(results, ([name, result]) => [name, JSON.stringify(result)]);
  writeTable(release, 'volunteer.tsv', [features, ...rows]);
}

export function readRecordedVolunteer(release: string): RecordedVolunteer {
  const [features = [], ...rows] = readTable(release, 'volunteer.tsv');
  return { features, results: new Map(rows.map(([name = '', json = '']) => [name, JSON.parse(json)])) };
}

export function hasRecord(release: string, file: string): boolean {
  return existsSync(join(RELEASE_RECORDS_FOLDER, release, file));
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
