/**
 * Versions of a workflow in its owner's log: Galaxy's `.ga`, compressed, in parts, because an entry is short. A version is
 * never changed, so what was read of one is kept as long as its record is.
 */

import { gunzipSync, gzipSync } from 'node:zlib';
import type { Draft } from '../../protocol/account/entry.js';
import { WORKFLOW_UUIDS_MAX } from '../../protocol/account/kinds/workflow.js';
import type { AccountView, WorkflowVersionRecord } from '../../protocol/account/records.js';
import type { WorkflowDefinition } from './definition.js';
import { workflowErrors } from './errors.js';
import { renameFormerNames } from './former-steps.js';
import { readGa, writeGa } from './ga.js';
import { markStandIns, standInPositions } from './stand-ins.js';

/** As JSON. A step has some 2 kB. */
export const WORKFLOW_BYTES_MAX = 16 * 1024 * 1024;
const PART_CHARS = 32_768;
export const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

const read = new WeakMap<object, WorkflowDefinition>();

/** Errors: `workflows/not-found`. */
export function definitionOf(view: AccountView, version: string): WorkflowDefinition {
  const record = view.get('workflowVersion', version);
  const parts = record?.definition;
  if (record === undefined || !isWhole(record) || parts === undefined) {
    throw workflowErrors('not-found', { what: 'version of a workflow', id: version });
  }
  const known = read.get(parts);
  if (known) return known;
  const bytes = gunzipSync(Buffer.from(parts.join(''), 'base64'), { maxOutputLength: WORKFLOW_BYTES_MAX });
  const definition = readGa(JSON.parse(bytes.toString('utf8')));
  markStandIns(definition, record.standIns);
  renameFormerNames(definition);
  read.set(parts, definition);
  return definition;
}

/**
 * Its own UUID, then those of the workflows within it, in lower case. Only a version whose entry does not say them is
 * unpacked. Errors: `workflows/not-found`.
 */
export function uuidsOf(view: AccountView, { id, uuids }: WorkflowVersionRecord): readonly string[] {
  return uuids ?? uuidsIn(definitionOf(view, id));
}

function uuidsIn({ uuid, steps }: WorkflowDefinition): string[] {
  return [uuid.toLowerCase(), ...steps.flatMap(({ subworkflow }) => (subworkflow ? uuidsIn(subworkflow) : []))];
}

/** Oldest first: a version's number is its place here. One whose parts have not all arrived is not there yet. */
export function versionsOf(view: AccountView, workflow: string): WorkflowVersionRecord[] {
  return [...view.list('workflowVersion')].filter((one) => one.workflow === workflow && isWhole(one));
}

export function versionsByWorkflow(view: AccountView): Map<string, WorkflowVersionRecord[]> {
  const found = new Map<string, WorkflowVersionRecord[]>();
  for (const one of view.list('workflowVersion')) {
    if (!isWhole(one)) continue;
    const known = found.get(one.workflow);
    if (known) known.push(one);
    else found.set(one.workflow, [one]);
  }
  return found;
}

/** The id of each workflow's newest version, by the workflow's. */
export function newestVersions(view: AccountView): ReadonlyMap<string, string> {
  const newest = new Map<string, string>();
  for (const one of view.list('workflowVersion')) if (isWhole(one)) newest.set(one.workflow, one.id);
  return newest;
}

/** Errors: `workflows/too-large`. */
export function draftsOfVersion(
  { id, workflow, createdAt }: { id: string; workflow: string; createdAt: number },
  definition: WorkflowDefinition,
  previous?: WorkflowDefinition,
): Draft[] {
  const json = Buffer.from(JSON.stringify(writeGa(definition)), 'utf8');
  if (json.length > WORKFLOW_BYTES_MAX) {
    throw workflowErrors('too-large', { bytes: json.length, max: WORKFLOW_BYTES_MAX });
  }
  const packed = gzipSync(json).toString('base64');
  const parts = Array.from({ length: Math.ceil(packed.length / PART_CHARS) }, (_, part) =>
    packed.slice(part * PART_CHARS, (part + 1) * PART_CHARS),
  );
  const uuids = uuidsIn(definition);
  const isNamed = uuids.length <= WORKFLOW_UUIDS_MAX && uuids.every((uuid) => UUID.test(uuid));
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
        standIns: standInPositions(definition, previous),
        ...(isNamed ? { uuids } : {}),
      },
    },
  ];
}

export function isWhole({ definition, parts }: WorkflowVersionRecord): boolean {
  return (definition?.length ?? 0) >= parts;
}
