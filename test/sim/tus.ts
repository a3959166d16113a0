/** A resumable upload as a client sends it: real HTTP and TUS. */
import { createServer } from 'node:http';
import { TUS_UPLOAD_URL_PATH, type Uploads } from '../../node/data/uploads/uploads.js';
import { SimUnavailableError } from './machine.js';
import { sendInMemoryRequest } from './web.js';

/** Resolves with the upload's id when all its bytes are acknowledged. */
export async function sendFile(uploads: Uploads, account: string, text: string): Promise<string> {
  await uploads.whenSettled(account);
  const length = String(Buffer.byteLength(text));
  const headers = {
    'tus-resumable': '1.0.0',
    'upload-length': length,
    'content-type': 'application/offset+octet-stream',
  };
  const server = createServer((request, response) => void uploads.handle(account, request, response));
  const response = await sendInMemoryRequest(server, { method: 'POST', path: TUS_UPLOAD_URL_PATH, headers }, text);
  const id = response.resume().headers.location?.split('/').at(-1);
  if (id !== undefined && response.headers['upload-offset'] === length) return id;
  throw new SimUnavailableError(`the upload was rejected with status ${response.statusCode}`);
}
