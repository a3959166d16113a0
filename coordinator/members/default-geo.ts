/**
 * The IP location database used when the operator configures none. It is downloaded, if missing, at the first lookup of
 * a public address, and each address family's file is read at first use. States:
 * - absent → fetching → ready or failed
 * - failed → fetching, after a pause
 * - ready → damaged, if a file cannot be read
 */
import { readFileSync } from 'node:fs';
import { isPublicAddress, parseIpAddress } from '../../protocol/runtime/addresses.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { type GeoDatabase, type LatLon, parseGeoDatabase } from './location.js';

export interface GeoDatabasePaths {
  ipv4: string;
  ipv6: string;
}

export interface GeoIpDatabaseFileProvider {
  /** Returns the paths of the IP location database's files, if they are already installed. */
  find(): Promise<GeoDatabasePaths | undefined>;
  fetch(signal: AbortSignal): Promise<GeoDatabasePaths>;
}

export interface GeoDatabaseStatus {
  /** The location database's state. `own` means that `geo.database` is used, and `off` that there is none. */
  state: 'absent' | 'fetching' | 'ready' | 'failed' | 'damaged' | 'own' | 'off';
  problem?: string;
}

const RETRY = { firstMs: 60_000, mostMs: 6 * 3_600_000 };

export class DefaultGeoDatabase implements GeoDatabase, LifecycleService {
  status: GeoDatabaseStatus = { state: 'absent' };
  private files: GeoDatabasePaths | undefined;
  /** File path → opened database. Null marks a damaged file, which is not read again. */
  private readonly opened = new Map<string, GeoDatabase | null>();
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: { source: GeoIpDatabaseFileProvider; clock: Clock; log: Logger }) {
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    this.files = await this.deps.source.find();
    this.transition({ state: this.files ? 'ready' : 'absent' });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  find(address: string): LatLon | undefined {
    if (!isPublicAddress(address)) return undefined;
    if (this.status.state === 'absent') {
      this.transition({ state: 'fetching' });
      this.fetch();
    }
    const file = this.files?.[parseIpAddress(address)?.bits === 32 ? 'ipv4' : 'ipv6'];
    if (file === undefined) return undefined;
    try {
      // Read synchronously, once per file, so that even the first user is located.
      if (!this.opened.has(file)) this.opened.set(file, parseGeoDatabase(readFileSync(file)));
      return this.opened.get(file)?.find(address);
    } catch (error) {
      this.opened.set(file, null);
      const problem = `The location database ${file} cannot be read (${describeError(error)}). Delete it and restart the coordinator.`;
      this.transition({ state: 'damaged', problem });
      return undefined;
    }
  }

  /** A failed download is expected on a machine without internet access, and is reported in `status`. */
  private fetch(): void {
    let failures = 0;
    this.background.repeat('fetch the location database', {
      clock: this.deps.clock,
      pass: async (signal) => {
        if (failures > 0) this.transition({ state: 'fetching' });
        try {
          this.files = await this.deps.source.fetch(signal);
          this.transition({ state: 'ready' });
          return 'done';
        } catch (error) {
          signal.throwIfAborted();
          this.transition({ state: 'failed', problem: describeError(error) });
          return getExponentialDelayMs(failures++, RETRY);
        }
      },
    });
  }

  private transition(status: GeoDatabaseStatus): void {
    this.status = status;
    this.deps.log[status.problem ? 'warn' : 'info']({ ...status }, 'location database state changed');
  }
}
