/** Compares the responses of the two runs to one request, apart from ids, times and the node's address. */
import { Readable } from 'node:stream';
import { gunzipSync } from 'node:zlib';
import type { GalaxyApiResponse } from '../../../bin/node-commands/api-client.js';
import { readTarFiles } from '../../../node/formats/archives/tar.js';
import { readZipTexts } from '../zip.js';

export interface ResponseDifference {
  /** The path of the field, such as `body[].sources[].source_uri`. An archive's files are fields of the body. */
  field: string;
  values: [unknown, unknown];
}

const VARIABLE_TEXTS: [pattern: RegExp, replacement: string][] = [
  [/(?<![0-9a-f])[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}(?![0-9a-f])/g, '<uuid>'],
  [/(?<=-)[0-9a-f]{20}(?![0-9a-f])/g, '<secret of a link>'],
  [/(?<![0-9a-f])[0-9a-f]{16}(?![0-9a-f])/g, '<id>'],
  [/\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?( [AP]M)?/g, '<time>'],
  [/\b127(\.\d+){3}(:|%3A)\d+/g, '<address>'],
  [/12D3Koo\w+/g, '<peer>'],
  [/(?<=create_time_pretty":")[^"]+/g, '<time>'],
  [/(?<=server_startttime":)\d+/g, '0'],
  // The web client's page has a session token, and its hash in the content security policy.
  [/(?<="session_csrf_token":")[^"]+|(?<='sha256-)[^']+/g, '<token>'],
];
/** Headers that differ between any two responses. A length adds nothing to the body, unless there is no body. */
const VARIABLE_HEADERS = /^(date|last-modified|set-cookie|x-request-id|content-length)$/;

/** With `ignoresOrder`, a list is compared as a set. Items that are sorted by time can tie in only one run. */
export async function findDifferences(
  responses: readonly GalaxyApiResponse[],
  { ignoresOrder = false } = {},
): Promise<ResponseDifference[]> {
  const [first, second] = await Promise.all(responses.map(readResponse));
  for (const body of ignoresOrder ? [first?.body, second?.body] : []) {
    if (Array.isArray(body)) body.sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1));
  }
  if (first?.status !== second?.status) return [{ field: 'status', values: [first?.status, second?.status] }];
  return [...compareValues(first, second, '')];
}

async function readResponse({ status, headers, body }: GalaxyApiResponse) {
  const kept = Object.entries(headers).filter(([name]) => !VARIABLE_HEADERS.test(name));
  return {
    status,
    headers: readText(JSON.stringify(Object.fromEntries(kept))),
    body: body.length === 0 ? headers['content-length'] : await readBody(body),
  };
}

async function readBody(bytes: Buffer): Promise<unknown> {
  if (bytes[0] === 0x1f && bytes[1] === 0x8b) return readBody(gunzipSync(bytes));
  const files: [path: string, text: string][] = [];
  if (bytes.toString('latin1', 0, 2) === 'PK') files.push(...Object.entries(await readZipTexts(bytes)));
  else if (bytes.toString('latin1', 257, 262) === 'ustar') {
    for await (const { path, content } of readTarFiles(Readable.from([bytes]))) {
      files.push([path, Buffer.concat(await Readable.from(content).toArray()).toString()]);
    }
  } else return readText(bytes.toString());
  return Object.fromEntries(files.map(([path, text], index) => [`${index}:${normaliseText(path)}`, readText(text)]));
}

/** Returns a text's JSON value, or else its lines. */
function readText(text: string): unknown {
  let keys = 0;
  // Number the keys that are ids, which would otherwise overwrite each other.
  const stable = normaliseText(text).replaceAll('>":', () => `> ${keys++}":`);
  try {
    return JSON.parse(stable);
  } catch {
    return stable.split('\n');
  }
}

function normaliseText(text: string): string {
  return VARIABLE_TEXTS.reduce((all, [pattern, replacement]) => all.replaceAll(pattern, replacement), text);
}

function* compareValues(first: unknown, second: unknown, field: string): Generator<ResponseDifference> {
  if (typeof first !== 'object' || typeof second !== 'object' || first === null || second === null) {
    if (first !== second) yield { field, values: [first, second] };
  } else if (Array.isArray(first) && Array.isArray(second)) {
    if (first.length !== second.length) yield { field: `${field}.length`, values: [first.length, second.length] };
    else for (const [index, one] of first.entries()) yield* compareValues(one, second[index], `${field}[]`);
  } else {
    for (const key of new Set([...Object.keys(first), ...Object.keys(second)])) {
      const name = field === '' ? key : `${field}.${key.replace(/^\d+:| \d+$/, '')}`;
      yield* compareValues(Reflect.get(first, key), Reflect.get(second, key), name);
    }
  }
}
