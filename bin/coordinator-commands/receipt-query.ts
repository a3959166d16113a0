/** Asks a coordinator whether a receipt still stands: the one on this machine, or the one at the network's address. */
import { z } from 'zod';
import {
  RECEIPT_STANDING_PATH,
  type ReceiptStanding,
  type ReceiptStandingQuery,
  readReceiptStanding,
} from '../../coordinator/drains/receipt-standing.js';
import type { DrainReceipt } from '../../coordinator/drains/receipts.js';
import { httpBaseUrlSchema } from '../../protocol/calls/shapes.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { getErrorMessage, isDomainError } from '../../protocol/runtime/errors.js';
import { outgoingFetch } from '../../protocol/runtime/outgoing/client.js';
import { randomHex, systemRandom } from '../../protocol/runtime/random.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { SIGNED_TOKEN_CHARS_MAX } from '../../protocol/trust/signed.js';
import type { CommonCliFlags } from '../cli/options.js';
import { coordinatorCliArgumentErrors } from './errors.js';
import { readCoordinatorOptions } from './source.js';

export interface ReceiptQueryFlags extends CommonCliFlags {
  url?: string;
}

const RESPONSE_MS = 20_000;
const responseSchema = z.object({ standing: z.string() });

/** @throws `handover/receipt-invalid` if another network's coordinator responds, `coordinator-command/bad-arguments` */
export async function askReceiptStanding(
  { receipt, signer }: { receipt: DrainReceipt; signer: string },
  flags: ReceiptQueryFlags,
): Promise<ReceiptStanding> {
  if (flags.url !== undefined && !httpBaseUrlSchema.safeParse(flags.url).success)
    throw coordinatorCliArgumentErrors('bad-arguments', { reason: '--url must be an http:// or https:// address' });
  const query = { node: receipt.node, number: receipt.number, boot: receipt.boot, nonce: randomHex(systemRandom, 16) };
  const read = (response: unknown) => readReceiptStanding(responseSchema.parse(response).standing, query, signer);
  const local = flags.url === undefined ? await askOnThisMachine(query, flags) : undefined;
  if (local !== undefined) return read(local);
  const url = flags.url ?? httpBaseUrlSchema.safeParse(receipt.networkUrl).data;
  if (url === undefined) return { state: 'unconfirmed', reason: "it does not contain the network's address" };
  try {
    return read(await runWithTimeout(systemClock, RESPONSE_MS, undefined, (limit) => askAtUrl(url, query, limit)));
  } catch (error) {
    if (isDomainError(error, 'handover/receipt-invalid')) throw error;
    const isMalformed = error instanceof SyntaxError || error instanceof z.ZodError;
    // `fetch` gives the system's error only as the cause.
    const cause = isMalformed ? 'another program responded' : getErrorMessage((error as Error).cause ?? error);
    return { state: 'unconfirmed', reason: `the coordinator at ${url} could not be asked (${cause})` };
  }
}

/** Returns undefined unless this machine runs an active coordinator that the caller may use. */
async function askOnThisMachine(query: ReceiptStandingQuery, flags: CommonCliFlags): Promise<unknown> {
  try {
    const { folder } = readCoordinatorOptions(flags);
    return await runWithTimeout(systemClock, RESPONSE_MS, undefined, (limit) =>
      sendControlCommand(folder, 'receipt-standing', query, undefined, limit),
    );
  } catch {
    return undefined;
  }
}

async function askAtUrl(url: string, query: ReceiptStandingQuery, signal: AbortSignal): Promise<unknown> {
  const search = new URLSearchParams(
    Object.entries(query).map(([key, value]): [string, string] => [key, String(value)]),
  );
  const response = await outgoingFetch(`${url.replace(/\/$/, '')}${RECEIPT_STANDING_PATH}?${search}`, { signal });
  if (!response.ok) throw new Error(`HTTP status ${response.status}; a standby and versions before 0.7.0 cannot tell`);
  let body = Buffer.alloc(0);
  for await (const chunk of response.body ?? []) {
    body = Buffer.concat([body, chunk]);
    if (body.length > SIGNED_TOKEN_CHARS_MAX) throw new Error('the response is too long');
  }
  return JSON.parse(body.toString('utf8'));
}
