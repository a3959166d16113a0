/**
 * Maps errors to the status and `{err_msg, err_code}` body that Galaxy's clients expect. Only this file knows Galaxy's
 * error codes; routes throw `DomainError`s and never set a failure status.
 */
import {
  type DomainError,
  defineErrors,
  describeError,
  type ErrorKind,
  isDomainError,
} from '../../../protocol/runtime/errors.js';
import { API_BODY_BYTES_MAX } from '../../../protocol/wire/limits.js';

export const FILE_TOO_LARGE_REASON = 'a file exceeds the size limit set by the option uploads.sizeMaxBytes';
export const URL_ENCODED_FORM_FIELDS_MAX = 5000;
/** Maximum number of fields, and separately of files, in a multipart form. */
export const FORM_PARTS_MAX = 1000;
export const TOO_MANY_FILES_REASON = `a form has too many files (at most ${FORM_PARTS_MAX}); send them in several requests`;

export function formatTooManyFormFieldsReason(max: number): string {
  return `a form has too many fields (at most ${max}); send fewer, or send JSON`;
}

export const apiErrors = defineErrors('api', {
  'bad-parameter': {
    kind: 'bad-request',
    say: '{parameter} {reason}.',
    mend: '',
  },
  'missing-parameter': { kind: 'bad-request', say: '{parameter} is missing.', mend: '{advice}' },
  'user-needed': {
    kind: 'bad-request',
    say: 'This request needs a user, and the master key does not belong to one.',
    mend: "Send a user's API key, or name a user in the header run-as.",
  },
  'malformed-body': {
    kind: 'bad-request',
    say: 'The body of the request could not be read: {reason}.',
    mend: 'Send well-formed JSON with "Content-Type: application/json".',
  },
  'malformed-id': {
    kind: 'malformed-id',
    say: 'Malformed id ( {id} ) specified, unable to decode.',
    mend: 'An id is 16 lower-case hexadecimal digits.',
  },
  'bad-viewer-link': {
    kind: 'forbidden',
    say: 'This link to a dataset is not valid, or has expired.',
    mend: 'Open the dataset in the viewer again from your history.',
  },
  'bad-report-link': {
    kind: 'forbidden',
    say: 'This address of a report is not valid, or has expired.',
    mend: 'Reload the page, or open the dataset again.',
  },
  'not-displayable': {
    kind: 'bad-request',
    say: 'The dataset cannot be sent to this viewer: {reason}.',
    mend: '{advice}',
  },
  'sign-in-needed': {
    kind: 'unauthenticated',
    say: 'API authentication required for this request.',
    mend: 'Sign in, or send an API key in the header x-api-key.',
  },
  'bad-key': {
    kind: 'unauthenticated',
    say: 'Provided API key is not valid.',
    mend: 'Create a new key under User > Preferences > Manage API Key.',
  },
  'basic-needed': {
    kind: 'unauthenticated',
    say: 'Authentication failed, bad user name or password.',
    mend: 'Send your e-mail address or public name and your password using HTTP Basic authentication.',
  },
  'admin-needed': {
    kind: 'admin-required',
    say: 'You must be an administrator to access this feature.',
    mend: '',
  },
  'no-access': { kind: 'forbidden', say: 'You are not allowed to access this {what}.', mend: '' },
  'not-owner': { kind: 'not-owner', say: 'You do not own this {what}.', mend: '' },
  'not-deleted': {
    kind: 'bad-request',
    say: 'The {what} "{name}" has not been deleted, so it cannot be {done}.',
    mend: '',
  },
  'ambiguous-purge': {
    kind: 'bad-request',
    say: 'Nothing was purged, because the tag filter "{tags}" is ambiguous: it selects other items if tags with a value (name:value) count too.',
    mend: 'Select the items one by one. In a script, send q=tag-exact for only the tag itself, or q=tag-name to include the tags with a value.',
  },
  'not-found': { kind: 'not-found', say: 'There is no {what} with id {id} on this node.', mend: '' },
  'tool-missing': {
    isList: true,
    kind: 'not-found',
    say: 'There is no tool with id {id} on this node.',
    mend: '{advice}',
  },
  'tool-elsewhere': {
    isList: true,
    kind: 'not-found',
    say: 'This job used {tool}, which {node} does not have. {where}.',
    mend: 'If another node has the tool, you can choose it as your preferred node. {advice}',
  },
  'no-history': { kind: 'not-found', say: 'You have no history.', mend: 'Create one with POST /api/histories.' },
  'no-such': { kind: 'not-found', say: 'There is no {what} "{id}" on this node.', mend: '' },
  'no-endpoint': { kind: 'not-found', say: 'The endpoint {method} {path} does not exist on this node.', mend: '' },
  'no-impersonation': {
    kind: 'forbidden',
    say: 'User impersonation is disabled on this Galaxy.',
    mend: 'Enable it with the option allowUserImpersonation.',
  },
  'not-implemented': {
    kind: 'not-implemented',
    say: '{method} {path} is not implemented on this node.',
    mend: '',
  },
  'no-pdf': {
    kind: 'not-implemented',
    say: 'This node cannot create PDF files.',
    mend: 'Open the {what} in a browser and print it to a PDF file.',
  },
  'too-large': { kind: 'too-large', say: 'The request is too large: {limit}.', mend: '' },
  'page-moved': {
    kind: 'forbidden',
    say: 'This page was loaded from your previous node, and cannot show or change your settings.',
    mend: 'Open your Galaxy in a new tab.',
  },
  'cross-site': {
    kind: 'forbidden',
    say: 'The request came from another site and was refused.',
    mend: 'Reload the page on this server and try again.',
  },
  'cannot-run-as': {
    kind: 'forbidden',
    say: 'User does not have permissions to run jobs as another user.',
    mend: "Use an administrator's API key, or remove run-as from the request.",
  },
  'bad-run-as': { kind: 'bad-request', say: 'There is no user {id} to run as.', mend: '' },
});

/**
 * Returns the result of a lookup by id.
 * @throws `api/not-found` if it is undefined
 */
export function requireFound<T>(found: T | undefined, what: string, id: string): T {
  if (found === undefined) throw apiErrors('not-found', { what, id });
  return found;
}

/**
 * Checks that an item is deleted before it is purged or restored. `done` names that action in the message.
 * @throws `api/not-deleted`
 */
export function requireDeleted(what: string, item: { name: string; deleted: boolean }, done: string): void {
  if (!item.deleted) throw apiErrors('not-deleted', { what, name: item.name, done });
}

export interface GalaxyErrorResponse {
  status: number;
  body: { err_msg: string; err_code: number; validation_errors?: string[] };
  /** Value of the `Retry-After` header, in seconds. */
  retryAfter?: number;
  /** Whether the error is a server fault, which is logged with its cause. */
  internal: boolean;
}

/** HTTP status and Galaxy error code for each error kind (lib/galaxy/exceptions/error_codes.json). */
const GALAXY: Record<ErrorKind, { status: number; code: number; retryAfter?: number }> = {
  'bad-request': { status: 400, code: 400008 },
  'malformed-id': { status: 400, code: 400009 },
  unauthenticated: { status: 401, code: 401001 },
  forbidden: { status: 403, code: 403002 },
  'not-owner': { status: 403, code: 403003 },
  'admin-required': { status: 403, code: 403006 },
  'not-found': { status: 404, code: 404001 },
  moved: { status: 410, code: 410001 },
  conflict: { status: 409, code: 409001 },
  'too-large': { status: 413, code: 413001 },
  'too-many': { status: 429, code: 429001, retryAfter: 30 },
  'no-space': { status: 507, code: 507001 },
  unavailable: { status: 503, code: 503001, retryAfter: 5 },
  timeout: { status: 503, code: 503001, retryAfter: 5 },
  'not-implemented': { status: 501, code: 501001 },
  untrusted: { status: 403, code: 403002 },
  corrupt: { status: 500, code: 500001 },
  // No Retry-After: the request may have taken effect, so an automatic retry could apply it twice.
  doubtful: { status: 500, code: 500001 },
  internal: { status: 500, code: 500001 },
};

/** Overrides for errors that have a more specific Galaxy code than their kind. */
const BY_CODE: Record<string, { status: number; code: number }> = {
  'api/sign-in-needed': { status: 403, code: 403001 },
  'api/missing-parameter': { status: 400, code: 400007 },
  'jobs/input-not-ready': { status: 400, code: 400015 },
  'api/user-needed': { status: 400, code: 400016 },
  'api/no-pdf': { status: 501, code: 501002 },
  'api/cannot-run-as': { status: 403, code: 400001 },
  'api/bad-run-as': { status: 400, code: 400002 },
  'histories/bad-slug': { status: 400, code: 400004 },
  'pages/no-title': { status: 400, code: 400007 },
  'pages/no-content': { status: 400, code: 400005 },
  'pages/bad-directive': { status: 400, code: 400013 },
  'pages/bad-slug': { status: 400, code: 400004 },
  'pages/slug-taken': { status: 400, code: 400006 },
};

const BODY_LIMIT = `the body is limited to ${API_BODY_BYTES_MAX / 2 ** 20} MiB (request.bytes); send files as uploads`;
/** Maps the client-error codes of Fastify and its plugins to API errors. */
const FASTIFY: Record<string, () => DomainError> = {
  FST_ERR_CTP_BODY_TOO_LARGE: () => apiErrors('too-large', { limit: BODY_LIMIT }),
  FST_REQ_FILE_TOO_LARGE: () => apiErrors('too-large', { limit: FILE_TOO_LARGE_REASON }),
  FST_PARTS_LIMIT: () =>
    apiErrors('too-large', { limit: `a form has too many parts (at most ${FORM_PARTS_MAX} fields and as many files)` }),
};

export function toGalaxyErrorResponse(error: unknown): GalaxyErrorResponse {
  if (isDomainError(error)) {
    const galaxy = GALAXY[error.kind];
    const { status, code } = BY_CODE[error.code] ?? galaxy;
    const internal = error.kind === 'internal' || error.kind === 'corrupt' || error.kind === 'doubtful';
    return {
      status,
      body: {
        err_msg: error.kind === 'internal' ? INTERNAL : describeError(error),
        err_code: code,
        ...listValidationErrors(error),
      },
      ...(galaxy.retryAfter !== undefined ? { retryAfter: galaxy.retryAfter } : {}),
      internal,
    };
  }
  const { code, statusCode, message } = error as { code?: string; statusCode?: number; message?: string };
  const known = code === undefined ? undefined : FASTIFY[code];
  if (known) return toGalaxyErrorResponse(known());
  if (statusCode !== undefined && statusCode >= 400 && statusCode < 500) {
    if (statusCode === 413) return toGalaxyErrorResponse(apiErrors('too-large', { limit: BODY_LIMIT }));
    return toGalaxyErrorResponse(
      apiErrors('malformed-body', { reason: (message ?? 'not readable').replace(/\.+$/, '') }),
    );
  }
  return { status: 500, body: { err_msg: INTERNAL, err_code: 500001 }, internal: true };
}

/** Names the invalid parameter for programs. As in Galaxy, each entry is a JSON text. */
function listValidationErrors({ code, data, message }: DomainError): { validation_errors?: string[] } {
  if (code !== 'api/bad-parameter' && code !== 'api/missing-parameter') return {};
  const type = code === 'api/missing-parameter' ? 'missing' : 'value_error';
  const parameter = String(data.parameter).slice(0, 200);
  // Some errors describe a part of the request in words.
  const loc = parameter.includes(' ') ? [] : parameter.split('.');
  return { validation_errors: [JSON.stringify({ type, loc, msg: message })] };
}

/** Builds a Galaxy error body from a status and message chosen by another protocol, such as TUS or HTTP ranges. */
export function toGalaxyErrorBody(status: number, text: string): GalaxyErrorResponse['body'] {
  const known = Object.values(GALAXY).find((one) => one.status === status);
  return { err_msg: text.trim() || INTERNAL, err_code: known?.code ?? status * 1000 + 1 };
}

const INTERNAL = "An internal error occurred. The administrator can find the details in this node's log.";
