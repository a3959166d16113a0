/**
 * Batches yamux window updates. libp2p sends one for every data frame, which doubles the cost of a small call and is
 * not required by the protocol.
 */

/** The members of a yamux stream that this module uses. Its public type omits them. */
export interface YamuxWindowState {
  readonly state: number;
  readonly recvWindow: number;
  readonly recvWindowCapacity: number;
  sendWindowUpdate(): void;
}

/**
 * The yamux state in which window updates can be delayed. In other states they acknowledge the stream, or yamux delays
 * them itself.
 */
export const YAMUX_STATE_ESTABLISHED = 3;
/** Bytes received before a window update is sent. An eighth of the smallest window, so that senders never stall. */
export const YAMUX_WINDOW_UPDATE_THRESHOLD_BYTES = 32 * 1024;

/** @deprecated The host uses `YamuxReceiveWindowSizer`, which also sizes the window. */
export function batchYamuxWindowUpdates(stream: YamuxWindowState): void {
  const send = stream.sendWindowUpdate.bind(stream);
  stream.sendWindowUpdate = () => {
    if (
      stream.state !== YAMUX_STATE_ESTABLISHED ||
      stream.recvWindow - stream.recvWindowCapacity >= YAMUX_WINDOW_UPDATE_THRESHOLD_BYTES
    )
      send();
  };
}
