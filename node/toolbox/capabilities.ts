/** The tools and reference data that this node has, in the terms in which jobs and workflows state their needs. */
import {
  acceptorOf,
  BUNDLED_CODE,
  bareDigest,
  describeNeed,
  LOCAL_DIGEST,
  type Need,
  needKey,
} from '../../protocol/account/needs.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { Slices } from '../../protocol/runtime/slices.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { Wakeup } from '../../protocol/runtime/waiting/wakeup.js';
import type { DataTable, DataTables } from './data-tables/data-tables.js';
import { linesByKey } from './data-tables/line-files.js';
import type { ReferenceData, ReferenceState } from './data-tables/reference-data.js';
import { formerVersions } from './parameters/former.js';
import type { Tool, Toolbox } from './tool.js';
import { codeDigest } from './tool-digest.js';

export interface CapabilitiesDeps {
  toolbox: Pick<Toolbox, 'tool' | 'tools' | 'lacks'>;
  tables: Pick<DataTables, 'table' | 'names'>;
  references: ReferenceData;
  clock: Clock;
  log: Logger;
}

/** A need that this node does not meet. */
export interface Lack {
  need: Need;
  /** The text of `Capabilities.lack`. */
  text: string;
  /** Finds a user's own tool, which is in no toolbox. */
  findTool?: (() => Tool | undefined) | undefined;
}

/** The needs that work waits for are checked this often. */
const WATCH_MS = 3000;
/** Nothing announces an edited `.loc` file or a new program, so they are looked for while somebody listens. */
const POLL_MS = 20_000;
/** The bytes that one start of the node hashes before anybody needs them. The rest is hashed on first use. */
const SURVEY_BYTES_MAX = 16 * 1024 ** 3;
/** Reading a file of CernVM-FS downloads it. */
const REMOTE_TREE = '/cvmfs/';

const LACKS: Record<Exclude<ReferenceState, 'present'>, string> = {
  missing: 'which this node does not have',
  different: 'whose content at this node differs from what the work was accepted with',
  checking: 'whose content this node is still checking',
  unreadable: 'whose files this node cannot read',
};

export class Capabilities implements Part {
  readonly references: ReferenceData;
  private readonly listeners = new Listeners();
  /** Thousands of jobs may wait for the same need, which is checked once for all of them. */
  private readonly watched = new Map<string, { lack: Lack; listeners: Listeners }>();
  private readonly watchWakeup: Wakeup;
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private readonly surveyed = new WeakSet<DataTable>();
  /** The last result of `codeOf`, so that `list` reads no files. */
  private readonly codes = new WeakMap<Tool, string>();
  private surveyBytesLeft = SURVEY_BYTES_MAX;
  private isSurveying = false;
  /** The tools and tables of the last look. Both are replaced, not changed, when their files change. */
  private seen: (Tool | DataTable)[] = [];

  constructor(private readonly deps: CapabilitiesDeps) {
    this.references = deps.references;
    this.background = new Background(deps);
    this.wakeup = new Wakeup(deps.clock);
    this.watchWakeup = new Wakeup(deps.clock);
    // A survey changes many lines, and announces them together.
    deps.references.changes.add(() => {
      this.watchWakeup.wake();
      if (this.isSurveying) this.seen = [];
      else this.listeners.tell();
    });
  }

  async start(): Promise<void> {
    this.background.run('checking the needs that work waits for', async (signal) => {
      while (!signal.aborted) {
        for (const { lack, listeners } of [...this.watched.values()]) {
          if (this.lack(lack.need, lack.findTool) !== lack.text) listeners.tell();
        }
        await this.watchWakeup.wait(signal, this.watched.size > 0 ? WATCH_MS : undefined);
      }
    });
    this.background.run('watching tools and reference data', async (signal) => {
      while (!signal.aborted) {
        if (this.listeners.size > 0) this.look();
        await this.wakeup.wait(signal, this.listeners.size > 0 ? POLL_MS : undefined);
      }
    });
  }

  async stop(): Promise<void> {
    await Promise.all([this.background.stop(), this.references.stop()]);
  }

  has(need: Need): boolean {
    return this.lack(need) === undefined;
  }

  /** Names the need and why this node does not meet it, to follow "waits for". Undefined if the node meets it. */
  lack(need: Need, findTool?: Lack['findTool']): string | undefined {
    if (need.kind === 'tool') {
      const { toolbox } = this.deps;
      const tool = findTool ? findTool() : toolbox.tool(need.id, need.version || undefined);
      if (tool === undefined) return `${describeNeed(need)}, ${LACKS.missing}`;
      if (!this.hasCode(tool, need.digest)) {
        return `${describeNeed(need)}, whose wrapper or scripts at this node differ from what the work was accepted with`;
      }
      const programs = toolbox.lacks?.(tool);
      return programs && `${describeNeed(need)}, which cannot run at this node: ${programs.replace(/\.$/, '')}`;
    }
    const state = this.references.stateOf(need);
    if (state === 'different' && need.digest?.startsWith(LOCAL_DIGEST)) {
      return `${describeNeed(need)}, whose content at this node is not known to be what the work was accepted with`;
    }
    return state === 'present' ? undefined : `${describeNeed(need)}, ${LACKS[state]}`;
  }

  /** The `toolCode` for work that this node accepts. Undefined for a tool that is part of the node or of a user's log. */
  codeOf(tool: Tool): string | undefined {
    if (tool.confine !== undefined || tool.action === 'operation' || tool.action === 'internal') return undefined;
    const code = `${tool.bundled ? BUNDLED_CODE : codeDigest(tool)}@${this.references.node}`;
    const before = this.codes.get(tool);
    this.codes.set(tool, code);
    if (before !== undefined && before !== code) this.listeners.tell();
    return code;
  }

  /** The accepting node always has the right code, so that its administrator can repair a tool for which jobs are queued. */
  hasCode(tool: Tool, digest: string | undefined): boolean {
    if (digest === undefined || acceptorOf({ digest }) === this.references.node) return true;
    return bareDigest({ digest }) === bareDigest({ digest: this.codeOf(tool) });
  }

  /** For work that this node accepted: the digest of the tool after a repair, or of reference data after it was hashed. */
  newerDigest(need: Need): string | undefined {
    if (acceptorOf(need) !== this.references.node) return undefined;
    if (need.kind === 'reference') return this.references.contentFor(need);
    const tool = this.deps.toolbox.tool(need.id, need.version);
    const code = tool && this.codeOf(tool);
    return code === need.digest ? undefined : code;
  }

  /** Reads the files of the tools that were loaded since the last call, so that `list` has their code. */
  async identifyTools(signal: AbortSignal): Promise<void> {
    const slices = new Slices('reading the code of tools');
    for (const tool of this.deps.toolbox.tools()) {
      if (slices.isDue()) await slices.pause();
      signal.throwIfAborted();
      if (!this.codes.has(tool)) this.codeOf(tool);
    }
  }

  firstLack(needs: readonly Need[], findTool?: Lack['findTool']): Lack | undefined {
    for (const need of needs) {
      const text = this.lack(need, findTool);
      if (text !== undefined) return { need, text, findTool };
    }
    return undefined;
  }

  /** Calls the listener when the need is met or lacks for another reason, until the returned function is called. */
  watch(lack: Lack, listener: () => void): () => void {
    const key = needKey(lack.need) + lack.text;
    const entry = this.watched.get(key) ?? { lack, listeners: new Listeners() };
    if (this.watched.size === 0) this.watchWakeup.wake();
    this.watched.set(key, entry);
    const release = entry.listeners.add(listener);
    return () => {
      release();
      if (this.watched.get(key)?.listeners.size === 0) this.watched.delete(key);
    };
  }

  /** Every need that this node is known to meet. A line is listed without a digest, and once more with each known digest. */
  list(): Need[] {
    const tools = this.runnableTools().flatMap((tool) =>
      [tool.version, ...formerVersions(tool)].map(
        (version): Need => ({ kind: 'tool', id: tool.id, version, digest: this.codes.get(tool) }),
      ),
    );
    const keys = this.tables().flatMap((table) =>
      [...linesByKey(table).keys()].map((key) => ({ table: table.name, key })),
    );
    const references = [...keys, ...this.references.identified()].map((one): Need => ({ kind: 'reference', ...one }));
    return [...new Map([...tools, ...references].map((need) => [needKey(need), need])).values()];
  }

  /** The listener is called when `list` may have changed. */
  onChange(listener: () => void): () => void {
    if (this.listeners.size === 0) this.wakeup.wake();
    return this.listeners.add(listener);
  }

  /** Looks for changes now, for a caller that has installed something. */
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

  private look(): void {
    const tables = this.tables();
    const [before, now] = [this.seen, [...this.runnableTools(), ...tables]];
    this.seen = now;
    if (now.length !== before.length || now.some((one, index) => one !== before[index])) this.listeners.tell();
    const fresh = tables.filter((table) => !this.surveyed.has(table));
    if (this.isSurveying || fresh.length === 0) return;
    this.isSurveying = true;
    this.background.run('surveying reference data', async (signal) => {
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
    for (const [key, lines] of linesByKey(table)) {
      signal.throwIfAborted();
      if (lines.flat().some((field) => field.startsWith(REMOTE_TREE))) continue;
      this.surveyBytesLeft -= await this.references.survey({ table: table.name, key }, this.surveyBytesLeft);
    }
  }
}
