/** Simulates etcd with one leased key. The machine `etcd` can be partitioned like any other. */
import type { EtcdLeaderKeyClient, EtcdLeaderKeyValue } from '../../../coordinator/standby/election.js';
import { standbyErrors } from '../../../protocol/calls/standby.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import type { SimEnvironment } from '../machine.js';

export class SimulatedEtcd {
  readonly name = 'etcd';
  isUp = true;
  private record: (EtcdLeaderKeyValue & { expiresAt: number }) | undefined;
  private revision = 0;

  constructor(private readonly world: Pick<SimEnvironment, 'time' | 'network'>) {}

  clientOf(machine: string, clock: Clock, leaseMs: number): EtcdLeaderKeyClient {
    const { network, time } = this.world;
    const travel = async (from: string, to: string, signal: AbortSignal) => {
      const arrives = this.isUp && network.passes(from, to);
      await sleep(clock, arrives ? network.delay() : 2000, signal);
      if (!arrives) throw standbyErrors('etcd', { reason: 'no answer' });
    };
    const request = async <T>(signal: AbortSignal, work: () => T): Promise<T> => {
      await travel(machine, this.name, signal);
      if (this.record !== undefined && this.record.expiresAt <= time.now) this.record = undefined;
      const result = work();
      await travel(this.name, machine, signal);
      return result;
    };
    return {
      read: (signal) => request(signal, () => this.record),
      hold: (value, seen, signal) =>
        request(signal, () => {
          if (seen?.revision !== this.record?.revision) return false;
          if (value !== this.record?.value) this.revision += 1;
          this.record = { value, revision: String(this.revision), expiresAt: time.now + leaseMs };
          return true;
        }),
    };
  }
}
