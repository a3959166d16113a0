/** Implements `galaxy-node join` for a stopped node, and for a running node, which connects immediately. */
import type { ControlCommandHandler, ControlCommandProgressCallback } from '../../protocol/runtime/control.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { importRunErrors } from '../import/errors.js';
import { listImportStates } from '../import/state.js';
import { type JoinedNetworkRecord, readJoinedNetworkRecord } from '../network/network-record.js';
import type { NetworkJoinResult } from '../peers/join.js';
import type { NodeCore } from './core.js';

/** How long a join waits until this node is listed as serving. */
const REGISTER_WAIT_MS = 20_000;
/** Number of progress steps when a running node joins: those of `joinNetwork`, plus two. */
const JOIN_STEPS = 5;

/**
 * Joins the network and stores its record, without starting the network services.
 * @throws the errors of `joinNetwork`, `import/rehearsal`
 */
export async function joinNetworkAndSaveRecord(
  { key, store, options, runtime, neighbours, releaseGate }: NodeCore,
  line: string,
  onProgress: ControlCommandProgressCallback,
  signal?: AbortSignal,
): Promise<NetworkJoinResult> {
  if (options.rehearsal || (await listImportStates(store)).some(({ isRehearsal }) => isRehearsal))
    throw importRunErrors('rehearsal', { action: 'join a network' });
  const { joinNetwork } = await import('../peers/join.js');
  return joinNetwork(
    { key, store, clock: runtime.clock, log: runtime.logger, createHost: runtime.createHost },
    line,
    {
      listen: options['network.listen'],
      announce: options['network.announce'],
      listening: neighbours.isAlone ? undefined : neighbours.now.addresses(),
      publicUrl: options.publicUrl === 'listen' ? null : options.publicUrl,
      oldest: releaseGate.oldest,
    },
    onProgress,
    signal,
  );
}

export function createJoinNetworkCommandHandler(deps: {
  core: NodeCore;
  takePart: (record: JoinedNetworkRecord) => Promise<void>;
}): ControlCommandHandler {
  const { core, takePart } = deps;
  const { neighbours } = core;
  return async (args, progress, signal) => {
    const result = await joinNetworkAndSaveRecord(
      core,
      String(args.line),
      (at) => progress({ ...at, steps: JOIN_STEPS }),
      signal,
    );
    progress({ step: JOIN_STEPS - 1, steps: JOIN_STEPS, doing: 'starting network services' });
    const record = await readJoinedNetworkRecord(core.store);
    if (record !== undefined) await (neighbours.isAlone ? takePart(record) : neighbours.now.useRecord(record));
    progress({ step: JOIN_STEPS, steps: JOIN_STEPS, doing: 'registering; the coordinator is checking the public URL' });
    const { describeReachability, joinErrors } = await import('../peers/join.js');
    const urlCheck = await runWithTimeout(core.runtime.clock, REGISTER_WAIT_MS, signal, (limit) =>
      neighbours.now.whenRegistered(limit).catch((cause: unknown) => {
        if (!limit.aborted || signal.aborted) throw cause;
        throw joinErrors('not-registered', { network: result.network }, { cause });
      }),
    );
    const reachable = urlCheck ? { ...result.reachable, web: describeReachability(urlCheck) } : result.reachable;
    return { ...result, reachable, running: true };
  };
}
