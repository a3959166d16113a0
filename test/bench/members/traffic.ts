/** Reads what processes have sent on their TCP connections, and written to disk, from Linux's counters. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { PROCESS_HANG_MS } from '../../support/deadlines.js';

export interface ProcessTraffic {
  /** TCP payload, without the headers of the packets. */
  sentBytes: number;
  sentPackets: number;
  diskBytes: number;
}

interface SocketCounters {
  pid: number;
  bytes: number;
  packets: number;
}

/** Returns a function that gives each process's traffic since this call. Connections that have closed do not count. */
export function startTrafficCounter(pids: readonly number[]): () => ProcessTraffic[] {
  const socketsBefore = readSockets();
  const diskBefore = pids.map(readDiskBytes);
  return () => {
    const sockets = [...readSockets()];
    return pids.map((pid, index) => {
      const own = sockets.filter(([, socket]) => socket.pid === pid);
      const sum = (field: 'bytes' | 'packets') =>
        own.reduce((total, [ends, socket]) => total + socket[field] - (socketsBefore.get(ends)?.[field] ?? 0), 0);
      const diskBytes = readDiskBytes(pid) - (diskBefore[index] ?? 0);
      return { sentBytes: sum('bytes'), sentPackets: sum('packets'), diskBytes };
    });
  };
}

/** Returns the counters of the open connections, by their two addresses. */
function readSockets(): Map<string, SocketCounters> {
  const flags = ['--tcp', '--numeric', '--info', '--processes', '--oneline', '--no-header'];
  const options = { encoding: 'utf8', maxBuffer: 2 ** 28, timeout: PROCESS_HANG_MS } as const;
  const lines = execFileSync('ss', [...flags, 'state', 'established'], options).split('\n');
  return new Map(
    lines.map((line) => {
      const read = (pattern: RegExp) => Number(pattern.exec(line)?.[1] ?? 0);
      const ends = line.split(/\s+/).slice(2, 4).join(' ');
      return [ends, { pid: read(/pid=(\d+)/), bytes: read(/ bytes_sent:(\d+)/), packets: read(/ segs_out:(\d+)/) }];
    }),
  );
}

function readDiskBytes(pid: number): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
}
