/** Adds what archives lack to the outcome of an imported job: metrics, messages, and the end of unfinished work. Pure. */
import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { clipText, getJsonByteLength } from '../../data/datasets/outcome-size.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { GalaxyRow } from '../source/database.js';
import { getText, tryReadJsonColumn } from './row-values.js';

const METRICS_BYTES_MAX = 8 * 1024;
const MESSAGES_MAX = 20;
/** Galaxy's states after which a job has no other result. */
const FINAL_STATES = new Map<unknown, JobOutcome['state']>([
  ['ok', 'ok'],
  ['error', 'error'],
  ['failed', 'error'],
  ['deleted', 'deleted'],
  ['deleting', 'deleted'],
  ['deleted_new', 'deleted'],
  ['stopped', 'stopped'],
  ['skipped', 'skipped'],
]);
const LEVEL_NAMES: Record<string, string> = { 1: 'log', 1.1: 'qc', 2: 'warning', 3: 'fatal', 4: 'fatal_oom' };
/** The API derives these metrics from the outcome's times. */
const TIME_METRICS = new Set(['start_epoch', 'end_epoch', 'runtime_seconds']);
/** These names have a meaning in the outcomes that nodes write. */
const RESERVED_METRICS = new Set([
  'node',
  'runner',
  'environment',
  'external_id',
  'volunteer',
  'volunteer_check',
  'tool_varies',
]);

const WAITING = 'This job was not finished on the old Galaxy server. Its result will be imported later.';
const ABANDONED = 'This job was not finished when the old Galaxy server was replaced. Run it again.';

export function isFinishedJob({ state }: GalaxyRow): boolean {
  return FINAL_STATES.has(state);
}

/** Returns the whole text of a stream: the tool's, then that of Galaxy's own commands around the tool. */
export function getJobStream(job: GalaxyRow, stream: 'stdout' | 'stderr'): string {
  return [job[`tool_${stream}`], job[`job_${stream}`]].filter(Boolean).join('\n');
}

/** Returns the state and the messages of a job. `onClipped` receives the name of what did not fit. */
export function describeJobEnd(
  job: GalaxyRow,
  isFinalRun: boolean,
  onClipped: (what: string) => void,
): Pick<JobOutcome, 'state' | 'message' | 'matchedRules' | 'unable'> {
  const state = FINAL_STATES.get(job.state);
  // An outcome keeps every node from running the job, and any real one outranks one that is `unable`.
  if (state === undefined)
    return { state: 'error', ...(isFinalRun ? { message: ABANDONED } : { message: WAITING, unable: true }) };
  const parsed = tryReadJsonColumn(job.job_messages);
  const messages = Array.isArray(parsed) ? parsed.map((one) => (isObject(one) ? one : { desc: String(one) })) : [];
  if (parsed === undefined || messages.length > MESSAGES_MAX) onClipped('messages');
  const clip = (value: unknown, chars = 512) => {
    const text = String(value ?? '');
    if (text.length > chars) onClipped('messages');
    return clipText(text, chars);
  };
  const matchedRules = messages.slice(0, MESSAGES_MAX).map((one: JsonObject) => ({
    level: LEVEL_NAMES[String(one.error_level)] ?? 'log',
    text: clip(one.desc),
    description: clip(one.code_desc),
    ...(one.stream != null && { stream: clip(one.stream, 20), match: clip(one.match) }),
  }));
  const texts = [...matchedRules.map(({ text }) => text), state === 'ok' ? undefined : getText(job.info)];
  const message = clip([...new Set(texts)].filter(Boolean).join('\n'), 4096);
  return { state, ...(message !== '' && { message }), ...(matchedRules.length > 0 && { matchedRules }) };
}

/** Returns the metrics, and the times of the run if Galaxy measured them. */
export function describeJobMetrics(
  rows: readonly GalaxyRow[],
  onClipped: (what: string) => void,
): Partial<Pick<JobOutcome, 'metrics' | 'startedAt' | 'endedAt'>> {
  const metrics = new Map<string, string | number>();
  const times = new Map<string, number>();
  let bytes = 0;
  for (const { plugin, metric_name: given, metric_value: value } of rows) {
    if (value == null || typeof value === 'boolean') continue;
    const name = String(given);
    if (plugin === 'core' && TIME_METRICS.has(name)) {
      if (Number(value) > 0) times.set(name, Math.round(Number(value) * 1000));
      continue;
    }
    const key = RESERVED_METRICS.has(name) || metrics.has(name) ? `${plugin}_${name}` : name;
    const size = getJsonByteLength([key, value]);
    if (bytes + size > METRICS_BYTES_MAX) {
      onClipped('metrics');
      continue;
    }
    bytes += size;
    metrics.set(key, value);
  }
  const [startedAt, endedAt] = [times.get('start_epoch'), times.get('end_epoch')];
  const hasTimes = Number.isSafeInteger(startedAt) && Number.isSafeInteger(endedAt);
  return {
    ...(metrics.size > 0 && { metrics: Object.fromEntries(metrics) }),
    ...(hasTimes && { startedAt: startedAt as number, endedAt: endedAt as number }),
  };
}
