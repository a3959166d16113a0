/**
 * Stores workflow versions in the owner's account log as compressed `.ga`, split into parts because entries are limited
 * in size. Versions are immutable, so a parsed definition is cached for as long as its record is in memory.
 */

import { gunzipSync, gzipSync } from 'node:zlib';
import type { DraftLogEntry } from '../../protocol/account/entry.js';
import {
  WORKFLOW_DEFINITION_PART_CHARS as PART_CHARS,
  UUIDS_PER_WORKFLOW_VERSION_MAX,
} from '../../protocol/account/kinds/workflow.js';
import { listRecordGroup, type RecordGrouping } from '../../protocol/account/record-groups.js';
import type { AccountView, WorkflowVersionRecord } from '../../protocol/account/records.js';
import { mapWorkflowSteps, toWorkflowUuidKey, type WorkflowDefinition } from './definition.js';
import { workflowErrors } from './errors.js';
import { migrateLegacyParamAndOutputNames } from './former-steps.js';
import { parseGaWorkflow, serializeGaWorkflow } from './ga.js';
import { STORED_PICK_TOOL_ID } from './pick-value.js';
import { listStepsAllowingSubstituteTools, markStepsAllowingSubstituteTools } from './substitute-tools.js';
import { withholdWorkflowLinks } from './withheld-links.js';

/** Maximum size of a workflow as JSON. A typical step takes about 2 kB. */
export const WORKFLOW_BYTES_MAX = 16 * 1024 * 1024;
export const WORKFLOW_UUID_PATTERN = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

const BY_WORKFLOW: RecordGrouping<'workflowVersion'> = { kind: 'workflowVersion', keyOf: ({ workflow }) => workflow };
/** The key of the versions whose records lack their UUIDs. */
const NO_UUIDS = '';
const BY_CONTAINED_UUID: RecordGrouping<'workflowVersion'> = {
  kind: 'workflowVersion',
  keyOf: ({ uuids }) => uuids?.map(toWorkflowUuidKey) ?? NO_UUIDS,
};

const definitionCache = new WeakMap<object, WorkflowDefinition>();
const readerCache = new WeakMap<WorkflowDefinition, WorkflowDefinition>();

/**
 * Decompresses and parses a stored workflow version, caching the result. A reader's view gives no link with a credential.
 * @throws `workflows/not-found`
 */
export function loadWorkflowDefinition(view: AccountView, version: string): WorkflowDefinition {
  const stored = loadStoredDefinition(view, version);
  if (view.unfiltered === undefined) return stored;
  const shown = readerCache.get(stored) ?? withholdWorkflowLinks(stored);
  readerCache.set(stored, shown);
  return shown;
}

function loadStoredDefinition(view: AccountView, version: string): WorkflowDefinition {
  const record = view.get('workflowVersion', version);
  const parts = record?.definition;
  if (record === undefined || !hasAllDefinitionParts(record) || parts === undefined) {
    throw workflowErrors('not-found', { what: 'workflow version', id: version });
  }
  const known = definitionCache.get(parts);
  if (known) return known;
  const bytes = gunzipSync(Buffer.from(parts.join(''), 'base64'), { maxOutputLength: WORKFLOW_BYTES_MAX });
  const definition = parseGaWorkflow(JSON.parse(bytes.toString('utf8')));
  markStepsAllowingSubstituteTools(definition, record.standIns);
  migrateLegacyParamAndOutputNames(definition);
  definitionCache.set(parts, definition);
  return definition;
}

/**
 * Returns a version's UUID followed by those of its subworkflows, as `toWorkflowUuidKey` does. Decompresses it only if
 * its record lacks them.
 * @throws `workflows/not-found`
 */
export function getWorkflowAndSubworkflowUuids(
  view: AccountView,
  { id, uuids }: WorkflowVersionRecord,
): readonly string[] {
  return uuids?.map(toWorkflowUuidKey) ?? uuidsIn(loadWorkflowDefinition(view, id));
}

/** Returns the complete versions of existing workflows that have this UUID key, or a subworkflow with it. */
export function listVersionsWithUuid(view: AccountView, uuid: string): WorkflowVersionRecord[] {
  return [uuid, NO_UUIDS]
    .flatMap((key) => listRecordGroup(view, BY_CONTAINED_UUID, key))
    .filter((one) => hasAllDefinitionParts(one) && view.get('workflow', one.workflow) !== undefined)
    .filter((one) => getWorkflowAndSubworkflowUuids(view, one).includes(uuid));
}

function uuidsIn({ uuid, steps }: WorkflowDefinition): string[] {
  return [uuid.toLowerCase(), ...steps.flatMap(({ subworkflow }) => (subworkflow ? uuidsIn(subworkflow) : []))];
}

/**
 * Returns a workflow's versions, oldest first, so the index is the version number. Omits versions with missing parts.
 */
export function listWorkflowVersions(view: AccountView, workflow: string): WorkflowVersionRecord[] {
  return listRecordGroup(view, BY_WORKFLOW, workflow).filter(hasAllDefinitionParts);
}

/**
 * Returns the number of the version that `named` identifies, or undefined for the latest. A UUID names the whole
 * workflow, unless the request sets `instance`.
 */
export function findVersionNumber(
  view: AccountView,
  versions: readonly WorkflowVersionRecord[],
  named: string,
  isInstance?: boolean | null,
): number | undefined {
  const isByUuid = isInstance && WORKFLOW_UUID_PATTERN.test(named);
  const number = versions.findLastIndex((one) =>
    isByUuid ? getWorkflowAndSubworkflowUuids(view, one)[0] === toWorkflowUuidKey(named) : one.id === named,
  );
  return number < 0 ? undefined : number;
}

export function groupVersionsByWorkflow(view: AccountView): Map<string, WorkflowVersionRecord[]> {
  const found = new Map<string, WorkflowVersionRecord[]>();
  for (const one of view.list('workflowVersion')) {
    if (!hasAllDefinitionParts(one)) continue;
    const known = found.get(one.workflow);
    if (known) known.push(one);
    else found.set(one.workflow, [one]);
  }
  return found;
}

/** Returns the id of each workflow's latest version, by workflow id. */
export function getLatestWorkflowVersionIds(view: AccountView): ReadonlyMap<string, string> {
  const newest = new Map<string, string>();
  for (const one of view.list('workflowVersion')) if (hasAllDefinitionParts(one)) newest.set(one.workflow, one.id);
  return newest;
}

/**
 * Builds the log entries that store a new workflow version.
 * @throws `workflows/too-large`
 */
export function buildWorkflowVersionDrafts(
  { id, workflow, createdAt }: { id: string; workflow: string; createdAt: number },
  definition: WorkflowDefinition,
  previous?: WorkflowDefinition,
): DraftLogEntry[] {
  const stored = mapWorkflowSteps(definition, (step) =>
    step.type === 'pick_value'
      ? {
          ...step,
          type: 'tool',
          tool: { id: STORED_PICK_TOOL_ID, version: '1' },
          rest: { name: step.label ?? step.type, ...step.rest },
        }
      : step,
  );
  const json = Buffer.from(JSON.stringify(serializeGaWorkflow(stored)), 'utf8');
  if (json.length > WORKFLOW_BYTES_MAX) {
    throw workflowErrors('too-large', { bytes: json.length, max: WORKFLOW_BYTES_MAX });
  }
  const compressed = gzipSync(json).toString('base64');
  const parts = Array.from({ length: Math.ceil(compressed.length / PART_CHARS) }, (_, part) =>
    compressed.slice(part * PART_CHARS, (part + 1) * PART_CHARS),
  );
  const uuids = uuidsIn(definition);
  const isNamed =
    uuids.length <= UUIDS_PER_WORKFLOW_VERSION_MAX && uuids.every((uuid) => WORKFLOW_UUID_PATTERN.test(uuid));
  return [
    ...parts.map((one, part) => ({
      type: 'workflow.definition',
      payload: { id, part, epoch: 0, attempt: 0, definition: one },
    })),
    {
      type: 'workflow.revised',
      payload: {
        id,
        workflow,
        createdAt,
        steps: definition.steps.length,
        parts: parts.length,
        standIns: listStepsAllowingSubstituteTools(definition, previous),
        ...(isNamed ? { uuids } : {}),
      },
    },
  ];
}

export function hasAllDefinitionParts({ definition, parts }: WorkflowVersionRecord): boolean {
  return (definition?.length ?? 0) >= parts;
}

/** Returns a version's definition, or undefined while parts of it have not reached this node. */
export function loadCompleteDefinition(
  view: AccountView,
  version: WorkflowVersionRecord,
): WorkflowDefinition | undefined {
  return hasAllDefinitionParts(version) ? loadWorkflowDefinition(view, version.id) : undefined;
}
