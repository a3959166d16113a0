/** Parses the source of an upload's content. Uploaded files are referenced by index, which the route resolves. */
import { z } from 'zod';
import { uploadErrors } from '../../data/datasets/errors.js';
import { INLINE_BASE64_URL_SCHEME } from '../../data/datasets/origin-uri.js';
import { isFileSourceUri } from '../../data/file-sources/file-sources.js';
import { truncateUrlForMessage } from '../../jobs/upload/plan.js';
import type { PlannedUploadSource } from '../../jobs/upload/planned-item.js';
import { parseDownloadUrl } from '../../remote/allowed-hosts.js';
import { resolveDownloadUrl } from '../../remote/zip-member.js';

export const PASTED_DATASET_NAME = 'Pasted Entry';

/** Matches a line that Galaxy treats as a URL. */
const URL_LINE = /^\s*(https?|ftp|s3|gs|drs|file|gx(?:files|userfiles|ftp|import|userimport)|base64|ssh):\/\/\S+/i;
/** Headers that the HTTP client sets itself and that users may not override. */
const OWN_HEADERS =
  /^(?:host|connection|content-length|transfer-encoding|range|if-range|accept-encoding|upgrade|te|expect)$/i;

export const uploadSourceFields = {
  src: z.string().max(50),
  // Galaxy writes a number or a boolean as Python prints it.
  paste_content: z
    .preprocess(
      (value) =>
        typeof value === 'boolean' ? (value ? 'True' : 'False') : typeof value === 'number' ? String(value) : value,
      z.string(),
    )
    .nullish(),
  url: z
    .string()
    .max(16 * 1024 * 1024)
    .nullish(),
  headers: z
    .record(
      z
        .string()
        .max(200)
        .regex(/^[\w!#$%&'*+.^`|~-]+$/, 'must be the name of a header'),
      z
        .string()
        .max(8192)
        .regex(/^[\t\x20-\x7e\x80-\xff]*$/, 'must be one line'),
    )
    .nullish(),
};

const sourceSchema = z.object(uploadSourceFields);

/**
 * Converts a fetch element's `src` fields into a source. `nextFile` returns the index of the next uploaded file.
 * @throws `uploads/by-url`, `uploads/not-offered`
 */
export function parseUploadSource(one: z.output<typeof sourceSchema>, nextFile: () => number): PlannedUploadSource {
  switch (one.src) {
    case 'files':
      return { kind: 'upload', index: nextFile() };
    case 'pasted':
      return { kind: 'text', text: one.paste_content ?? '' };
    case 'url':
      return parseUrlUploadSource(one.url ?? '', one.headers ?? {});
    default:
      throw uploadErrors('not-offered', {
        what: `Uploading from the source "${one.src.slice(0, 50)}"`,
        mend: 'Send the file itself (src "files"), its text (src "pasted"), or a URL (src "url"); on the server, name one in a file source (src "server_dir").',
      });
  }
}

/**
 * Validates a URL and converts it into an upload source. A `base64://` URL is decoded inline.
 * @throws `uploads/by-url`
 */
export function parseUrlUploadSource(text: string, headers: Record<string, string> = {}): PlannedUploadSource {
  const trimmed = text.trim();
  if (trimmed.toLowerCase().startsWith(INLINE_BASE64_URL_SCHEME)) {
    return { kind: 'text', text: Buffer.from(trimmed.slice(INLINE_BASE64_URL_SCHEME.length), 'base64') };
  }
  if (isFileSourceUri(trimmed)) return { kind: 'url', url: trimmed };
  if (trimmed.length > 10_000 || resolveDownloadUrl(trimmed) === undefined) {
    throw uploadErrors('by-url', {
      url: truncateUrlForMessage(text),
      reason: 'it does not begin with http://, https://, ftp://, gxfiles:// or base64://',
    });
  }
  const own = Object.entries(headers).filter(([name]) => !OWN_HEADERS.test(name));
  return {
    kind: 'url',
    url: parseDownloadUrl(trimmed)?.href ?? trimmed,
    ...(own.length > 0 ? { headers: Object.fromEntries(own) } : {}),
  };
}

/** Returns the default dataset name for a source, which for a URL is its last path segment. */
export function getDefaultUploadName(source: PlannedUploadSource): string {
  if (source.kind === 'text') return PASTED_DATASET_NAME;
  if (source.kind === 'url' && isFileSourceUri(source.url)) return source.url.split('/').filter(Boolean).at(-1) ?? '';
  const url = source.kind === 'url' ? resolveDownloadUrl(source.url) : undefined;
  if (url === undefined) return '';
  // Zenodo and other InvenioRDM repositories serve a file at `…/files/NAME/content`.
  const path = url.pathname.replace(/(\/files\/[^/]+)\/content$/, '$1');
  const last = path.split('/').filter(Boolean).at(-1) ?? url.hostname;
  try {
    return decodeURIComponent(last);
  } catch {
    return last;
  }
}

/** Returns the URLs in pasted text if its first line is a URL, as Galaxy's form does, or else undefined. */
export function parsePastedUrls(text: string, unservedSchemes: readonly string[] = []): string[] | undefined {
  const first = text.trimStart().split('\n', 1)[0] ?? '';
  if (!URL_LINE.test(first) || unservedSchemes.some((scheme) => first.toLowerCase().startsWith(scheme)))
    return undefined;
  return text.split(/\r\n|\n|\r/).flatMap((line) => (URL_LINE.test(line) ? [line.trim()] : []));
}
