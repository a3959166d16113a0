/**
 * Legacy routes behind the client's "Edit Dataset Attributes" page: /dataset/get_edit and /dataset/set_edit.
 * The page displays `{message, status}`, but shows any HTTP error as "Unable to save dataset attributes". A rejected
 * edit therefore returns 200 with status `danger`. An unknown id or a malformed request is a normal error.
 */
import { z } from 'zod';
import { describeError, type ErrorKind, isDomainError } from '../../../protocol/runtime/errors.js';
import { computeMetadataAttributeChange, getEditableAttributes } from '../../data/datasets/attributes.js';
import type { DatasetChange } from '../../data/datasets/datasets.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { isAnonymousCaller, requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import { buildDatasetEditForms } from '../serializers/dataset-edit.js';
import { listConversionOptions, startVisibleConversion, type VisibleConversionDeps } from './converted.js';
import { listGenomeBuildOptions } from './genomes.js';
import { buildPermissionInputs, parseSelectedRoles } from './permission-forms.js';

const editQuery = z.object({ dataset_id: entityId });
const editBody = z.looseObject({
  dataset_id: entityId,
  operation: z.enum(['attributes', 'autodetect', 'datatype', 'datatype_detect', 'conversion', 'permission']),
});
const one = <S extends z.ZodType>(schema: S) => z.union([schema, z.tuple([schema]).transform(([value]) => value)]);
const attributesForm = z.looseObject({
  name: z.string().trim().min(1).max(1024).optional(),
  info: z.string().max(4096).nullish(),
  annotation: z.string().max(65_535).nullish(),
  dbkey: one(z.string().min(1).max(255)).nullish(),
});
const datatypeForm = z.object({ datatype: one(z.string().min(1).max(255)) });
const conversionForm = z.object({ target_type: one(z.string().min(1).max(255)) });

interface EditResponse {
  message: string;
  status: 'success' | 'info' | 'danger';
}

type Uses = 'histories' | 'datasets' | 'datatypes' | 'accounts' | 'tables' | 'options' | keyof VisibleConversionDeps;
type Form = z.output<typeof editBody>;

const JOB_REJECTIONS: readonly ErrorKind[] = [
  'bad-request',
  'forbidden',
  'conflict',
  'too-large',
  'too-many',
  'no-space',
  'not-implemented',
];

export const datasetEditRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { datasets, datatypes } = deps;

  app.get('/dataset/get_edit', reads(), async (request) => {
    const { view } = requireUserOrAnonymousAccount(request);
    const facts = requireEditable(datasets.get(view, parseRequestInput(editQuery, request.query).dataset_id));
    const current = deps.histories.sharing.permissions(request.caller, view, facts.record);
    const permissions = buildPermissionInputs(deps.accounts, view, current);
    const builds = listGenomeBuildOptions(view, deps.tables);
    return buildDatasetEditForms(facts, datatypes, builds, permissions, listConversionOptions(deps, facts));
  });

  app.put('/dataset/set_edit', async (request): Promise<EditResponse> => {
    const caller = requireUserOrAnonymousAccount(request);
    const form = parseRequestInput(editBody, request.body);
    const facts = datasets.get(caller.view, form.dataset_id);
    try {
      return await edit(deps, caller, requireEditable(facts), form);
    } catch (error) {
      if (isDomainError(error) && (isEditRejection(error.code) || isJobRejection(form, error.kind)))
        return { message: describeError(error), status: 'danger' };
      throw error;
    }
  });
};

function edit(
  deps: Pick<ApiDeps, Uses>,
  caller: ReturnType<typeof requireUserOrAnonymousAccount>,
  facts: ComputedDatasetState,
  form: Form,
) {
  const { accounts, histories, datasets, datatypes } = deps;
  const { account } = caller;
  const operations: Record<Form['operation'], () => Promise<EditResponse> | EditResponse> = {
    async attributes() {
      const change = attributesChange(facts, form, datatypes);
      if (Object.keys(change).length === 0) return { message: 'There was nothing to change.', status: 'info' };
      await datasets.update(account, facts.id, change);
      return success('Attributes updated.');
    },
    async autodetect() {
      await datasets.detectMetadata(account, facts.id);
      return success("The dataset's attributes were auto-detected from its content.");
    },
    async datatype() {
      const { datatype } = parseRequestInput(datatypeForm, form);
      if (facts.content === undefined) {
        throw datasetErrors('not-ready', { name: facts.record.name, state: facts.state });
      }
      const { extension } = await datasets.update(account, facts.id, { extension: datatype });
      return success(`Changed the type to ${extension}.`);
    },
    async datatype_detect() {
      const { extension } = await datasets.detectDatatype(account, facts.id);
      if (extension === facts.extension) return success(`The detected type is ${extension}, so nothing was changed.`);
      return success(`The type was detected and changed to ${extension}.`);
    },
    async conversion() {
      const { target_type: to } = parseRequestInput(conversionForm, form);
      await startVisibleConversion(deps, caller, facts, to);
      return success(`The conversion to ${to} has started. Its result is a new dataset in the history.`);
    },
    async permission() {
      if (isAnonymousCaller(caller)) throw apiErrors('sign-in-needed');
      const chosen = parseSelectedRoles(accounts, caller.view, form);
      await histories.sharing.setPermissions(caller, caller.view, facts.id, chosen);
      return success('Your changes completed successfully.');
    },
  };
  return operations[form.operation]();
}

/** Returns only the attributes that the form changed, because saved values override later auto-detection. */
function attributesChange(facts: ComputedDatasetState, form: Form, datatypes: ApiDeps['datatypes']): DatasetChange {
  const { name, info, annotation, dbkey } = parseRequestInput(attributesForm, form);
  const { change: metadata, problem } = computeMetadataAttributeChange(
    facts,
    getEditableAttributes(facts.extension, datatypes),
    form,
  );
  if (problem !== undefined) throw apiErrors('bad-parameter', { parameter: problem.name, reason: problem.reason });
  const note = annotation === undefined ? undefined : annotation || null;
  return {
    ...(name === undefined || name === facts.record.name ? {} : { name }),
    ...(info === undefined || (info ?? '') === facts.info ? {} : { info: info ?? '' }),
    ...(note === undefined || note === (facts.record.annotation ?? null) ? {} : { annotation: note }),
    ...(dbkey == null || dbkey === facts.genomeBuild ? {} : { genomeBuild: dbkey }),
    ...(metadata === undefined || Object.keys(metadata).length === 0 ? {} : { metadata }),
  };
}

function requireEditable(facts: ComputedDatasetState): ComputedDatasetState {
  if (facts.purged) throw datasetErrors('is-purged', { name: facts.record.name });
  return facts;
}

function success(message: string): EditResponse {
  return { message, status: 'success' };
}

/** Whether the error code rejects the user's edit, and so should be shown in the form instead of as an HTTP error. */
function isEditRejection(code: string): boolean {
  return (
    code === 'api/bad-parameter' ||
    code === 'api/missing-parameter' ||
    (code.startsWith('datasets/') && code !== 'datasets/not-found')
  );
}

/** Whether a conversion's job was rejected for a reason that the user can act on, such as a full quota. */
function isJobRejection({ operation }: Form, kind: ErrorKind): boolean {
  return operation === 'conversion' && JOB_REJECTIONS.includes(kind);
}
