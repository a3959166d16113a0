/**
 * A minimal keep-alive API client. `GalaxyApiClient` is not used because it cannot distinguish a rejection from a lost
 * response, and its cookies and redirects are not needed.
 */
import { Agent, request } from 'node:http';
import type { z } from 'zod';
import { gatewayErrors } from '../../../coordinator/errors.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';

/**
 * Outcome of an API request. `refused`: rejected without effect. `unanswered`: the effect is unknown. `wrong`: a
 * permanent error.
 */
export type ApiRequestOutcome =
  | { kind: 'answered'; text: string }
  | { kind: 'refused' | 'unanswered'; why: string; againMs: number }
  | { kind: 'wrong'; why: string };

const TIMEOUT_MS = 120_000;
/** Maximum time to keep retrying one request. */
const RETRY_MS_MAX = 600_000;
const RETRY_DELAY_MS = 1000;
/**
 * Gateway message for a node that failed mid-request. It has a rejection's status, but the request may have taken
 * effect.
 */
const NODE_FAILED_MESSAGE = gatewayErrors('node-failed').message;

export function classifyHttpResponse(status: number, text: string, retryAfter: string | undefined): ApiRequestOutcome {
  if (status >= 200 && status < 300) return { kind: 'answered', text };
  const why = `${status} ${text.slice(0, 300)}`;
  const againMs = Number(retryAfter) > 0 ? Number(retryAfter) * 1000 : RETRY_DELAY_MS;
  const isRefused = (status === 429 || status === 503) && !text.includes(NODE_FAILED_MESSAGE);
  if (isRefused) return { kind: 'refused', why, againMs };
  return status >= 500 ? { kind: 'unanswered', why, againMs } : { kind: 'wrong', why };
}

export class RetryingApiClient {
  private readonly agent: Agent;

  constructor(
    private readonly deps: { signal: AbortSignal },
    private readonly options: { url: string; key: string; localAddress?: string },
  ) {
    const { localAddress } = options;
    this.agent = new Agent({ keepAlive: true, ...(localAddress === undefined ? {} : { localAddress }) });
  }

  /** Sends one GET, or a POST if `json` is given. Rejects only when the signal is aborted. */
  private async once(path: string, json?: object): Promise<ApiRequestOutcome> {
    const { signal } = this.deps;
    signal.throwIfAborted();
    const reply = await new Promise<ApiRequestOutcome>((resolve) => {
      const broken = (error: Error) => resolve({ kind: 'unanswered', why: error.message, againMs: RETRY_DELAY_MS });
      const method = json === undefined ? 'GET' : 'POST';
      const headers = { 'x-api-key': this.options.key, ...(json && { 'content-type': 'application/json' }) };
      const options = { method, headers, agent: this.agent, timeout: TIMEOUT_MS, signal };
      const sent = request(new URL(path, this.options.url), options, (response) => {
        const parts: Buffer[] = [];
        response.on('data', (part: Buffer) => parts.push(part)).on('error', broken);
        response.on('end', () =>
          resolve(
            classifyHttpResponse(
              response.statusCode ?? 0,
              Buffer.concat(parts).toString(),
              response.headers['retry-after'],
            ),
          ),
        );
      });
      sent.on('timeout', () => sent.destroy(new Error(`no response within ${TIMEOUT_MS / 1000} s`)));
      sent.on('error', broken).end(json && JSON.stringify(json));
    });
    signal.throwIfAborted();
    return reply;
  }

  /** Sends a request and retries temporary failures, honouring Retry-After. Calls `onSetback` for each of them. */
  async insist(
    path: string,
    json?: object,
    onSetback?: (kind: 'refused' | 'unanswered') => void,
  ): Promise<ApiRequestOutcome> {
    const end = systemClock.monotonic() + RETRY_MS_MAX;
    for (;;) {
      const reply = await this.once(path, json);
      if (reply.kind === 'answered' || reply.kind === 'wrong') return reply;
      onSetback?.(reply.kind);
      if (systemClock.monotonic() + reply.againMs > end) return reply;
      await sleep(systemClock, reply.againMs, this.deps.signal);
    }
  }

  /** Sends a request with retries and parses the response. Throws if the request fails. */
  async need<T>(schema: z.ZodType<T>, path: string, json?: object): Promise<T> {
    return parseApiOutcome(schema, path, await this.insist(path, json));
  }

  close(): void {
    this.agent.destroy();
  }
}

export function parseApiOutcome<T>(schema: z.ZodType<T>, path: string, reply: ApiRequestOutcome): T {
  if (reply.kind !== 'answered') throw new Error(`${path} failed: ${reply.why}`);
  try {
    return schema.parse(JSON.parse(reply.text));
  } catch (cause) {
    throw new Error(`${path} returned an unexpected response: ${reply.text.slice(0, 300)}`, { cause });
  }
}
