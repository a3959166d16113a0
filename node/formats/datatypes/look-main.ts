/** Entry point of the worker thread that sniffs and inspects files for API requests, one at a time. */

import { parentPort } from 'node:worker_threads';
import { reasonText } from '../../../protocol/runtime/errors.js';
import { createDatatypes } from './datatype-registry.js';
import type { LookAnswer, LookRequest } from './look-thread.js';

const datatypes = createDatatypes();

async function handle({ file, inspect }: LookRequest): Promise<LookAnswer> {
  try {
    if (inspect === undefined) return { extension: await datatypes.sniff(file) };
    return { inspection: await datatypes.inspect(file, inspect.extension, inspect.limits) };
  } catch (error) {
    return { fault: reasonText(error) };
  }
}

parentPort?.on('message', async (request: LookRequest) => parentPort?.postMessage(await handle(request)));
