/**
 * Converts the next entries of one account log to usage rows. Entries only indicate what changed; rows are built from
 * the resulting records, which do not depend on the order or repetition of entries. A job is therefore one row even if
 * it ran twice or its log was merged from two homes.
 * If a row needs a record from a segment that has not arrived, its task waits for an entry about that record.
 */
import type { DatasetContent } from '../../account/content.js';
import { logEntrySchemas } from '../../account/entries.js';
import { type AccountLogEntry, getWriteStamp } from '../../account/entry.js';
import type { AccountRecordKind, DatasetRecord, JobRecord } from '../../account/records.js';
import type { UsageCollectorCheckpoints } from './checkpoints.js';
import { isCopiedInvocation, isCopiedJob } from './origin.js';
import {
  derivePseudonym,
  toAccountUsageRow,
  toInvocationUsageRow,
  toJobUsageRow,
  toStorageUsageRow,
  type UsageStatsCreateOrPurgeEvent,
} from './rows.js';
import { type AccountRecordWithLastWrite, hybridTimeToMs, type StoredAccountLogReader } from './stored-log.js';
import type { UsageStatisticsRowUpsert, UsageTableName } from './tables.js';
import { computeWorkflowStepJobId, countSubworkflowSteps, WORKFLOW_STEPS_OR_STEP_JOBS_MAX } from './workflow-steps.js';

const ENTRIES_MAX = 200;
const WAITING_MAX = 2000;
const NESTING_MAX = 50;
const ID = /^[0-9a-f]{16}$/;

export interface AccountLogToUsageRowsDeps {
  log: StoredAccountLogReader;
  /** The usage collector's uncommitted checkpoints, which are discarded if this read fails. */
  notes: UsageCollectorCheckpoints;
  key: Uint8Array;
  /** An id that changes whenever the usage tables are rebuilt. */
  generation: string;
  nameOf(peer: string): string | undefined;
  /**
   * This node's PeerId, so that only records created on it are counted. Undefined on the coordinator, which counts
   * everything.
   */
  self: string | undefined;
}

/** The kinds of tasks that build usage rows, in processing order. A task may add tasks of later kinds. */
const TASKS = ['steps', 'step', 'run', 'job', 'dataset', 'owner'] as const;
type Task = (typeof TASKS)[number];

interface Cursor {
  /** Sequence number of the last log entry read for the usage tables, by segment. */
  read: Record<string, number>;
  waiting: [missing: string, task: Task, subject: string][];
  isPurged: boolean;
}

interface Purge {
  at: number;
  isRepeated: boolean;
}

/**
 * Reads the next entries of an account and returns the changed rows. `isDone` is true if no entries remain, and
 * `isOnlyHeld` if this node wrote none of the account's segments.
 */
export async function readNextUsageRows(
  deps: AccountLogToUsageRowsDeps,
  account: string,
): Promise<{ changes: UsageStatisticsRowUpsert[]; isDone: boolean; isOnlyHeld?: true }> {
  const { log, notes, generation, self } = deps;
  const ends = await log.ends(account);
  let cursor = (await notes.find<Cursor>(generation, account)) ?? { read: {}, waiting: [], isPurged: false };
  const unread = () => ends.filter(([segment, seq]) => seq > (cursor.read[segment] ?? 0));
  if (unread().length === 0) return { changes: [], isDone: true };
  const writers = self === undefined ? undefined : await log.writersAt(self, account);
  if (writers?.size === 0) return { changes: [], isDone: true, isOnlyHeld: true };
  await log.refold(account);
  // The whole log of a purged account is read once more, and its rows are written without the pseudonym.
  if (!cursor.isPurged && (await log.record(account, 'account', account))?.record.purged) {
    cursor = { read: {}, waiting: [], isPurged: true };
  }
  const slice = new RowBuilder(deps, account, cursor, writers);
  let remaining = ENTRIES_MAX;
  for (const [segment, last] of unread()) {
    if (remaining <= 0 || slice.isFull) break;
    const from = (cursor.read[segment] ?? 0) + 1;
    for (const entry of await log.entries(segment, from, Math.min(last, from + remaining - 1))) {
      if (slice.isFull) break;
      await slice.see(entry);
      cursor.read[segment] = entry.seq;
      remaining -= 1;
    }
  }
  const changes = await slice.work();
  notes.put(generation, account, cursor);
  return { changes, isDone: unread().length === 0 };
}

/** Returns the accounts in `page` that have unread log entries. */
export async function findAccountsWithUncollectedUsage(
  { log, notes, generation }: Pick<AccountLogToUsageRowsDeps, 'log' | 'notes' | 'generation'>,
  page: readonly string[],
): Promise<string[]> {
  const cursorOf = async (account: string) => [account, await notes.find<Cursor>(generation, account)] as const;
  const cursors = new Map(await Promise.all(page.map(cursorOf)));
  const unread = new Set<string>();
  for (const [segment, seq] of await log.endsOfPage(page)) {
    const [account = ''] = segment.split('/');
    if (seq > (cursors.get(account)?.read[segment] ?? 0)) unread.add(account);
  }
  return page.filter((account) => unread.has(account));
}

class RowBuilder {
  private readonly tasks = new Map<Task, Set<string>>(TASKS.map((task) => [task, new Set()]));
  private readonly records = new Map<string, Promise<unknown>>();
  private readonly changes: UsageStatisticsRowUpsert[] = [];
  private readonly pass: string;
  private readonly user: string | null;
  private marks = 0;
  private origin: string | undefined;

  constructor(
    private readonly deps: AccountLogToUsageRowsDeps,
    private readonly account: string,
    private readonly cursor: Cursor,
    private readonly writers: ReadonlySet<string> | undefined,
  ) {
    this.pass = cursor.isPurged ? `${deps.generation} purged` : deps.generation;
    this.user = cursor.isPurged ? null : derivePseudonym(deps.key, 'user', account);
  }

  /**
   * Whether this batch of log entries already covers the maximum number of jobs. A few workflow entries can represent
   * very many jobs.
   */
  get isFull(): boolean {
    return this.marks >= WORKFLOW_STEPS_OR_STEP_JOBS_MAX;
  }

  async see(entry: AccountLogEntry): Promise<void> {
    const { type, payload } = entry;
    const { id } = payload;
    if (typeof id !== 'string' || !ID.test(id)) return;
    for (const [missing, task, subject] of this.cursor.waiting) if (missing === id) this.add(task, subject);
    this.cursor.waiting = this.cursor.waiting.filter(([missing]) => missing !== id);
    if (type.startsWith('job.')) this.add('job', id);
    else if (type === 'dataset.created') await this.seeDataset(id, entry);
    else if (type === 'dataset.purged') await this.seePurge('dataset', id, entry);
    else if (type === 'account.purged') await this.seePurge('owner', this.account, entry);
    else if (type === 'account.created' || (type === 'account.updated' && 'email' in payload)) {
      this.add('owner', this.account);
    } else if (type === 'invocation.ended') this.add('run', id);
    else if (type === 'invocation.created') {
      this.add('run', id);
      this.add('steps', id);
    } else if (type === 'invocation.advanced' || type === 'invocation.forked') {
      const { data } = logEntrySchemas[type].safeParse(payload);
      for (const [step, { jobs = 1 }] of Object.entries(data?.steps ?? {})) {
        if ((jobs < 2 && type === 'invocation.advanced') || this.marks >= 2 * WORKFLOW_STEPS_OR_STEP_JOBS_MAX) continue;
        this.add('step', `${id}/${step}`);
        this.marks += Math.min(jobs, WORKFLOW_STEPS_OR_STEP_JOBS_MAX);
      }
    }
  }

  async work(): Promise<UsageStatisticsRowUpsert[]> {
    for (const [task, subjects] of this.tasks) for (const subject of subjects) await this[task](subject);
    return this.changes;
  }

  /**
   * Handles a new dataset. Discovered outputs are not part of the job's outcome, so their sizes are summed per attempt.
   */
  private async seeDataset(id: string, entry: AccountLogEntry): Promise<void> {
    this.add('dataset', id);
    if (entry.payload.made === undefined || entry.payload.output !== undefined) return;
    const found = await this.get('dataset', id);
    if (found === undefined || found.contentStamp !== getWriteStamp(entry)) return;
    const { job, made, content, copiedFrom } = found.record;
    if (job === undefined || made === undefined || content === undefined || copiedFrom !== undefined) return;
    const name = `found/${job}/${made.epoch}/${made.attempt}`;
    this.note(name, ((await this.noted<number>(name)) ?? 0) + content.size);
    this.add('job', job);
  }

  /**
   * Saves the time of the earliest log entry that purged a dataset or its owner, because the record has only a `purged`
   * flag and no time.
   */
  private async seePurge(task: 'dataset' | 'owner', id: string, { time }: AccountLogEntry): Promise<void> {
    const before = await this.noted<Purge>(`purged/${id}`);
    const at = Math.min(hybridTimeToMs(time), before?.at ?? Number.POSITIVE_INFINITY);
    this.note(`purged/${id}`, { at, isRepeated: before !== undefined } satisfies Purge);
    this.add(task, id);
  }

  private async steps(id: string): Promise<void> {
    const position = await this.findRoot(id, 'steps', id);
    if (position === undefined) return;
    const version = await this.get('workflowVersion', position.root.version);
    const steps = version && (await countSubworkflowSteps(version.record, position.path));
    if (steps === undefined) return this.wait(position.root.version, 'steps', id);
    for (let step = 0; step < steps; step++) this.mark(computeWorkflowStepJobId(id, step, 0), position.root.id);
  }

  private async step(subject: string): Promise<void> {
    const [id = '', step = ''] = subject.split('/');
    const position = await this.findRoot(id, 'step', subject);
    if (position === undefined) return;
    const jobs = Math.min(position.run.steps[step]?.jobs ?? 1, WORKFLOW_STEPS_OR_STEP_JOBS_MAX);
    for (let number = 1; number < jobs; number++)
      this.mark(computeWorkflowStepJobId(id, step, number), position.root.id);
    const fork = position.run.forks?.[step];
    for (let number = 0; fork && number < Math.min(fork.jobs ?? 1, WORKFLOW_STEPS_OR_STEP_JOBS_MAX); number++)
      this.mark(computeWorkflowStepJobId(fork.base, step, number), position.root.id);
  }

  private mark(job: string, run: string): void {
    this.note(`run/${job}`, run);
    this.add('job', job);
  }

  /** Returns a subworkflow invocation's root invocation, and the path of steps from the root to it. */
  private async findRoot(id: string, task: Task, subject: string) {
    const run = (await this.get('invocation', id))?.record;
    const path: number[] = [];
    let missing = id;
    for (let root = run; run && root; root = (await this.get('invocation', missing))?.record) {
      if (root.parent === undefined) return { run, root, path };
      if (path.unshift(root.parent.step) > NESTING_MAX) return undefined;
      missing = root.parent.invocation;
    }
    this.wait(missing, task, subject);
    return undefined;
  }

  private async run(id: string): Promise<void> {
    const found = await this.get('invocation', id);
    if (found === undefined || found.record.parent !== undefined) return;
    const { record } = found;
    const version = await this.get('workflowVersion', record.version);
    if (version === undefined) this.wait(record.version, 'run', id);
    const facts = { workflow: this.pseudonymOf('workflow', record.workflow), steps: version?.record.steps };
    const row = toInvocationUsageRow(record, { id: this.pseudonymOf('run', id), user: this.user, ...facts });
    this.put('workflow_runs', row, found, { gone: isCopiedInvocation(record, found.writtenAt) });
  }

  private async job(id: string): Promise<void> {
    const found = await this.get('job', id);
    if (found === undefined) return;
    const { record } = found;
    const { outcome } = record;
    if (outcome) for (const dataset of Object.values(record.outputs)) this.add('dataset', dataset);
    // The ids of replacements and of a revision's jobs do not derive from the run's.
    const named = record.invocation && (await this.findRoot(record.invocation, 'job', id))?.root.id;
    const run = (await this.noted<string>(`run/${id}`)) ?? named;
    const bytesFound = outcome && (await this.noted<number>(`found/${id}/${outcome.epoch}/${outcome.attempt}`));
    const row = toJobUsageRow(record, {
      id: this.pseudonymOf('job', id),
      user: this.user,
      nameOf: this.deps.nameOf,
      institution: await this.ownerInstitution(id),
      bytesIn: outcome ? await this.bytesIn(record) : null,
      bytesFound: bytesFound ?? 0,
      run: run === undefined ? null : this.pseudonymOf('run', run),
    });
    const ranHere = Object.values(record.attempts).some(({ executor }) => executor === this.deps.self);
    this.put('jobs', row, found, { gone: isCopiedJob(record, found.writtenAt), isOwn: ranHere });
  }

  /** Returns the institution whose node created the account. The job's row is rebuilt if that entry arrives later. */
  private async ownerInstitution(job: string): Promise<string | undefined> {
    const owner = await this.get('account', this.account);
    if (owner === undefined) this.wait(this.account, 'job', job);
    else this.origin ??= await this.deps.log.nodeOf(owner.writer, this.account);
    return this.origin === undefined ? undefined : this.deps.nameOf(this.origin);
  }

  /** Returns the total size of a job's inputs. The outcome lists the datasets read, including collection elements. */
  private async bytesIn({ id, inputs, outcome }: JobRecord): Promise<number | null> {
    const named = Object.values(inputs).flatMap((list) => list.filter(({ kind }) => kind === 'dataset'));
    const datasets = outcome?.inputBlobs ? Object.keys(outcome.inputBlobs) : named.map((input) => input.id);
    let bytes = 0;
    for (const input of new Set(datasets.filter((one) => ID.test(one)))) {
      const owner = (await this.get('dataset', input)) ? this.account : await this.deps.log.ownerOf(input);
      const dataset = owner === undefined ? undefined : (await this.get('dataset', input, owner))?.record;
      const content = dataset && (await this.contentOf(dataset, owner));
      if (content === undefined) {
        this.wait(dataset?.job ?? input, 'job', id);
        return null;
      }
      bytes += content.size;
    }
    return bytes;
  }

  private async dataset(id: string): Promise<void> {
    const found = await this.get('dataset', id);
    if (found === undefined) return;
    const { record } = found;
    const content = await this.contentOf(record);
    const job = record.job === undefined ? undefined : (await this.get('job', record.job))?.record;
    if (content === undefined) {
      // When a job finishes, usage rows are written for its outputs, but not for copies made of them while it ran. Such
      // a copy must therefore wait for the job explicitly.
      const isOutput = job !== undefined && job.outputs[record.output ?? ''] === id;
      if (record.job !== undefined && !isOutput) this.wait(record.job, 'dataset', id);
      return;
    }
    const isCopy = record.copiedFrom !== undefined || (job?.copiedFrom ?? job?.outcome?.reusedFrom) !== undefined;
    for (const [event, moved] of await this.lifecycleEvents('dataset', found)) {
      this.put('storage', toStorageUsageRow(content, isCopy, event), found, { moved });
    }
  }

  private async contentOf(
    { content, job, output }: DatasetRecord,
    owner = this.account,
  ): Promise<DatasetContent | undefined> {
    if (content !== undefined || job === undefined || output === undefined) return content;
    const outputs = (await this.get('job', job, owner))?.record.outcome?.outputs;
    return outputs && Object.hasOwn(outputs, output) ? outputs[output] : undefined;
  }

  private async owner(): Promise<void> {
    const found = await this.get('account', this.account);
    if (found === undefined) return;
    for (const [event, moved] of await this.lifecycleEvents('account', found)) {
      this.put('accounts', toAccountUsageRow(found.record, event), found, { moved });
    }
  }

  private async lifecycleEvents(
    kind: 'dataset' | 'account',
    found: AccountRecordWithLastWrite<typeof kind>,
  ): Promise<[UsageStatsCreateOrPurgeEvent, boolean][]> {
    const { id, purged } = found.record;
    const of = (event: UsageStatsCreateOrPurgeEvent['event'], at: number): UsageStatsCreateOrPurgeEvent => ({
      id: this.pseudonymOf(`${kind} ${event}`, id),
      user: this.user,
      event,
      at,
    });
    const life: [UsageStatsCreateOrPurgeEvent, boolean][] = [[of('made', found.writtenAt), false]];
    const purge = purged ? await this.noted<Purge>(`purged/${id}`) : undefined;
    if (purge) life.push([of('purged', purge.at), purge.isRepeated]);
    return life;
  }

  private put(
    table: UsageTableName,
    row: Pick<UsageStatisticsRowUpsert, 'id' | 'day'>,
    { writer, isRepeated }: AccountRecordWithLastWrite<AccountRecordKind>,
    { gone = false, moved = false, isOwn = false },
  ): void {
    const counts = isOwn || (this.writers?.has(writer) ?? true);
    // Skip records that other nodes created, unless a record was created twice and so may already have a usage row to
    // remove.
    if (!counts && !isRepeated) return;
    const values = gone || !counts ? { id: row.id, day: row.day, gone: true } : row;
    this.changes.push({ ...values, table, moved: moved || isRepeated });
  }

  private add(task: Task, subject: string): void {
    this.tasks.get(task)?.add(subject);
  }

  private wait(missing: string, task: Task, subject: string): void {
    const { waiting } = this.cursor;
    if (waiting.some((one) => one[0] === missing && one[1] === task && one[2] === subject)) return;
    if (waiting.push([missing, task, subject]) > WAITING_MAX) waiting.shift();
  }

  private get<K extends AccountRecordKind>(
    kind: K,
    id: string,
    owner = this.account,
  ): Promise<AccountRecordWithLastWrite<K> | undefined> {
    const name = `${owner}/${kind}/${id}`;
    if (this.records.size > 10 * ENTRIES_MAX) this.records.clear();
    if (!this.records.has(name)) this.records.set(name, this.deps.log.record(owner, kind, id));
    return this.records.get(name) as Promise<AccountRecordWithLastWrite<K> | undefined>;
  }

  private pseudonymOf(kind: string, id: string): string {
    return derivePseudonym(this.deps.key, kind, `${this.account}/${id}`);
  }

  private noted<T>(name: string): Promise<T | undefined> {
    return this.deps.notes.find<T>(this.pass, `${this.account}/${name}`);
  }

  private note(name: string, value: unknown): void {
    this.deps.notes.put(this.pass, `${this.account}/${name}`, value);
  }
}
