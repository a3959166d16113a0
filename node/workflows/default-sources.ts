/**
 * Keeps a workflow's default files at their author's institution when the workflow passes to a user of another. An export's
 * target needs no such care, because the user must choose it again (invocations/export-targets.ts).
 */
import { mapSelectedTexts } from '../../protocol/account/url-secrets.js';
import { isBareUri, qualifyUri } from '../data/file-sources/institution-uris.js';
import type { SourcePlaces } from '../data/file-sources/source-places.js';
import { getWorkflowSelectors } from './authorship.js';
import { mapWorkflowSteps, type WorkflowDefinition } from './definition.js';

type Places = Pick<SourcePlaces, 'findUserInstitution'> | undefined;

/** A top-level field of a downloaded workflow, and of the one in a run's archive. */
const INSTITUTION_MARK = 'source_institution';

/** Records the institution of a workflow's owner, if the workflow has bare URIs. */
export async function markSourceInstitution(
  places: Places,
  definition: WorkflowDefinition,
  owner: string,
): Promise<WorkflowDefinition> {
  const hasBareUri = [...getWorkflowSelectors(definition)].some(isBareUri);
  const institution = hasBareUri ? await places?.findUserInstitution(owner) : undefined;
  if (institution === undefined) return definition;
  return { ...definition, rest: { ...definition.rest, [INSTITUTION_MARK]: institution } };
}

/** Removes the mark. If it names another institution than the reader's, the default files name that one instead. */
export function applySourceInstitution(
  definition: WorkflowDefinition,
  readerInstitution: string | undefined,
): WorkflowDefinition {
  const { [INSTITUTION_MARK]: institution, ...rest } = definition.rest;
  if (typeof institution !== 'string') return definition;
  if (institution === readerInstitution) return { ...definition, rest };
  const qualify = (text: string) => (isBareUri(text.trim()) ? qualifyUri(text.trim(), institution) : text);
  return mapWorkflowSteps({ ...definition, rest }, (step) => {
    const isDataInput = step.type === 'data_input' || step.type === 'data_collection_input';
    return mapSelectedTexts(step, isDataInput ? { state: { default: true } } : { rest: { in: true } }, qualify);
  });
}

/** Returns a workflow as a reader must store or run it. */
export async function qualifySharedDefaults(
  places: Places,
  definition: WorkflowDefinition,
  { owner, reader }: { owner: string; reader: string | undefined },
): Promise<WorkflowDefinition> {
  if (reader === undefined || reader === owner) return definition;
  const marked = await markSourceInstitution(places, definition, owner);
  return applySourceInstitution(marked, await places?.findUserInstitution(reader));
}
