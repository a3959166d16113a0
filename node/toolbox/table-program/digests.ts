/** Secure Hash / Message Digest (`secure_hash_message_digest`): writes a table of a file's checksums. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import type { LineWriter } from './lines.js';

export async function writeDigests(input: string, out: LineWriter, algorithms: string[]): Promise<string> {
  const hashes = algorithms.map((algorithm) => createHash(algorithm));
  for await (const chunk of createReadStream(input)) for (const hash of hashes) hash.update(chunk);
  out.write(`#${algorithms.join('\t')}`);
  out.write(hashes.map((hash) => hash.digest('hex')).join('\t'));
  return '';
}
