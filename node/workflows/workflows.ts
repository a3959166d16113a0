/**
 * This folder implements workflows: their file formats, versions, editor support and extraction from histories. This
 * file is the service for a user's stored workflows, with their names, sharing settings and versions. All of these are
 * in the owner's account log, so they move with the account.
 */

import { isDeepStrictEqual } from 'node:util';
import type { LogEntryPayload } from '../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../protocol/account/entry.js';
import { countRecordGroup, listRecordGroup, type RecordGrouping } from '../../protocol/account/record-groups.js';
import type { AccountView, WorkflowRecord, WorkflowVersionRecord } from '../../protocol/account/records.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { normalizeTag } from '../data/datasets/tag-text.js';
import type { UserRequestingDataAccess } from '../data/sharing/access.js';
import { iterateLinkedRuns } from '../data/sharing/linked-runs.js';
import { type ShareableItemWithOwner, SharedItemOwnerLookup } from '../data/sharing/owners.js';
import { ItemSharingService, type ItemSharingServiceDeps } from '../data/sharing/shareables.js';
import { buildShareableUpdate } from '../data/sharing/sharing-start.js';
import { deriveUuidFromText } from '../formats/uuid.js';
import { findSubworkflows, toWorkflowUuidKey, type WorkflowDefinition } from './definition.js';
import { workflowErrors } from './errors.js';
import { serializeGaWorkflow } from './ga.js';
import {
  buildWorkflowVersionDrafts,
  getWorkflowAndSubworkflowUuids,
  groupVersionsByWorkflow,
  hasAllDefinitionParts,
  listVersionsWithUuid,
  listWorkflowVersions,
  loadWorkflowDefinition,
  WORKFLOW_UUID_PATTERN,
} from './versions.js';

export interface WorkflowsDeps extends ItemSharingServiceDeps {
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
}

export interface WorkflowWithVersions {
  record: WorkflowRecord;
  /** The workflow's versions, oldest first; never empty. The index is the version number. */
  versions: readonly WorkflowVersionRecord[];
}

export type WorkflowUpdateFields = Omit<LogEntryPayload<'workflow.updated'>, 'id'>;

type NewWorkflow = Pick<WorkflowUpdateFields, 'published' | 'importable' | 'hidden'> & { source?: string | undefined };
type Version = Parameters<typeof buildWorkflowVersionDrafts>[0];

const WORKFLOWS_MAX = 10_000;
const VERSIONS_MAX = 5_000;
const ACTIVE: RecordGrouping<'workflow'> = { kind: 'workflow', keyOf: ({ deleted }) => (deleted ? undefined : '') };
const BY_UUID: RecordGrouping<'workflowVersion'> = {
  kind: 'workflowVersion',
  keyOf: ({ uuids }) => uuids?.[0] && toWorkflowUuidKey(uuids[0]),
};

export class Workflows {
  /** Sharing and access checks for workflows. */
  readonly shown: ItemSharingService<'workflow'>;

  constructor(private readonly deps: WorkflowsDeps) {
    this.shown = new ItemSharingService(deps, 'workflow', {
      notFound: (id) => workflowErrors('not-found', { what: 'workflow', id }),
      notAccessible: () => workflowErrors('not-accessible'),
      notOwner: () => workflowErrors('not-owner'),
      badSlug: (slug) => workflowErrors('bad-slug', { slug }),
      slugTaken: (slug) => workflowErrors('bad-slug', { slug }),
    });
  }

  /** Generates a UUID for a workflow that has none. */
  newUuid(): string {
    return deriveUuidFromText(`workflow:${this.deps.ids.next()}`);
  }

  /** Lists the account's workflows, or only those in `ids`. */
  list(view: AccountView, ids?: ReadonlySet<string>): WorkflowWithVersions[] {
    const versions = groupVersionsByWorkflow(view);
    return [...view.list('workflow')].flatMap((record) => {
      const own = versions.get(record.id);
      return own && (ids?.has(record.id) ?? true) ? [{ record, versions: own }] : [];
    });
  }

  /**
   * Returns a workflow with its versions.
   * @throws `workflows/not-found`
   */
  get(view: AccountView, id: string): WorkflowWithVersions {
    const record = view.get('workflow', id);
    const versions = record ? listWorkflowVersions(view, id) : [];
    if (record === undefined || versions.length === 0) throw workflowErrors('not-found', { what: 'workflow', id });
    return { record, versions };
  }

  /**
   * Resolves a workflow id, a version id, or the UUID of a version or of one of its subworkflows to the workflow's id.
   */
  idOf(view: AccountView | undefined, named: string): string {
    if (view === undefined) return named;
    if (!WORKFLOW_UUID_PATTERN.test(named)) return view.get('workflowVersion', named)?.workflow ?? named;
    const uuid = toWorkflowUuidKey(named);
    const all = listVersionsWithUuid(view, uuid);
    const own = all.filter((one) => getWorkflowAndSubworkflowUuids(view, one)[0] === uuid);
    const [oldest] = (own.length > 0 ? own : all).map(({ workflow }) => workflow).sort();
    if (oldest === undefined) throw workflowErrors('not-found', { what: 'workflow', id: named });
    return oldest;
  }

  /** Finds a subworkflow of the workflow `id` by its UUID. */
  inner(view: AccountView, id: string, uuid: string): WorkflowDefinition | undefined {
    if (!WORKFLOW_UUID_PATTERN.test(uuid)) return undefined;
    const sought = toWorkflowUuidKey(uuid);
    const named = this.get(view, id).versions.filter((one) =>
      getWorkflowAndSubworkflowUuids(view, one).includes(sought),
    );
    const newest = named.at(-1);
    if (newest === undefined || named.some((one) => getWorkflowAndSubworkflowUuids(view, one)[0] === sought))
      return undefined;
    return findSubworkflows(loadWorkflowDefinition(view, newest.id), sought)[0];
  }

  /**
   * Returns a version's definition (by default the latest) with the workflow's current annotation and tags.
   * @throws `workflows/not-found`
   */
  definition(view: AccountView, id: string, version?: number): { version: number; definition: WorkflowDefinition } {
    const { record, versions } = this.get(view, id);
    const number = version ?? versions.length - 1;
    const chosen = versions[number];
    if (chosen === undefined || chosen.isWithheld)
      throw workflowErrors('not-found', { what: 'version of that workflow', id: String(number) });
    const definition = loadWorkflowDefinition(view, chosen.id);
    return {
      version: number,
      definition: {
        ...definition,
        name: number === versions.length - 1 ? record.name : definition.name,
        annotation: record.annotation ?? '',
        tags: record.tags ?? [],
      },
    };
  }

  /**
   * Saves a new workflow with its first version.
   * @throws `workflows/too-many`, `workflows/too-large`, `workflows/bad-slug`
   */
  async create(
    account: string,
    definition: WorkflowDefinition,
    given: NewWorkflow = {},
  ): Promise<WorkflowWithVersions> {
    const version = this.newVersion(this.deps.ids.next());
    const { view } = await this.deps.log.append(account, (now) => this.creation(now, version, definition, given));
    return this.get(view, version.workflow);
  }

  /**
   * Finds a stored version identical to the definition, or returns the drafts that create it as a new workflow.
   * @throws The same errors as `create`
   */
  kept(
    now: AccountView,
    definition: WorkflowDefinition,
    given: NewWorkflow = {},
  ): { workflow: string; version: string; drafts: DraftLogEntry[] } {
    const known = this.findVersion(now, definition);
    if (known) return { workflow: known.workflow, version: known.id, drafts: [] };
    const version = this.newVersion(this.deps.ids.next());
    return { workflow: version.workflow, version: version.id, drafts: this.creation(now, version, definition, given) };
  }

  /** Finds a version that is identical to the definition, among the workflows that are not deleted. */
  findVersion(view: AccountView, definition: WorkflowDefinition): WorkflowVersionRecord | undefined {
    const wanted = serializeGaWorkflow(definition);
    return listRecordGroup(view, BY_UUID, definition.uuid.toLowerCase()).find((one) => {
      if (!hasAllDefinitionParts(one)) return false;
      const record = view.get('workflow', one.workflow);
      if (record === undefined || record.deleted) return false;
      return isDeepStrictEqual(serializeGaWorkflow(loadWorkflowDefinition(view, one.id)), wanted);
    });
  }

  /**
   * Stores an embedded subworkflow as a hidden workflow, so that it can be changed without touching its parent.
   * @throws The same errors as `create`
   */
  async storeSubworkflow(account: string, definition: WorkflowDefinition): Promise<{ workflow: string }> {
    let workflow = '';
    await this.deps.log.append(account, (now) => {
      const stored = this.kept(now, definition, { hidden: true });
      workflow = stored.workflow;
      return stored.drafts;
    });
    return { workflow };
  }

  private newVersion(workflow: string): Version {
    return { id: this.deps.ids.next(), workflow, createdAt: this.deps.clock.now() };
  }

  private creation(
    now: AccountView,
    version: Version,
    definition: WorkflowDefinition,
    given: NewWorkflow,
  ): DraftLogEntry[] {
    const { source, hidden, ...shown } = given;
    const id = version.workflow;
    if (countRecordGroup(now, ACTIVE, '') >= WORKFLOWS_MAX) throw workflowErrors('too-many', { max: WORKFLOWS_MAX });
    const payload = {
      id,
      createdAt: version.createdAt,
      name: definition.name.slice(0, NAME_CHARS_MAX),
      annotation: definition.annotation.slice(0, ANNOTATION_CHARS_MAX),
      tags: tagsFrom(definition.tags),
      ...this.shown.fields(now, { id }, definition.name, shown),
      ...(hidden ? { hidden } : {}),
      ...(source === undefined ? {} : { source: source.slice(0, SOURCE_CHARS_MAX) }),
    };
    return [{ type: 'workflow.created', payload }, ...buildWorkflowVersionDrafts(version, definition)];
  }

  /**
   * Updates a workflow. A new definition or, as in Galaxy, a new name adds a version.
   * @throws `workflows/not-found`, `workflows/no-name`, `workflows/too-large`
   */
  async update(
    account: string,
    id: string,
    change: WorkflowUpdateFields,
    definition?: WorkflowDefinition,
  ): Promise<WorkflowWithVersions> {
    if (change.name !== undefined && change.name.trim() === '') throw workflowErrors('no-name');
    const version = { id: this.deps.ids.next(), workflow: id, createdAt: this.deps.clock.now() };
    const { view } = await this.deps.log.append(account, (now) => {
      const { record, versions } = this.get(now, id);
      const revised = definition ?? renamed(now, { record, versions }, change.name);
      if (revised && versions.length >= VERSIONS_MAX) throw workflowErrors('too-many', { max: VERSIONS_MAX });
      const last = versions.at(-1);
      const previous =
        revised && last && last.standIns?.length !== 0 ? loadWorkflowDefinition(now, last.id) : undefined;
      const { published, importable, slug, ...rest } = change;
      const changed = Object.entries(rest).filter(([, value]) => value !== undefined);
      const fields: JsonObject = {
        ...(Object.fromEntries(changed) as JsonObject),
        ...this.shown.fields(now, record, change.name ?? record.name, { published, importable, slug }),
      };
      return [
        ...buildShareableUpdate('workflow', record, fields),
        ...(revised ? buildWorkflowVersionDrafts(version, revised, previous) : []),
      ];
    });
    return this.get(view, id);
  }

  /**
   * Returns a workflow that the reader may see, with its owner.
   * @throws `workflows/not-found`, `workflows/not-accessible`
   */
  async readable(reader: UserRequestingDataAccess, named: string): Promise<ShareableItemWithOwner<'workflow'>> {
    const id = (await this.findByLinkedRun(reader, named)) ?? this.idOf(reader.view, named);
    return this.shown.readable(reader, id, (owner) => this.idOf(owner, id));
  }

  /** Returns the id of a shared run's workflow, if `named` is the version that ran or one of its subworkflows. */
  private async findByLinkedRun(reader: UserRequestingDataAccess, named: string): Promise<string | undefined> {
    const isUuid = WORKFLOW_UUID_PATTERN.test(named);
    const uuid = toWorkflowUuidKey(named);
    const hasUuid = (view: AccountView, version: WorkflowVersionRecord | undefined) =>
      isUuid &&
      version &&
      hasAllDefinitionParts(version) &&
      getWorkflowAndSubworkflowUuids(view, version).includes(uuid);
    const { view: own, links } = reader;
    if (links === undefined || own?.get('workflow', named) || own?.get('workflowVersion', named)) return undefined;
    // A copy has the UUIDs of its original, and the reader's own workflow comes first.
    if (isUuid && own && listVersionsWithUuid(own, uuid).length > 0) return undefined;
    const owners = new SharedItemOwnerLookup(this.deps);
    for await (const { view, record } of iterateLinkedRuns(owners, this.deps.community, reader)) {
      if (record.version === named || hasUuid(view, view.get('workflowVersion', record.version)))
        return record.workflow;
    }
    return undefined;
  }
}

/** Returns the latest definition with a new name, or undefined if the name is unchanged. */
function renamed(
  view: AccountView,
  { record, versions }: WorkflowWithVersions,
  name: string | undefined,
): WorkflowDefinition | undefined {
  const newest = versions.at(-1);
  if (name === undefined || name === record.name || newest === undefined) return undefined;
  return { ...loadWorkflowDefinition(view, newest.id), name };
}

const NAME_CHARS_MAX = 1024;
const ANNOTATION_CHARS_MAX = 65_535;
const SOURCE_CHARS_MAX = 4096;
const TAGS_MAX = 200;
const TAG_CHARS_MAX = 255;

/** Whether the record of a new workflow holds only a part of its name, annotation or tags. */
export function exceedsRecordLimits({ name, annotation, tags }: WorkflowDefinition): boolean {
  const hasLongText = name.length > NAME_CHARS_MAX || annotation.length > ANNOTATION_CHARS_MAX;
  return hasLongText || new Set(tags).size > TAGS_MAX || tags.some((tag) => tag.length > TAG_CHARS_MAX);
}

function tagsFrom(tags: readonly string[]): string[] {
  const normalized = tags.map((tag) => normalizeTag(tag).slice(0, TAG_CHARS_MAX)).filter((tag) => tag !== '');
  return [...new Set(normalized)].slice(0, TAGS_MAX);
}
