/**
 * One caller of the API, with one connection that is kept. Rejected: the programs' `ApiClient`, whose cookies and
 * redirects are not needed here, and which does not tell a refusal from an answer that never came.
 */
import { Agent, request } from 'node:http';
import type { z } from 'zod';
import { gatewayErrors } from '../../../coordinator/errors.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';

/** `refused`: nothing was done. `unanswered`: it may have been done or not. `wrong`: asking again will not help. */
export type Reply =
  | { kind: 'answered'; text: string }
  | { kind: 'refused' | 'unanswered'; why: string; againMs: number }
  | { kind: 'wrong'; why: string };

const SILENCE_MS = 120_000;
/** So long a caller goes on asking for one thing. */
const PATIENCE_MS = 600_000;
const AGAIN_MS = 1000;
/** The gateway gives this the status of a refusal, though the node may have done what was asked. */
const BROKEN_OFF = gatewayErrors('node-failed').message;

export function replyOf(status: number, text: string, retryAfter: string | undefined): Reply {
  if (status >= 200 && status < 300) return { kind: 'answered', text };
  const why = `${status} ${text.slice(0, 300)}`;
  const againMs = Number(retryAfter) > 0 ? Number(retryAfter) * 1000 : AGAIN_MS;
  const isRefused = (status === 429 || status === 503) && !text.includes(BROKEN_OFF);
  if (isRefused) return { kind: 'refused', why, againMs };
  return status >= 500 ? { kind: 'unanswered', why, againMs } : { kind: 'wrong', why };
}

export class Client {
  private readonly agent: Agent;

  constructor(
    private readonly deps: { signal: AbortSignal },
    private readonly options: { url: string; key: string; localAddress?: string },
  ) {
    const { localAddress } = options;
    this.agent = new Agent({ keepAlive: true, ...(localAddress === undefined ? {} : { localAddress }) });
  }

  /** A GET, or with `json` a POST. Rejects only with the signal's reason. */
  private async once(path: string, json?: object): Promise<Reply> {
    const { signal } = this.deps;
    signal.throwIfAborted();
    const reply = await new Promise<Reply>((resolve) => {
      const broken = (error: Error) => resolve({ kind: 'unanswered', why: error.message, againMs: AGAIN_MS });
      const method = json === undefined ? 'GET' : 'POST';
      const headers = { 'x-api-key': this.options.key, ...(json && { 'content-type': 'application/json' }) };
      const options = { method, headers, agent: this.agent, timeout: SILENCE_MS, signal };
      const sent = request(new URL(path, this.options.url), options, (answer) => {
        const parts: Buffer[] = [];
        answer.on('data', (part: Buffer) => parts.push(part)).on('error', broken);
        answer.on('end', () =>
          resolve(replyOf(answer.statusCode ?? 0, Buffer.concat(parts).toString(), answer.headers['retry-after'])),
        );
      });
      sent.on('timeout', () => sent.destroy(new Error(`no answer within ${SILENCE_MS / 1000} s`)));
      sent.on('error', broken).end(json && JSON.stringify(json));
    });
    signal.throwIfAborted();
    return reply;
  }

  /** Asks again, no sooner than it is told to, while that may help. `onSetback` hears of each time. */
  async insist(path: string, json?: object, onSetback?: (kind: 'refused' | 'unanswered') => void): Promise<Reply> {
    const end = systemClock.monotonic() + PATIENCE_MS;
    for (;;) {
      const reply = await this.once(path, json);
      if (reply.kind === 'answered' || reply.kind === 'wrong') return reply;
      onSetback?.(reply.kind);
      if (systemClock.monotonic() + reply.againMs > end) return reply;
      await sleep(systemClock, reply.againMs, this.deps.signal);
    }
  }

  /** For what the benchmark cannot go on without. */
  async need<T>(schema: z.ZodType<T>, path: string, json?: object): Promise<T> {
    return read(schema, path, await this.insist(path, json));
  }

  close(): void {
    this.agent.destroy();
  }
}

export function read<T>(schema: z.ZodType<T>, path: string, reply: Reply): T {
  if (reply.kind !== 'answered') throw new Error(`${path} failed: ${reply.why}`);
  try {
    return schema.parse(JSON.parse(reply.text));
  } catch (cause) {
    throw new Error(`${path} was answered with something unexpected: ${reply.text.slice(0, 300)}`, { cause });
  }
}
