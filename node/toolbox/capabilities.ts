/**
 * Checks the tools and reference data of this node against the requirements (`ToolOrDataRequirement`) of jobs and
 * workflows.
 */
import {
  BUILT_IN_TOOL_CODE_DIGEST,
  describeToolOrDataRequirement,
  getDigestWithoutNode,
  getRequirementOriginNodeHash,
  getToolOrDataRequirementKey,
  type ToolOrDataRequirement,
  UNHASHED_FILES_DIGEST_PREFIX,
} from '../../protocol/account/needs.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';
import type { DataTable, DataTables } from './data-tables/data-tables.js';
import { groupRowsByKey } from './data-tables/line-files.js';
import type { ReferenceDataAvailability, ReferenceDataDigests } from './data-tables/reference-data.js';
import { getLegacyToolVersions } from './parameters/former.js';
import type { Tool, Toolbox } from './tool.js';
import { computePortableToolCodeDigest } from './tool-digest.js';

export interface ToolAndDataRequirementCheckerDeps {
  toolbox: Pick<Toolbox, 'tool' | 'tools' | 'lacks'>;
  tables: Pick<DataTables, 'table' | 'names'>;
  references: ReferenceDataDigests;
  clock: Clock;
  log: Logger;
}

/** A required tool or reference data that this node cannot provide. */
export interface MissingToolOrReferenceData {
  need: ToolOrDataRequirement;
  /** Description of the missing tool or reference data, as returned by `ToolAndDataRequirementChecker.lack`. */
  text: string;
  /** Looks up a user-defined tool, which the toolbox does not contain. */
  findTool?: (() => Tool | undefined) | undefined;
}

/** Interval between checks for the missing tools and reference data that jobs are waiting for. */
const WATCH_MS = 3000;
/** Interval between polls for edited `.loc` files and new programs. Polling runs only while there are listeners. */
const POLL_MS = 20_000;
/** Maximum amount of reference data to hash in advance per node start. The rest is hashed on first use. */
const PREHASH_BYTES_MAX = 16 * 1024 ** 3;
/** The CernVM-FS mount point. Its files are not hashed in advance, because reading them downloads them. */
const CVMFS_ROOT = '/cvmfs/';

const UNMET_REASONS: Record<Exclude<ReferenceDataAvailability, 'present'>, string> = {
  missing: 'which this node does not have',
  different: 'whose content on this node differs from the content at the time of submission',
  checking: 'whose content this node is still checking',
  unreadable: 'whose files this node cannot read',
};

export class ToolAndDataRequirementChecker implements LifecycleService {
  readonly references: ReferenceDataDigests;
  private readonly listeners = new Listeners();
  /**
   * Unmet tool and reference data requirements, with their listeners. Each is checked once, however many jobs wait for
   * it.
   */
  private readonly watched = new Map<string, { lack: MissingToolOrReferenceData; listeners: Listeners }>();
  private readonly watchWakeup: WakeupSignal;
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly surveyed = new WeakSet<DataTable>();
  /** Caches each tool's code digest from `codeOf`, so that `list` reads no files. */
  private readonly codes = new WeakMap<Tool, string>();
  private surveyBytesLeft = PREHASH_BYTES_MAX;
  private isSurveying = false;
  /** The tools and data tables at the last poll. Compared by identity: a file change replaces the object. */
  private seen: (Tool | DataTable)[] = [];

  constructor(private readonly deps: ToolAndDataRequirementCheckerDeps) {
    this.references = deps.references;
    this.background = new BackgroundTasks(deps);
    this.wakeup = new WakeupSignal(deps.clock);
    this.watchWakeup = new WakeupSignal(deps.clock);
    // Background hashing updates many data table rows, so listeners are notified once, when it finishes.
    deps.references.changes.add(() => {
      this.watchWakeup.wake();
      if (this.isSurveying) this.seen = [];
      else this.listeners.tell();
    });
  }

  async start(): Promise<void> {
    const { clock } = this.deps;
    this.background.repeat('checking the requirements of waiting jobs', {
      clock,
      wakeup: this.watchWakeup,
      pass: () => {
        for (const { lack, listeners } of [...this.watched.values()]) {
          if (this.lack(lack.need, lack.findTool) !== lack.text) listeners.tell();
        }
        return this.watched.size > 0 ? WATCH_MS : 'idle';
      },
    });
    this.background.repeat('watching tools and reference data', {
      clock,
      wakeup: this.wakeup,
      pass: () => {
        if (this.listeners.size > 0) this.pollForChanges();
        return this.listeners.size > 0 ? POLL_MS : 'idle';
      },
    });
  }

  async stop(): Promise<void> {
    await Promise.all([this.background.stop(), this.references.stop()]);
  }

  has(need: ToolOrDataRequirement): boolean {
    return this.lack(need) === undefined;
  }

  /**
   * Describes why a tool or reference data requirement is unmet, as a phrase to follow "waits for". Undefined if it is
   * met.
   */
  lack(need: ToolOrDataRequirement, findTool?: MissingToolOrReferenceData['findTool']): string | undefined {
    if (need.kind === 'tool') {
      const { toolbox } = this.deps;
      const tool = findTool ? findTool() : toolbox.tool(need.id, need.version || undefined);
      if (tool === undefined) return `${describeToolOrDataRequirement(need)}, ${UNMET_REASONS.missing}`;
      if (!this.hasCode(tool, need.digest)) {
        return `${describeToolOrDataRequirement(need)}, whose wrapper or scripts on this node differ from those at the time of submission`;
      }
      const programs = toolbox.lacks?.(tool);
      return (
        programs &&
        `${describeToolOrDataRequirement(need)}, which cannot run on this node: ${programs.replace(/\.$/, '')}`
      );
    }
    const state = this.references.stateOf(need);
    if (state === 'different' && need.digest?.startsWith(UNHASHED_FILES_DIGEST_PREFIX)) {
      return `${describeToolOrDataRequirement(need)}, whose content on this node is not known to match the content at the time of submission`;
    }
    return state === 'present' ? undefined : `${describeToolOrDataRequirement(need)}, ${UNMET_REASONS[state]}`;
  }

  /**
   * Returns the code digest (`toolCode`) to record for jobs submitted on this node. Undefined for built-in operations,
   * internal tools and user-defined tools.
   */
  codeOf(tool: Tool): string | undefined {
    if (tool.confine !== undefined || tool.action === 'operation' || tool.action === 'internal') return undefined;
    const code = `${tool.bundled ? BUILT_IN_TOOL_CODE_DIGEST : computePortableToolCodeDigest(tool)}@${this.references.node}`;
    const before = this.codes.get(tool);
    this.codes.set(tool, code);
    if (before !== undefined && before !== code) this.listeners.tell();
    return code;
  }

  /**
   * Whether this node's copy of the tool matches the digest recorded for a job. Always true on the node that accepted
   * the job, so that its administrator can fix a tool while jobs are queued.
   */
  hasCode(tool: Tool, digest: string | undefined): boolean {
    if (digest === undefined || getRequirementOriginNodeHash({ digest }) === this.references.node) return true;
    return getDigestWithoutNode({ digest }) === getDigestWithoutNode({ digest: this.codeOf(tool) });
  }

  /**
   * Returns the updated digest of a job requirement that this node recorded, after the tool was edited or the reference
   * data was hashed. Undefined if there is no update.
   */
  newerDigest(need: ToolOrDataRequirement): string | undefined {
    if (getRequirementOriginNodeHash(need) !== this.references.node) return undefined;
    if (need.kind === 'reference') return this.references.contentFor(need);
    const tool = this.deps.toolbox.tool(need.id, need.version);
    const code = tool && this.codeOf(tool);
    return code === need.digest ? undefined : code;
  }

  /** Computes the code digests of newly loaded tools, so that `list` can include them. */
  async identifyTools(signal: AbortSignal): Promise<void> {
    const slices = new EventLoopYielder('hashing tool code');
    for (const tool of this.deps.toolbox.tools()) {
      if (slices.isDue()) await slices.pause();
      signal.throwIfAborted();
      if (!this.codes.has(tool)) this.codeOf(tool);
    }
  }

  firstLack(
    needs: readonly ToolOrDataRequirement[],
    findTool?: MissingToolOrReferenceData['findTool'],
  ): MissingToolOrReferenceData | undefined {
    for (const need of needs) {
      const text = this.lack(need, findTool);
      if (text !== undefined) return { need, text, findTool };
    }
    return undefined;
  }

  /**
   * Calls the listener when the requirement is met, or is unmet for a different reason. Returns an unsubscribe
   * function.
   */
  watch(lack: MissingToolOrReferenceData, listener: () => void): () => void {
    const key = getToolOrDataRequirementKey(lack.need) + lack.text;
    const entry = this.watched.get(key) ?? { lack, listeners: new Listeners() };
    if (this.watched.size === 0) this.watchWakeup.wake();
    this.watched.set(key, entry);
    const release = entry.listeners.add(listener);
    return () => {
      release();
      if (this.watched.get(key)?.listeners.size === 0) this.watched.delete(key);
    };
  }

  /**
   * Lists the tools and reference data that this node can provide. Each data table row appears once without a digest
   * and once with each known digest.
   */
  list(): ToolOrDataRequirement[] {
    const tools = this.runnableTools().flatMap((tool) =>
      [tool.version, ...getLegacyToolVersions(tool)].map(
        (version): ToolOrDataRequirement => ({ kind: 'tool', id: tool.id, version, digest: this.codes.get(tool) }),
      ),
    );
    const keys = this.tables().flatMap((table) =>
      [...groupRowsByKey(table).keys()].map((key) => ({ table: table.name, key })),
    );
    const references = [...keys, ...this.references.identified()].map(
      (one): ToolOrDataRequirement => ({ kind: 'reference', ...one }),
    );
    return [...new Map([...tools, ...references].map((need) => [getToolOrDataRequirementKey(need), need])).values()];
  }

  /** Calls the listener whenever the result of `list` may have changed. Returns an unsubscribe function. */
  onChange(listener: () => void): () => void {
    if (this.listeners.size === 0) this.wakeup.wake();
    return this.listeners.add(listener);
  }

  /** Checks for new tools and reference data immediately. Call after installing either. */
  refresh(): void {
    this.watchWakeup.wake();
    this.wakeup.wake();
  }

  private runnableTools(): Tool[] {
    const { toolbox } = this.deps;
    return toolbox.tools().filter((tool) => toolbox.lacks?.(tool) === undefined);
  }

  private tables(): DataTable[] {
    const { tables } = this.deps;
    return tables
      .names()
      .flatMap((name) => tables.table(name) ?? [])
      .filter(({ rows }) => rows.length > 0);
  }

  private pollForChanges(): void {
    const tables = this.tables();
    const [before, now] = [this.seen, [...this.runnableTools(), ...tables]];
    if (now.length !== before.length || now.some((one, index) => one !== before[index])) this.listeners.tell();
    // Set last, so that the change is reported again if a listener fails.
    this.seen = now;
    const fresh = tables.filter((table) => !this.surveyed.has(table));
    if (this.isSurveying || fresh.length === 0) return;
    this.isSurveying = true;
    this.background.run('hashing reference data in the background', async (signal) => {
      try {
        for (const table of fresh) await this.survey(table, signal);
      } finally {
        this.isSurveying = false;
        this.wakeup.wake();
      }
    });
  }

  private async survey(table: DataTable, signal: AbortSignal): Promise<void> {
    this.surveyed.add(table);
    for (const [key, lines] of groupRowsByKey(table)) {
      signal.throwIfAborted();
      if (lines.flat().some((field) => field.startsWith(CVMFS_ROOT))) continue;
      this.surveyBytesLeft -= await this.references.survey({ table: table.name, key }, this.surveyBytesLeft);
    }
  }
}
