/**
 * Remembers the port that the system chose for each listen address with port 0. Other members store this node's
 * addresses, and have nothing else to find it by while the coordinator is down.
 */
import { readFileSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { z } from 'zod';
import { writeDurably } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { ListenPortMemory } from '../../protocol/runtime/p2p/host.js';

export const KEPT_PORTS_FILE_NAME = 'peer-ports.json';

const portsSchema = z.record(z.string(), z.number().int().min(1).max(65_535));

export class KeptPeerPorts implements ListenPortMemory {
  constructor(
    private readonly deps: { logger: Logger },
    private readonly file: string,
  ) {}

  get(address: string): number | undefined {
    return this.read()[address];
  }

  set(address: string, port: number): void {
    const { logger } = this.deps;
    const ports = this.read();
    const before = ports[address];
    if (before === port) return;
    if (before !== undefined) logger.warn({ address, before, port }, 'the former peer port is taken; using another');
    try {
      writeDurably(dirname(this.file), basename(this.file), `${JSON.stringify({ ...ports, [address]: port })}\n`);
    } catch (error) {
      logger.warn({ file: this.file, reason: describeError(error) }, 'failed to save the peer port');
    }
  }

  /** A missing or damaged file only costs the ports, so it must not keep the node from starting. */
  private read(): Record<string, number> {
    try {
      return portsSchema.parse(JSON.parse(readFileSync(this.file, 'utf8')));
    } catch {
      return {};
    }
  }
}
