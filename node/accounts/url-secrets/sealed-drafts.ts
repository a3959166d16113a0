/**
 * Seals the fields of a draft entry, and guards work with sealed parameters against older nodes. Version 0.3.0 would
 * pass a placeholder to the tool as if it were the value. Such work is therefore stored with a requirement that no node
 * meets, so that it waits. A node that opens the secrets removes the requirement as it reads the record. Pure.
 */
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { RequiredDataTableRow, WorkflowStepRequirements } from '../../../protocol/account/needs.js';
import {
  getPlaceholderSecretId,
  listSelectedTexts,
  mapSelectedTexts,
  SEALED_RECORD_FIELDS,
  type SecretTextMapper,
} from '../../../protocol/account/url-secrets.js';
import type { StoredRecordView } from '../../../protocol/log/secret-sealer.js';

// Users read these in "waits for the reference data "KEY" (TABLE)" and "waits for version VERSION of the tool "ID"".
const JOB_GUARD = { table: 'it needs a node that is newer than 0.3.0', key: 'key of a sealed URL' };
const INVOCATION_GUARD = { kind: 'tool', id: 'opener of sealed URLs', version: 'newer than 0.3.0' } as const;

const KIND_OF_ENTRY: Readonly<Record<string, string>> = {
  'dataset.created': 'dataset',
  'tool_request.created': 'toolRequest',
  'landing.claimed': 'landing',
  'workflow.created': 'workflow',
};

export function sealDraftFields(view: StoredRecordView, draft: DraftLogEntry, seal: SecretTextMapper): DraftLogEntry {
  const payload = sealPayload(view, draft, (kind, fields) =>
    mapSelectedTexts(fields, SEALED_RECORD_FIELDS[kind] ?? {}, seal),
  );
  return payload === draft.payload ? draft : { ...draft, payload };
}

function sealPayload(
  view: StoredRecordView,
  { type, payload }: DraftLogEntry,
  seal: (kind: string, fields: JsonObject) => JsonObject,
): JsonObject {
  const id = String(payload.id);
  switch (type) {
    case 'job.outcome':
      return seal('job', { outcome: payload }).outcome as JsonObject;
    case 'job.submitted': {
      // An older node would run an upload or a collection operation without checking its requirements.
      if (/^(?:__(?!IMPORT_HISTORY__$)|upload1$)/.test(String(payload.tool))) return payload;
      const sealed = seal('job', payload);
      return hasPlaceholder(sealed.params) ? guardJob(sealed) : sealed;
    }
    case 'job.inputs':
      return isStoredSealed(view, 'job', id) ? seal('job', payload) : payload;
    case 'job.pinned':
      return payload.references && isStoredSealed(view, 'job', id) ? guardJob(payload) : payload;
    case 'invocation.created': {
      const parent = (payload.parent as { invocation: string } | undefined)?.invocation;
      // Only the outermost invocation has requirements, so only it can guard the values of a subworkflow.
      if (parent !== undefined && !isStoredSealed(view, 'invocation', findRoot(view, parent))) return payload;
      const sealed = seal('invocation', payload);
      const isGuarded = sealed.needs !== undefined && hasPlaceholder([sealed.inputs, sealed.parameters]);
      return isGuarded ? guardInvocation(view, sealed, String(payload.version)) : sealed;
    }
    case 'invocation.pinned':
      if (!isStoredSealed(view, 'invocation', id)) return payload;
      return guardInvocation(view, payload, view.get('invocation', id)?.version ?? '');
    default:
      return KIND_OF_ENTRY[type] ? seal(KIND_OF_ENTRY[type], payload) : payload;
  }
}

export function removeVersionGuard(kind: string, record: JsonObject): JsonObject {
  if (kind === 'job' && getReferences(record).some(isJobGuard)) {
    const { references: _, ...rest } = record;
    const references = getReferences(record).filter((one) => !isJobGuard(one));
    return references.length > 0 ? { ...rest, references: references as JsonObject[] } : rest;
  }
  if (kind !== 'invocation' || !getNeeds(record).some(isInvocationGuard)) return record;
  return { ...record, needs: getNeeds(record).filter((one) => !isInvocationGuard(one)) as JsonObject[] };
}

function guardJob(payload: JsonObject): JsonObject {
  const references = [JOB_GUARD, ...getReferences(payload).filter((one) => !isJobGuard(one))];
  return { ...payload, references: references as JsonObject[] };
}

/** The guard comes first, because a step takes the first tool that is listed for it. */
function guardInvocation(view: StoredRecordView, payload: JsonObject, version: string): JsonObject {
  const needs = getNeeds(payload).filter((one) => !isInvocationGuard(one));
  // The steps of user-defined tools have no requirements, so the listed steps are not all.
  let length = view.get('workflowVersion', version)?.steps ?? 0;
  for (const { steps } of needs) length = Math.max(length, Math.max(...steps) + 1);
  const guard = { need: INVOCATION_GUARD, steps: Array.from({ length }, (_, step) => step) };
  return { ...payload, needs: [guard, ...needs] as JsonObject[] };
}

function isStoredSealed(view: StoredRecordView, kind: 'job' | 'invocation', id: string): boolean {
  const { params, inputs, parameters } = view.storedOf(kind, id)?.last ?? {};
  return hasPlaceholder(kind === 'job' ? params?.[1] : [inputs?.[1], parameters?.[1]]);
}

function findRoot(view: StoredRecordView, invocation: string): string {
  const parent = view.get('invocation', invocation)?.parent;
  return parent === undefined ? invocation : findRoot(view, parent.invocation);
}

function hasPlaceholder(value: unknown): boolean {
  return listSelectedTexts(value, true, (text) => getPlaceholderSecretId(text) !== undefined).length > 0;
}

function getReferences({ references = [] }: JsonObject): RequiredDataTableRow[] {
  return references as RequiredDataTableRow[];
}

function getNeeds({ needs = [] }: JsonObject): WorkflowStepRequirements {
  return needs as WorkflowStepRequirements;
}

function isJobGuard({ table }: RequiredDataTableRow): boolean {
  return table === JOB_GUARD.table;
}

function isInvocationGuard({ need }: WorkflowStepRequirements[number]): boolean {
  return need.kind === 'tool' && need.id === INVOCATION_GUARD.id;
}
