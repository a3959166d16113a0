/** Removes credentials from exported records, which an administrator reads and another server stores. Pure. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import { withholdJobText } from '../../data/provenance/job-references.js';
import { withoutUrlSecrets } from '../../data/sharing/url-secrets.js';
import { toSharedDataset } from '../../data/sharing/withheld.js';
import { withholdLinks } from '../../workflows/withheld-links.js';

/** Wrappers have no parameter type for credentials, so only the name shows that a text is one. */
const SECRET_PARAMETER =
  /passw(?:or)?d|passphrase|secrets?(?![a-z])|(?:api|access|secret|private)[_-]?key|(?:^|_)pwd|(?:ftp|ssh|smtp|db|user|login|proxy)_?pass$|token(?:_?(?:value|string|text|\d+))?$/i;
/** The parts of a data reference, and Galaxy's markers such as `__class__`. */
const STRUCTURAL_FIELD = /^(?:src$|id$|__)/;
const OPENED_STATE = '__opened_state__';

/** Empties the parameters that hold credentials. Returns the same object if there is none. */
function blankSecretParameters<T>(value: T, isInSecret = false): T {
  if (typeof value !== 'object' || value === null) return value;
  let hasChanged = false;
  const entries = Object.entries(value).map(([name, one]) => {
    const isSecret = (isInSecret && !STRUCTURAL_FIELD.test(name)) || SECRET_PARAMETER.test(name);
    // A switch such as `use_token` selects a branch of the form.
    const isText = typeof one === 'string' && !/^(true|false|yes|no)$/i.test(one);
    const blanked = isSecret && isText ? '' : blankSecretParameters(one, isSecret);
    hasChanged ||= blanked !== one;
    return [name, blanked];
  });
  if (!hasChanged) return value;
  return Array.isArray(value) ? (entries.map(([, one]) => one) as T) : Object.fromEntries(entries);
}

/** A tool that was given a credential may have printed it. */
function mayShowConsole(job: JobRecord | undefined): boolean {
  return blankSecretParameters(job?.params) === job?.params;
}

export function withoutJobSecrets(job: JobRecord): JobRecord {
  return withholdJobText({ ...job, params: blankSecretParameters(job.params) }, mayShowConsole(job));
}

export function withoutDatasetSecrets(view: AccountView, dataset: ComputedDatasetState): ComputedDatasetState {
  const showsConsole = mayShowConsole(dataset.job);
  const record = toSharedDataset(view, dataset.record, { job: dataset.job, showsConsole });
  return {
    ...dataset,
    record: { ...record, annotation: withholdLinks(record.annotation) },
    content: dataset.content && record.content,
    info: withoutUrlSecrets(showsConsole ? dataset.info : (record.info ?? '')),
  };
}

/** Cleans a `.ga` document, whose steps have their parameters as JSON within it. Returns the same object if it is clean. */
export function withoutWorkflowSecrets(document: JsonValue): JsonValue {
  const opened = JSON.parse(JSON.stringify(document), (name, value) => {
    if (name !== 'tool_state' || typeof value !== 'string') return value;
    try {
      return { [OPENED_STATE]: JSON.parse(value) };
    } catch {
      return value;
    }
  });
  const clean = withholdLinks(blankSecretParameters(opened));
  if (clean === opened) return document;
  const text = JSON.stringify(clean, (name, value) =>
    name === 'tool_state' && value?.[OPENED_STATE] !== undefined ? JSON.stringify(value[OPENED_STATE]) : value,
  );
  return JSON.parse(text);
}
