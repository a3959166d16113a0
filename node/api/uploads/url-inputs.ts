/** Inputs of tools and workflows that are given by URL: a file, or a collection that is written out in the request. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import { checkUploadCollectionShape } from '../../jobs/upload/plan.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { isFileOrCollectionDefault } from '../../workflows/step-defaults.js';
import type { ApiDeps } from '../http/context.js';
import type { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { parseRequestInput } from '../http/validation.js';
import { planFetchTargets } from './fetch-request.js';
import { toFetchTargets, type UrlDataInput, urlDataInputSchema } from './landing-files.js';
import { resolveUploadItems, submitUpload, type UploadDepKeys } from './uploads.js';

export type UrlInputDeps = Pick<ApiDeps, Exclude<UploadDepKeys, 'clock'>>;
type Caller = ReturnType<typeof requireUserOrAnonymousAccount>;

/** Parses an input given by URL (`src: url` or CWL-style `class: File`). Returns undefined for other inputs. */
export function parseUrlInput(value: JsonValue): UrlDataInput | undefined {
  if (!isObject(value)) return undefined;
  if (value.src === 'url')
    return parseRequestInput(urlDataInputSchema, { to_posix_lines: true, ...value, class: 'File' });
  return value.src === undefined && isFileOrCollectionDefault(value)
    ? parseRequestInput(urlDataInputSchema, value)
    : undefined;
}

/** Validates an input's URLs, datatypes and structure, without fetching anything. */
export async function planUrlInput(deps: UrlInputDeps, caller: Caller, input: UrlDataInput) {
  const { items: planned, collections } = planFetchTargets({ targets: toFetchTargets([input]) });
  const items = await resolveUploadItems(deps, caller, planned, {}, new Map());
  for (const collection of collections) checkUploadCollectionShape(collection, items);
  return { items, collections };
}

/** Starts the upload job of an input. Jobs that read the input wait for it. */
export async function startUrlInput(
  deps: UrlInputDeps,
  caller: Caller,
  history: string,
  input: UrlDataInput,
): Promise<{ kind: 'dataset' | 'collection'; id: string }> {
  const { items, collections } = await planUrlInput(deps, caller, input);
  const upload = await submitUpload(deps, caller, { history, tool: '__DATA_FETCH__', items, collections }, new Map());
  const [collection] = upload.output_collections;
  return collection ? { kind: 'collection', id: collection.id } : { kind: 'dataset', id: upload.outputs[0]?.id ?? '' };
}
