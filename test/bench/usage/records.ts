/** Generates usage records typical of a large network, where a few tools and users account for most jobs. */
import {
  toUtcDateString,
  type UsageRow,
  type UsageStatisticsRowUpsert,
  type UsageTableName,
} from '../../../protocol/ops/usage/tables.js';

const USERS = 20_000;
const TOOLS = 2000;
const NODES = 50;
const FAILURES = ['tool', 'memory', 'time', 'signal', 'disk', 'other'];

function change<T extends UsageTableName>(table: T, row: UsageRow<T>): UsageStatisticsRowUpsert {
  return Object.assign(row, { table });
}

/** A collision-free hash of a 32-bit integer. */
function hashInteger(number: number): number {
  const once = Math.imul(number ^ (number >>> 16), 0x45d9f3b);
  const twice = Math.imul(once ^ (once >>> 16), 0x45d9f3b);
  return (twice ^ (twice >>> 16)) >>> 0;
}

function hex(number: number, digits: number): string {
  const part = (salt: number) =>
    hashInteger(number + salt)
      .toString(16)
      .padStart(8, '0');
  return (part(0) + part(0x5bd1e995) + part(0x1b873593)).slice(0, digits);
}

/** Generates a usage record deterministically from its number. */
export function generateUsageRecord(number: number, at: number): UsageStatisticsRowUpsert {
  let seed = hashInteger(number);
  const random = () => {
    seed = hashInteger(seed + 1);
    return seed / 2 ** 32;
  };
  const skewed = (count: number) => Math.floor(random() ** 3 * count);
  const size = () => Math.floor(10 ** (2 + 7 * random()));
  const [id, day, user_id] = [hex(number, 20), toUtcDateString(at), hex(skewed(USERS), 12)];
  const kind = number % 500;
  if (kind === 0) return change('accounts', { id, day, user_id, event: 'made', happened_at: at, is_visitor: false });
  if (kind < 10) {
    const [workflow_id, steps] = [hex(skewed(5000), 20), 2 + skewed(40)];
    const times = { submitted_at: at, ended_at: at + 900 };
    return change('workflow_runs', { id, day, user_id, workflow_id, steps, state: 'scheduled', ...times });
  }
  if (kind < 150) {
    const event = random() < 0.25 ? 'purged' : 'made';
    const [datatype, is_copy] = [`type${skewed(150)}`, random() < 0.1];
    return change('storage', { id, day, user_id, event, happened_at: at, datatype, bytes: size(), is_copy });
  }
  const tool = skewed(TOOLS);
  const [waitMs, runMs] = [Math.floor(10 ** (1 + 5 * random())), Math.floor(10 ** (2 + 5 * random()))];
  const failure = random() < 0.08 ? (FAILURES[skewed(FAILURES.length)] ?? null) : null;
  const in_workflow = random() < 0.4;
  return change('jobs', {
    id,
    day,
    user_id,
    tool: `toolshed.example.org/repos/owner/suite_${tool % 300}/tool_${tool}`,
    tool_version: `1.${skewed(5)}.0`,
    node: `University number ${skewed(NODES)}`,
    state: failure === null ? 'ok' : 'error',
    failure,
    attempts: 1 + skewed(2),
    submitted_at: at,
    started_at: at + waitMs,
    ended_at: at + waitMs + runMs,
    wait_seconds: waitMs / 1000,
    run_seconds: runMs / 1000,
    cores: 2 ** skewed(5),
    memory_mb: 2048 * 2 ** skewed(5),
    bytes_in: size(),
    bytes_out: size(),
    is_cached: false,
    in_workflow,
    workflow_run_id: in_workflow ? hex(number - kind + 1 + (number % 9), 20) : null,
    institution: `University number ${skewed(NODES)}`,
    by_volunteer: random() < 0.1,
  });
}
