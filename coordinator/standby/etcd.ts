/**
 * The leader key in etcd, through the JSON gateway of its v3 API. The gateway writes 64-bit numbers as text and omits
 * zeros.
 */
import { readFile } from 'node:fs/promises';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { z } from 'zod';
import { standbyErrors } from '../../protocol/calls/standby.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { getErrorMessage, sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatSchemaProblem, validateWithSchema } from '../../protocol/runtime/text/schema-messages.js';
import { raceWithAbortSignal, runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import type { CoordinatorOptions } from '../options.js';
import type { EtcdLeaderKeyClient, EtcdLeaderKeyValue } from './election.js';
import { EtcdStatusError, explainEtcdFailure } from './etcd-advice.js';

const REQUEST_MS = 2000;
const RESPONSE_CHARS_MAX = 256 * 1024;

const rangeResponse = z.object({
  header: z.object({}),
  kvs: z.array(z.object({ value: z.string(), mod_revision: z.string() })).default([]),
});
const tokenResponse = z.object({ token: z.string() });
const grantResponse = z.object({ ID: z.string() });
const keepAliveResponse = z.object({ result: z.object({ TTL: z.string().default('0') }) });
const txnResponse = z.object({ header: z.object({ revision: z.string() }), succeeded: z.boolean().default(false) });

export type EtcdOptions = Pick<CoordinatorOptions, Extract<keyof CoordinatorOptions, `etcd.${string}`>>;

export class EtcdLeaderKey implements EtcdLeaderKeyClient {
  private readonly key: string;
  private lease: string | undefined;
  /** The etcd revision at which this machine wrote the leader key under its current etcd lease. */
  private written: string | undefined;
  private endpoint = 0;
  private session: { name: string; token: string } | undefined;

  constructor(
    private readonly deps: { coordinator: string; clock: Clock },
    private readonly options: EtcdOptions,
  ) {
    this.key = base64(`/distributed-galaxy/${deps.coordinator}/leader`);
  }

  async read(signal: AbortSignal): Promise<EtcdLeaderKeyValue | undefined> {
    const [found] = (await this.request('kv/range', { key: this.key }, rangeResponse, signal)).kvs;
    return found && { value: Buffer.from(found.value, 'base64').toString('utf8'), revision: found.mod_revision };
  }

  async hold(value: string, seen: EtcdLeaderKeyValue | undefined, signal: AbortSignal): Promise<boolean> {
    await this.renewLease(signal);
    // Skip an unchanged value, because each write grows etcd's history.
    if (seen?.value === value && seen.revision === this.written) return true;
    const { key, lease } = this;
    const transaction = {
      compare: [{ key, target: 'MOD', result: 'EQUAL', mod_revision: seen?.revision ?? '0' }],
      success: [{ request_put: { key, value: base64(value), lease } }],
    };
    const { succeeded, header } = await this.request('kv/txn', transaction, txnResponse, signal);
    this.written = succeeded ? header.revision : undefined;
    return succeeded;
  }

  private async renewLease(signal: AbortSignal): Promise<void> {
    if (this.lease !== undefined) {
      const { result } = await this.request('lease/keepalive', { ID: this.lease }, keepAliveResponse, signal);
      if (Number(result.TTL) > 0) return;
    }
    this.written = undefined;
    this.lease = (
      await this.request('lease/grant', { TTL: this.options['etcd.leaseSeconds'] }, grantResponse, signal)
    ).ID;
  }

  /** Sends a request to each etcd endpoint in turn, starting with the last one that worked. */
  private async request<S extends z.ZodType>(
    path: string,
    body: object,
    schema: S,
    signal: AbortSignal,
  ): Promise<z.output<S>> {
    const endpoints = this.options['etcd.endpoints'];
    const reasons: string[] = [];
    const advice = new Set<string | undefined>();
    while (reasons.length < endpoints.length) {
      const url = new URL(`/v3/${path}`, endpoints[this.endpoint]);
      try {
        const text = await runWithTimeout(this.deps.clock, REQUEST_MS, signal, (limit) =>
          raceWithAbortSignal(this.postAsUser(url, body, limit), limit),
        );
        const { data, problem } = validateWithSchema(schema, JSON.parse(text));
        if (problem !== undefined) throw new Error(`unexpected response from etcd (${formatSchemaProblem(problem)})`);
        return data;
      } catch (error) {
        signal.throwIfAborted();
        reasons.push(`${url.host}: ${sanitiseForDisplay(getErrorMessage(error))}`);
        advice.add(explainEtcdFailure(error, url));
        this.endpoint = (this.endpoint + 1) % endpoints.length;
      }
    }
    throw standbyErrors('etcd', { reason: [reasons.join('; '), ...advice].filter(Boolean).join('. ') });
  }

  private async postAsUser(url: URL, body: object, signal: AbortSignal): Promise<string> {
    const { 'etcd.user': name, 'etcd.passwordFile': file } = this.options;
    if (!name && !file) return this.post(url, body, signal);
    if (!name || !file) throw new Error('etcd.user and etcd.passwordFile must be set together');
    if (this.session?.name === name) {
      try {
        return await this.post(url, body, signal, this.session.token);
      } catch {
        // Authenticate again after any error: tokens expire, and etcd versions report that differently.
        signal.throwIfAborted();
        this.session = undefined;
      }
    }
    const password = (await readFile(file, 'utf8')).replace(/\r?\n$/, '');
    const response = await this.post(new URL('/v3/auth/authenticate', url), { name, password }, signal);
    this.session = { name, ...tokenResponse.parse(JSON.parse(response)) };
    return this.post(url, body, signal, this.session.token);
  }

  private async post(url: URL, body: object, signal: AbortSignal, token?: string): Promise<string> {
    // The files are read each time, so a renewed certificate needs no restart.
    const files = [this.options['etcd.caFile'], this.options['etcd.certFile'], this.options['etcd.keyFile']];
    const [ca, cert, key] = await Promise.all(files.map((file) => (file === null ? undefined : readFile(file))));
    const headers = token === undefined ? {} : { authorization: token };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      (url.protocol === 'https:' ? https : http)
        .request(url, { method: 'POST', headers, ca, cert, key, signal }, resolve)
        .on('error', reject)
        .end(JSON.stringify(body));
    });
    let text = '';
    for await (const part of response.setEncoding('utf8')) {
      text += part;
      if (text.length > RESPONSE_CHARS_MAX) throw new Error('the response from etcd is too large');
    }
    if (response.statusCode !== 200) throw new EtcdStatusError(response.statusCode ?? 0, text);
    return text;
  }
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64');
}
