/** The dry run: what rules would remove if users did nothing more, and how much space that would free. */
import { CLEANUP_RULE_NAMES, type CleanupRuleName } from '../../../protocol/account/kinds/cleanup.js';
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { findUnusedConversions } from '../../data/histories/conversion-purge.js';
import type { WorkflowVersionReader } from '../../data/histories/referrers.js';
import { findDiscardedDatasets } from '../../data/storage/discarded-datasets.js';
import { measureChoices } from '../../data/storage/freed-bytes.js';
import type { Cleanup } from './cleanup.js';
import type { CleanupExemption } from './exemptions.js';
import type { CleanupRules } from './rules.js';
import {
  type CleanupCandidate,
  type CleanupSurvey,
  getNextCleanupStep,
  getRemainingMs,
  surveyAccount,
} from './survey.js';

export interface CleanupForecastDeps {
  log: Pick<AccountLog, 'needs'>;
  cleanup: Pick<Cleanup, 'getCountedMs'>;
  readWorkflow: WorkflowVersionReader;
  clock: Clock;
}

export interface ForecastItem extends Pick<CleanupCandidate, 'rule' | 'kind' | 'id' | 'lastUsedAt'> {
  user: string;
  name: string;
  bytes: number;
  remainingDays: number;
  /** Whether the item waits for its notice to be mailed or seen. */
  awaitsNotice: boolean;
}

export interface ForecastTotal {
  histories: number;
  /** Includes those in the histories. */
  datasets: number;
  /** The size of the files that nothing else needs, each counted once. */
  freedBytes: number;
  /** The part of `freedBytes` whose last change or use is already longer ago than the period. */
  idleBytes: number;
}

export interface CleanupForecastReport {
  totals: Record<CleanupRuleName, ForecastTotal>;
  /** The largest items. */
  items: ForecastItem[];
  itemCount: number;
  exempt: CleanupSurvey['exempt'];
  /** The hidden datasets that remain of deleted collections. No rule purges them, since nobody has deleted them. */
  hiddenElements: { datasets: number; bytes: number };
}

/** A file that some accounts would no longer need. */
interface ReleasedFile {
  size: number;
  accounts: string[];
  /** The rule that would remove its last dataset. */
  rule: CleanupRuleName;
  isIdle: boolean;
}

export class CleanupForecast {
  private readonly slices = new EventLoopYielder('forecasting a clean-up');
  private readonly files = new Map<string, ReleasedFile>();
  private readonly report: CleanupForecastReport;

  constructor(
    private readonly deps: CleanupForecastDeps,
    private readonly options: { itemsMax: number },
  ) {
    const totals = CLEANUP_RULE_NAMES.map((rule) => [rule, { histories: 0, datasets: 0, freedBytes: 0, idleBytes: 0 }]);
    this.report = {
      totals: Object.fromEntries(totals),
      items: [],
      itemCount: 0,
      exempt: {},
      hiddenElements: { datasets: 0, bytes: 0 },
    };
  }

  async add(view: AccountView, rules: CleanupRules): Promise<void> {
    const { report, slices, deps } = this;
    const starts = view.get('cleanupClock', view.account)?.reading.starts;
    const { candidates, exempt } = await slices.run(surveyAccount(view, rules, starts, deps.readWorkflow));
    for (const [reason, count] of Object.entries(exempt) as [CleanupExemption, number][])
      report.exempt[reason] = (report.exempt[reason] ?? 0) + count;
    // Those in a deleted history go with it.
    const hidden = (await findDiscardedDatasets(view, slices)).flatMap(({ id, deleted, history }) =>
      deleted || view.get('history', history)?.deleted ? [] : id,
    );
    report.hiddenElements.datasets += hidden.length;
    report.hiddenElements.bytes += (await slices.run(measureChoices(view, [{ id: '', datasets: hidden }]))).bytes;
    if (candidates.length === 0) return;
    const sizes = await this.addFiles(view, candidates);
    const user = view.get('account', view.account)?.email ?? '';
    await slices.each(candidates, (candidate) => {
      const { rule, kind, id, lastUsedAt } = candidate;
      const name = view.get(kind, id)?.name.slice(0, 100) ?? '';
      const remainingDays = getRemainingMs(view, candidate, deps.cleanup.getCountedMs(view)) / DAY_MS;
      const awaitsNotice = getNextCleanupStep(view, candidate).is === 'delivery';
      const bytes = sizes.get(id) ?? 0;
      report.items.push({ rule, kind, id, user, name, bytes, lastUsedAt, remainingDays, awaitsNotice });
      report.itemCount += 1;
      if (kind === 'history') report.totals[rule].histories += 1;
      if (report.items.length > 2 * this.options.itemsMax) this.trimItems();
    });
  }

  async finish(signal: AbortSignal): Promise<CleanupForecastReport> {
    for (const [blob, { size, accounts, rule, isIdle }] of this.files) {
      signal.throwIfAborted();
      const { neededBy } = await this.deps.log.needs.of(blob);
      if (neededBy.size > accounts.filter((account) => neededBy.has(account)).length) continue;
      this.report.totals[rule].freedBytes += size;
      if (isIdle) this.report.totals[rule].idleBytes += size;
    }
    this.trimItems();
    return this.report;
  }

  private trimItems(): void {
    this.report.items.sort((a, b) => b.bytes - a.bytes).splice(this.options.itemsMax);
  }

  /** Notes the files that the account would release, and returns the size of each candidate. */
  private async addFiles(view: AccountView, candidates: readonly CleanupCandidate[]): Promise<Map<string, number>> {
    const byId = new Map(candidates.map((candidate) => [candidate.id, candidate]));
    const candidateOf = ({ id, history }: DatasetRecord) => byId.get(id) ?? byId.get(history);
    const going = new Set<string>();
    await this.slices.each(view.list('dataset'), (dataset) => {
      if (!dataset.purged && candidateOf(dataset) !== undefined) going.add(dataset.id);
    });
    for (const [conversion, source] of await this.slices.run(findUnusedConversions(view, going)))
      byId.set(conversion, candidateOf(view.get('dataset', source) as DatasetRecord) as CleanupCandidate);
    const filesOf = (dataset: DatasetRecord) => (dataset.purged ? [] : (getDatasetContent(view, dataset)?.files ?? []));
    const kept = new Set<string>();
    await this.slices.each(view.list('dataset'), (dataset) => {
      if (candidateOf(dataset) === undefined) for (const { blob } of filesOf(dataset)) kept.add(blob);
    });
    const sizes = new Map<string, number>();
    await this.slices.each(view.list('dataset'), (dataset) => {
      const candidate = candidateOf(dataset);
      if (candidate === undefined || dataset.purged) return;
      const { id, rule, lastUsedAt, setting } = candidate;
      this.report.totals[rule].datasets += 1;
      for (const { blob, size } of filesOf(dataset)) {
        sizes.set(id, (sizes.get(id) ?? 0) + size);
        if (kept.has(blob)) continue;
        const file = this.files.get(blob) ?? { size, accounts: [], rule, isIdle: true };
        if (file.accounts.at(-1) !== view.account) file.accounts.push(view.account);
        if (rule === 'expire-unused') file.rule = rule;
        file.isIdle &&= lastUsedAt + setting.periodMs <= this.deps.clock.now();
        this.files.set(blob, file);
      }
    });
    return sizes;
  }
}
