/** Individual steps of a resumable upload (TUS 1.0), for tests that interrupt it. */
import type { Readable } from 'node:stream';
import type { GalaxyApiResponse, SimulatedUser } from '../../bin/demo/simulated-user.js';

const PATH = '/api/upload/resumable_upload/';
const VERSION = { 'tus-resumable': '1.0.0' };

/** Creates an upload and returns its URL path, which ends in the upload's id. */
export async function tusCreate(visitor: SimulatedUser, size: number): Promise<string> {
  const created = await visitor.fetch(PATH, {
    method: 'POST',
    headers: { ...VERSION, 'upload-length': String(size), origin: visitor.base },
  });
  if (created.status !== 201) throw new Error(`failed to create the upload: ${created.status} ${created.body}`);
  return new URL(String(created.headers.location), `${visitor.base}${PATH}`).pathname;
}

/** Sends upload data at `offset`. `length` sets a Content-Length, which may exceed the data actually sent. */
export function tusSend(
  visitor: SimulatedUser,
  upload: string,
  offset: number,
  body: Buffer | Readable,
  length?: number,
): Promise<GalaxyApiResponse> {
  return visitor.fetch(upload, {
    method: 'PATCH',
    headers: {
      ...VERSION,
      'upload-offset': String(offset),
      'content-type': 'application/offset+octet-stream',
      origin: visitor.base,
      ...(length === undefined ? {} : { 'content-length': String(length) }),
    },
    body,
  });
}

export async function tusOffset(visitor: SimulatedUser, upload: string): Promise<number> {
  const { headers } = await visitor.fetch(upload, { method: 'HEAD', headers: VERSION });
  return Number(headers['upload-offset']);
}

/** Creates a dataset from a completed upload, and returns its id. */
export async function createDatasetFromUpload(
  visitor: SimulatedUser,
  history: string,
  upload: string,
): Promise<string> {
  const element = {
    src: 'files',
    name: 'resumed',
    ext: 'auto',
    dbkey: '?',
    space_to_tab: false,
    to_posix_lines: false,
  };
  const created = await visitor.api<{ outputs: { id: string }[] }>('/api/tools/fetch', {
    method: 'POST',
    json: {
      history_id: history,
      targets: [{ destination: { type: 'hdas' }, elements: [element] }],
      auto_decompress: false,
      'files_0|file_data': { session_id: upload.slice(-32), name: 'resumed' },
    },
    headers: { origin: visitor.base },
  });
  return created.outputs[0]?.id as string;
}
