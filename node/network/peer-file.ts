/** Reads `peers.json`, the cache of the other members' statuses, which an operator may read or delete. */
import { readFileSync, statSync } from 'node:fs';
import { z } from 'zod';
import { type PeerStatus, peerStatusSchema } from '../../protocol/calls/register.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { TRACKED_PEERS_MAX } from '../../protocol/wire/limits.js';

export const PEER_FILE_NAME = 'peers.json';
/** One peer's status takes about 500 bytes. */
const FILE_BYTES_MAX = 16 * 2 ** 20;
const peerFile = z.object({ peers: z.array(peerStatusSchema).max(TRACKED_PEERS_MAX) });

export function readPeerFile(file: string, logger: Logger): PeerStatus[] {
  try {
    if (statSync(file).size > FILE_BYTES_MAX) throw new Error('the file is too large');
    return peerFile.parse(JSON.parse(readFileSync(file, 'utf8'))).peers;
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
    if (!isMissing)
      logger.warn({ file, reason: describeError(error) }, 'the list of peers cannot be read; starting without it');
    return [];
  }
}
