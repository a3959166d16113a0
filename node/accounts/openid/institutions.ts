/** CILogon's list of institutions, from which the web client lets users choose before it sends them to the provider. */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { getBareHostname } from '../../remote/allowed-hosts.js';
import { fetchText } from '../../remote/text.js';

const FETCH_MS = 15_000;
const LIST_BYTES_MAX = 16 * 2 ** 20;
const REFRESH_MS = 60 * 60_000;
const RETRY_MS = 30_000;

const institutionsSchema = z.array(z.looseObject({ EntityID: z.string(), DisplayName: z.string().nullish() }));
export type CilogonInstitution = z.output<typeof institutionsSchema>[number];

/** Caches the list and its failures, because every visit to the sign-in page requests it without authentication. */
export class CilogonInstitutionList {
  private list: Promise<CilogonInstitution[]> | undefined;
  private expiresAtMs = 0;

  constructor(
    private readonly deps: { clock: Clock },
    private readonly issuer: string,
  ) {}

  /** Returns the list, or the previous one if it cannot be refreshed. */
  get(): Promise<CilogonInstitution[]> {
    const { clock } = this.deps;
    const previous = this.list;
    if (previous !== undefined && clock.monotonic() < this.expiresAtMs) return previous;
    this.expiresAtMs = clock.monotonic() + REFRESH_MS;
    this.list = this.download().catch((error: unknown) => {
      this.expiresAtMs = clock.monotonic() + RETRY_MS;
      return previous?.catch(() => Promise.reject(error)) ?? Promise.reject(error);
    });
    return this.list;
  }

  private async download(): Promise<CilogonInstitution[]> {
    const url = new URL('/idplist/', this.issuer);
    const limits = { privateHosts: [getBareHostname(url)], bytesMax: LIST_BYTES_MAX };
    const text = await runWithTimeout(this.deps.clock, FETCH_MS, undefined, (signal) =>
      fetchText(this.deps, { url: url.href }, { ...limits, signal }),
    );
    try {
      return institutionsSchema.parse(JSON.parse(text));
    } catch (cause) {
      throw new Error(`${url.href} is not a list of institutions`, { cause });
    }
  }
}
