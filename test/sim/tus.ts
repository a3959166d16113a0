/** A resumable upload as a client sends it: real HTTP and TUS, over a pair of streams in memory. */
import { createServer, request } from 'node:http';
import { duplexPair } from 'node:stream';
import { UPLOAD_PATH, type Uploads } from '../../node/datasets/uploads.js';
import { Gone } from './machine.js';

/** Resolves with the upload's id when all its bytes are acknowledged. */
export async function sendFile(uploads: Uploads, account: string, text: string): Promise<string> {
  await uploads.whenSettled(account);
  const [near, far] = duplexPair();
  const length = String(Buffer.byteLength(text));
  const headers = {
    'tus-resumable': '1.0.0',
    'upload-length': length,
    'content-type': 'application/offset+octet-stream',
  };
  return new Promise<string>((resolve, reject) => {
    createServer((asked, answer) => uploads.handle(account, asked, answer).catch(reject)).emit('connection', far);
    request({ createConnection: () => near, method: 'POST', path: UPLOAD_PATH, headers }, (answer) => {
      const id = answer.resume().headers.location?.split('/').at(-1);
      if (id !== undefined && answer.headers['upload-offset'] === length) resolve(id);
      else reject(new Gone(`the upload is refused with status ${answer.statusCode}`));
    })
      .on('error', reject)
      .end(text);
  });
}
