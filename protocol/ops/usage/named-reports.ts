/** The built-in usage reports, each with its description, SQL and chart. */
import { usageStatisticsErrors } from './errors.js';
import { POOLING_REPORT_NAME, type UsageReportDescription } from './report.js';
import { firstDayOfRecentPeriod } from './tables.js';

interface Report extends UsageReportDescription {
  sql: string;
  /** Set if the report is a running total, which reads all days but shows only the requested ones. */
  isCumulative?: true;
}

type Unit = UsageReportDescription['plot']['unit'];
const bars = (x: string, unit: Unit, ...y: string[]) => ({ kind: 'bars' as const, x, y, unit });
const lines = (unit: Unit, ...y: string[]) => ({ kind: 'lines' as const, x: 'day', y, unit });

const TOP = 'LIMIT 25';
const FAILED = "count(*) FILTER (state = 'error')";
const CORE_HOURS = 'round(coalesce(sum(run_seconds * cores), 0) / 3600, 2)';
const coreHoursWhere = (where: string) => `round(coalesce(sum(seconds) FILTER (${where}), 0) / 3600, 2)`;

/** Wraps a query to fill missing days with zeros, so that charts do not interpolate. `columns` excludes `day`. */
function everyDay(sql: string, columns: string[]): string {
  return `WITH found AS MATERIALIZED (${sql}),
    days AS (SELECT unnest(generate_series(min(day), max(day), INTERVAL 1 DAY))::DATE AS day FROM found)
    SELECT day, ${columns.map((name) => `coalesce(${name}, 0) AS ${name}`).join(', ')}
    FROM days LEFT JOIN found USING (day) ORDER BY day`;
}

/** Returns SQL for the median, 95th percentile and maximum of a column, using a single sort. */
function spread(column: string, by: string, where: string, order: string): string {
  return `SELECT ${by}, jobs, round(q[1], 2) AS median_seconds, round(q[2], 2) AS p95_seconds, round(longest, 2) AS longest_seconds
    FROM (SELECT ${by}, count(*) AS jobs, quantile_cont(${column}, [0.5, 0.95]) AS q, max(${column}) AS longest
      FROM jobs WHERE ${column} IS NOT NULL AND ${where} GROUP BY ${by}) ORDER BY ${order}`;
}

const REPORTS: Report[] = [
  {
    name: 'jobs',
    title: 'Jobs by day',
    about: 'How many jobs were submitted each day, and how many of them failed?',
    plot: lines('count', 'jobs', 'failed'),
    sql: everyDay(`SELECT day, count(*) AS jobs, ${FAILED} AS failed FROM jobs GROUP BY day`, ['jobs', 'failed']),
  },
  {
    name: 'tools',
    title: 'Most used tools',
    about: 'Which 25 tools are run most often, and how much processor time do they take?',
    plot: bars('tool', 'count', 'jobs'),
    sql: `SELECT tool, count(*) AS jobs, ${CORE_HOURS} AS core_hours
      FROM jobs GROUP BY tool ORDER BY jobs DESC, tool ${TOP}`,
  },
  {
    name: 'runtime',
    title: 'Run time by tool',
    about: 'How long do the jobs of the 25 most used tools run?',
    plot: bars('tool', 'seconds', 'median_seconds', 'p95_seconds'),
    sql: spread(
      'run_seconds',
      'tool',
      `tool IN (SELECT tool FROM jobs GROUP BY tool ORDER BY count(*) DESC, tool ${TOP})`,
      'jobs DESC, tool',
    ),
  },
  {
    name: 'wait',
    title: 'Waiting time by day',
    about: 'How long did jobs wait before they started?',
    plot: lines('seconds', 'median_seconds', 'p95_seconds'),
    sql: spread('wait_seconds', 'day', 'true', 'day'),
  },
  {
    name: 'failures',
    title: 'Kinds of failure',
    about: 'Why do jobs fail?',
    plot: bars('failure', 'count', 'jobs'),
    sql: `SELECT failure, count(*) AS jobs, count(DISTINCT tool) AS tools, count(DISTINCT user_id) AS users
      FROM jobs WHERE failure IS NOT NULL GROUP BY failure ORDER BY jobs DESC, failure`,
  },
  {
    name: 'failing-tools',
    title: 'Tools that fail',
    about: 'Which 25 tools fail most often, and what share of their finished jobs is that?',
    plot: bars('tool', 'percent', 'failed_percent'),
    sql: `SELECT tool, count(*) AS jobs, ${FAILED} AS failed, round(100 * failed / count(*), 1) AS failed_percent
      FROM jobs WHERE state IN ('ok', 'error') GROUP BY tool HAVING failed > 0 ORDER BY failed DESC, tool ${TOP}`,
  },
  {
    name: 'nodes',
    title: 'Jobs by node',
    about: 'Which 100 nodes do the most work, and how long do jobs wait there?',
    plot: bars('node', 'count', 'jobs'),
    sql: `SELECT node, count(*) AS jobs, ${FAILED} AS failed, ${CORE_HOURS} AS core_hours,
        round(avg(wait_seconds), 2) AS mean_wait_seconds
      FROM jobs WHERE node IS NOT NULL GROUP BY node ORDER BY jobs DESC, node LIMIT 100`,
  },
  {
    name: 'users',
    title: 'Heaviest users',
    about: 'Which 25 users, by pseudonym, take the most processor time?',
    plot: bars('user_id', 'seconds', 'core_seconds'),
    sql: `SELECT user_id, count(*) AS jobs, round(coalesce(sum(run_seconds * cores), 0), 1) AS core_seconds
      FROM jobs WHERE user_id IS NOT NULL GROUP BY user_id ORDER BY core_seconds DESC, jobs DESC, user_id ${TOP}`,
  },
  {
    name: 'active',
    title: 'Active and new users',
    about: 'How many users ran a job each day, and how many signed up?',
    plot: lines('count', 'active_users', 'new_accounts'),
    // `list_unique` per day is faster than count(DISTINCT …), which builds one large hash table for all days.
    sql: everyDay(
      `FROM (SELECT day, list_unique(list(hash(user_id))) AS active_users FROM jobs WHERE user_id IS NOT NULL GROUP BY day) FULL JOIN
        (SELECT day, count(*) AS new_accounts FROM accounts WHERE event = 'made' AND NOT is_visitor GROUP BY day) USING (day)`,
      ['active_users', 'new_accounts'],
    ),
  },
  {
    name: 'workflows',
    title: 'Workflows by day',
    about: 'How many workflows were run each day, and how many jobs did they create?',
    plot: lines('count', 'runs', 'workflow_jobs'),
    sql: everyDay(
      `FROM (SELECT day, count(*) AS runs FROM workflow_runs GROUP BY day) FULL JOIN
        (SELECT day, count(*) AS workflow_jobs FROM jobs WHERE in_workflow GROUP BY day) USING (day)`,
      ['runs', 'workflow_jobs'],
    ),
  },
  {
    name: 'storage',
    title: 'Storage by datatype',
    about: 'Which 25 datatypes used the most storage, and how much was purged?',
    plot: bars('datatype', 'bytes', 'made_bytes', 'purged_bytes'),
    sql: `SELECT datatype, count(*) FILTER (event = 'made') AS datasets,
        coalesce(sum(bytes) FILTER (event = 'made'), 0) AS made_bytes,
        coalesce(sum(bytes) FILTER (event = 'purged'), 0) AS purged_bytes
      FROM storage WHERE NOT is_copy GROUP BY datatype ORDER BY made_bytes DESC, datatype ${TOP}`,
  },
  {
    name: 'growth',
    title: 'Growth of the data',
    about: 'How much data did users have stored at the end of each day?',
    plot: lines('bytes', 'kept_bytes'),
    isCumulative: true,
    sql: `SELECT day, sum(added_bytes) OVER (ORDER BY day) AS kept_bytes, added_bytes FROM (${everyDay(
      `SELECT day, sum(CASE event WHEN 'made' THEN bytes ELSE -bytes END) AS added_bytes
        FROM (SELECT day, event, bytes FROM storage WHERE NOT is_copy UNION ALL SELECT $today, 'made', 0) GROUP BY day`,
      ['added_bytes'],
    )})`,
  },
  {
    name: POOLING_REPORT_NAME,
    title: 'Core-hours given and received',
    about: 'How many core-hours did each institution give to others, receive from others, and get from its volunteers?',
    plot: bars('institution', 'count', 'given_core_hours', 'received_core_hours', 'volunteer_core_hours'),
    sql: `WITH work AS MATERIALIZED (
        SELECT node, institution AS owner, by_volunteer, sum(run_seconds * cores) AS seconds
        FROM jobs WHERE node IS NOT NULL AND run_seconds * cores > 0 GROUP BY ALL),
      sides AS (SELECT node AS name, true AS ran, * FROM work UNION ALL SELECT owner, false, * FROM work WHERE owner <> node)
      SELECT name AS institution, ${coreHoursWhere('ran AND owner <> node')} AS given_core_hours,
        ${coreHoursWhere('NOT ran')} AS received_core_hours,
        ${coreHoursWhere('ran AND by_volunteer')} AS volunteer_core_hours,
        ${coreHoursWhere('ran AND owner = node')} AS own_core_hours
      FROM sides GROUP BY name
      ORDER BY given_core_hours + received_core_hours + volunteer_core_hours DESC, name LIMIT 1000`,
  },
];

export function listUsageReports(): UsageReportDescription[] {
  return REPORTS.map(({ name, title, about, plot }) => ({ name, title, about, plot }));
}

/**
 * Builds the SQL of a named report. `keepDays` is the retention period.
 * @throws `usage/no-such-report`, `usage/bad-days`
 */
export function buildUsageReportQuery(
  name: string,
  { days, keepDays, nowMs }: { days: number | null; keepDays: number | null; nowMs: number },
): { info: UsageReportDescription; sql: string; from: string } {
  const report = REPORTS.find((one) => one.name === name);
  if (report === undefined) {
    throw usageStatisticsErrors('no-such-report', { name, names: REPORTS.map((one) => one.name).join(', ') });
  }
  if (days !== null && !(Number.isInteger(days) && days > 0)) throw usageStatisticsErrors('bad-days', { days });
  const { sql, isCumulative, ...info } = report;
  const retainedFrom = firstDayOfRecentPeriod(nowMs, keepDays);
  const requestedFrom = days === null ? retainedFrom : firstDayOfRecentPeriod(nowMs, Math.min(days, keepDays ?? days));
  if (!isCumulative) return { info, sql, from: requestedFrom };
  const whole = sql.replace('$today', `DATE '${firstDayOfRecentPeriod(nowMs, 1)}'`);
  return { info, sql: `FROM (${whole}) WHERE day::VARCHAR >= '${requestedFrom}' ORDER BY day`, from: retainedFrom };
}
