/** The handler's side of the IPC channel to the node that forked it. */
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { MessageToJobHandlerProcess } from '../run-spec.js';
import type { JobRunSupervisorChannel } from './handler.js';

export function createIpcChannel(log: Logger): JobRunSupervisorChannel {
  // Ignore signals sent to the node's process group. A handler exits only when the node closes the channel.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => {});
  return {
    send(message) {
      if (!process.connected) return;
      process.send?.(message, undefined, undefined, (error: Error | null) => {
        if (error) log.debug({ err: error }, 'channel to the node closed while sending a message');
      });
    },
    onMessage: (listener) => process.on('message', (message) => listener(message as MessageToJobHandlerProcess)),
    onClose: (listener) => {
      // The node may have disconnected while this process was loading, in which case the event has already fired.
      if (process.connected) process.once('disconnect', listener);
      else queueMicrotask(listener);
    },
  };
}
