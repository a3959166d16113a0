/** Exports a history, or a library folder in the form of one, and lists its restrictions and what its archive lacks. */
import { createHash } from 'node:crypto';
import { getPrimaryFile } from '../../../protocol/account/entries.js';
import type { AccountView, HistoryRecord, JobRecord } from '../../../protocol/account/records.js';
import { getErrorMessage, isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import type { ComputedDatasetState, ComputedHistoryItemState } from '../../data/datasets/item-info.js';
import { buildOmissionNote, GONE_INTERMEDIATE_REASON, UNFINISHED_STATES } from '../../data/exports/omissions.js';
import { type ExportArchiveFile, iterateMemberText, planArchiveMembers } from '../../data/model-store/export.js';
import { getCopyControl } from '../../data/sharing/copy-control.js';
import { getRequiredRoles, isExplicitAccessGrant } from '../../data/sharing/restrictions.js';
import { withoutUrlSecrets } from '../../data/sharing/url-secrets.js';
import { toSharedCollection } from '../../data/sharing/withheld.js';
import { withholdLinks } from '../../workflows/withheld-links.js';
import { hasHistoryChangedSince } from './changes.js';
import { findCopyGap } from './copies.js';
import { type ExportedFile, toExportFileName } from './folder.js';
import {
  type ExportContext,
  type ExportGap,
  type ManifestLine,
  markUnconfirmed,
  UNCONFIRMED_WARNING,
} from './manifest.js';
import { listEmptiedParameters, withoutDatasetSecrets, withoutJobSecrets } from './secrets.js';

type ArchivePlan = { members: ExportArchiveFile[]; gaps: ManifestLine[]; emptied: ManifestLine[] };

const JOB_SECRET = {
  type: 'omitted',
  kind: 'jobSecret',
  reason: 'Enter its credentials and signed links again.',
} as const;
const PURGED: ExportGap = { type: 'omitted', reason: 'It was purged.' };
const UNFINISHED: ExportGap = { type: 'problem', reason: 'Its job has not finished.' };

export class HistoryExport {
  private readonly yielder = new EventLoopYielder('exporting a history');
  /** The history's items, and the elements that its collections have in other histories. */
  private readonly items = new Map<string, ComputedHistoryItemState>();
  /** The datasets that are listed without their content. */
  private readonly withheld = new Map<string, ExportGap>();

  constructor(
    private readonly context: ExportContext,
    private readonly view: AccountView,
    private readonly history: HistoryRecord,
  ) {}

  /** Returns `head` with the archive's file, followed by the lines about its items, or nothing if it is unchanged. */
  async write(subfolder: string, head: ManifestLine): Promise<ManifestLine[]> {
    const { view, history } = this;
    const { request } = this.context;
    await this.loadItems();
    if (!hasHistoryChangedSince(request.since, view, history, [...this.items.values()])) return [];
    if (history.purged || (history.deleted && !request.includeDeleted))
      return [
        { ...head, type: 'omitted', kind: head.type, reason: `It was ${history.purged ? 'purged' : 'deleted'}.` },
      ];
    if (head.type === 'folder' && this.items.size === 0) return [head];
    for (const item of this.items.values()) {
      const gap =
        item.kind === 'dataset' && item.record.control && (await findCopyGap(this.context, view, item.record));
      if (gap) this.withheld.set(item.id, gap);
    }
    let plan = await this.plan();
    const file = await this.store(subfolder, plan).catch(async (error: unknown) => {
      if (isDomainError(error, 'user-export/cannot-write')) throw error;
      await this.findUnreadable(plan.members);
      plan = await this.plan();
      return this.store(subfolder, plan);
    });
    const restrictions = await this.listRestrictions();
    return [{ ...head, ...file, restrictions: restrictions.length }, ...restrictions, ...plan.gaps, ...plan.emptied];
  }

  private async loadItems(): Promise<void> {
    const { view, items, yielder } = this;
    const { datasets } = this.context.deps;
    const own = await datasets.allItems(view, this.history.id);
    for (const item of own.sort((a, b) => a.hid - b.hid || (a.id < b.id ? -1 : 1))) items.set(item.id, item);
    for (const item of own) {
      if (item.kind !== 'collection' || item.deleted) continue;
      await yielder.each(iterateCollectionDatasets(view, item.record), ({ id }) => {
        if (!items.has(id)) items.set(id, datasets.get(view, id));
      });
    }
  }

  private async plan(): Promise<ArchivePlan> {
    const { view, history } = this;
    const { includeDeleted } = this.context.request;
    const gaps: ManifestLine[] = [];
    const note = (item: ComputedHistoryItemState, gap: ExportGap) => void gaps.push({ ...gap, ...this.identify(item) });
    const items: ComputedHistoryItemState[] = [];
    await this.yielder.each(this.items.values(), (item) => {
      if (item.record.history !== history.id) return;
      if (item.kind === 'dataset') items.push(this.prepare(item.id));
      // Galaxy would import a deleted collection as a visible one.
      else if (item.deleted) note(item, { type: 'omitted', reason: 'It was deleted.' });
      else items.push(item);
    });
    const texts = withholdLinks({ name: history.name, annotation: history.annotation });
    const { datasets } = this.context.deps;
    const emptied: ManifestLine[] = [];
    const redactJob = (job: JobRecord) => {
      const clean = withoutJobSecrets(job, this.context.deps.toolbox);
      const parameters = listEmptiedParameters(job.params, clean.params);
      if (parameters.length > 0)
        emptied.push({ ...JOB_SECRET, id: job.id, parent: history.id, tool: job.tool, parameters });
      return clean;
    };
    const remarks = this.context.isUnconfirmed ? [`Whatever the history got later. ${UNCONFIRMED_WARNING}`] : [];
    const members = await planArchiveMembers(
      datasets,
      view,
      { ...history, ...texts },
      items,
      (id) => this.prepare(id),
      {
        ...{ includeFiles: true, includeHidden: true, includeDeleted, places: undefined },
        listsClosedCopies: true,
        redact: { job: redactJob, collection: toSharedCollection },
        omissions: {
          add: (item) => note(item, this.withheld.get(item.id) ?? explainGap(item)),
          addUnwanted: (item) => note(item, { type: 'omitted', reason: 'It was deleted.' }),
          addUnlisted: (item) => note(item, explainGap(item)),
          addGoneIntermediate: (item) =>
            note(item, { type: 'omitted', reason: `It has no file: ${GONE_INTERMEDIATE_REASON}.` }),
          addWithheld: () => {},
          addRemark: () => {},
          listNotes: () =>
            buildOmissionNote([
              ...remarks,
              ...gaps.map(({ hid, name }) => `${hid}: ${String(name).replace(/\s/g, ' ')}`),
            ]),
        },
      },
    );
    return { members, gaps, emptied };
  }

  private getDataset(id: string): ComputedDatasetState {
    const known = this.items.get(id);
    if (known?.kind === 'dataset') return known;
    // A running job has added an element since the items were loaded.
    const added = this.context.deps.datasets.get(this.view, id);
    this.items.set(id, added);
    if (added.record.control) this.withheld.set(id, UNFINISHED);
    return added;
  }

  private prepare(id: string): ComputedDatasetState {
    const dataset = withoutDatasetSecrets(this.view, this.getDataset(id), this.context.deps.toolbox);
    if (dataset.isLost) this.withheld.set(id, { type: 'problem', reason: 'Its file is lost.' });
    if (!this.withheld.has(id)) return dataset;
    return { ...dataset, content: undefined, info: '', metadata: {}, state: 'discarded' };
  }

  private async store(subfolder: string, { members, gaps }: ArchivePlan): Promise<ExportedFile> {
    const { deps, folder, signal } = this.context;
    const { view, history } = this;
    // An archive that lacks files must not replace an earlier one, which may be their last copy.
    const missing = gaps
      .filter((gap) => gap.type === 'problem' && gap.reason !== UNFINISHED.reason)
      .map(({ id }) => id);
    const mark =
      missing.length > 0 ? `incomplete ${createHash('sha256').update(missing.join()).digest('hex').slice(0, 8)} ` : '';
    const name = markUnconfirmed(this.context, mark + withholdLinks(history.name));
    const path = `${subfolder}/${toExportFileName({ id: history.id, name }, 'tar.gz')}`;
    const hash = createHash('sha256');
    await this.yielder.each(members, (member) => {
      if ('text' in member) for (const page of iterateMemberText(member)) hash.update(page);
      else if (member.file === undefined) {
        const { content } = this.getDataset(member.dataset);
        hash.update(JSON.stringify([getPrimaryFile(content)?.id, content?.files]));
      }
    });
    return folder.ensure(path, hash.digest('hex'), async function* () {
      for await (const chunk of deps.streamArchive(view, members, signal)) {
        signal.throwIfAborted();
        yield chunk;
      }
    });
  }

  /** Reads every file once, so that one that is unreadable does not keep the others from their user. */
  private async findUnreadable(members: readonly ExportArchiveFile[]): Promise<void> {
    const { deps, signal } = this.context;
    for (const member of members) {
      signal.throwIfAborted();
      if ('text' in member || this.withheld.has(member.dataset)) continue;
      try {
        const { stream } = await deps.datasets.open(this.view, member.dataset, { file: member.file, signal });
        let size = 0;
        for await (const chunk of stream()) {
          signal.throwIfAborted();
          size += chunk.length;
        }
        if (size !== member.size) throw new Error(`Its file has ${size} bytes instead of ${member.size}.`);
      } catch (error) {
        signal.throwIfAborted();
        this.withheld.set(member.dataset, { type: 'problem', reason: withoutUrlSecrets(getErrorMessage(error)) });
      }
    }
  }

  private async listRestrictions(): Promise<ManifestLine[]> {
    const { view } = this;
    const { names } = this.context;
    const lines: ManifestLine[] = [];
    await this.yielder.each(this.items.values(), (item) => {
      if (item.kind !== 'dataset' || item.purged) return;
      const { record } = item;
      const access = names.roles(view, getRequiredRoles(view, record));
      const [manage, modify] = [names.roles(view, record.manage), names.roles(view, record.modify)];
      const control = names.control(view, getCopyControl(view, record));
      const hasOtherManager = record.manage?.some((role) => role !== view.account);
      if (!control && !hasOtherManager && access.length + modify.length === 0) return;
      const grantsAccess = isExplicitAccessGrant(view, record);
      lines.push({ type: 'restriction', ...this.identify(item), access, manage, modify, grantsAccess, control });
    });
    return lines;
  }

  private identify({ kind, id, hid, record }: ComputedHistoryItemState) {
    const parent = this.history.id;
    // Galaxy gives a new number to an element from another history.
    return { kind, id, parent, hid: record.history === parent ? hid : null, name: withoutUrlSecrets(record.name) };
  }
}

function explainGap(item: ComputedHistoryItemState): ExportGap {
  if (item.kind === 'collection') {
    const isWaiting = item.population.is === 'new' && !item.jobs.paused;
    return isWaiting ? UNFINISHED : { type: 'omitted', reason: 'Its elements are unknown.' };
  }
  if (item.purged) return PURGED;
  if (item.staysAt !== undefined) return { type: 'problem', reason: `It is a linked file at ${item.staysAt}.` };
  if (UNFINISHED_STATES.has(item.state)) return UNFINISHED;
  if (item.state !== 'deferred')
    return { type: 'omitted', reason: `It has no file, and its state is "${item.state}".` };
  const url = item.content?.origin?.uri === undefined ? 'its URL has a secret' : 'the archive has only its URL';
  return { type: 'omitted', reason: `It is deferred, and ${url}.` };
}
