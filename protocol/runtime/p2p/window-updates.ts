/**
 * libp2p's yamux answers every frame of data with one that opens the window again, which doubles what a small call costs
 * both ends. The protocol asks for no such thing, so here the window is opened again only when a part of it is used up.
 */

/** What is used of yamux's stream, which leaves these out of its public type. */
export interface Windowed {
  readonly state: number;
  readonly recvWindow: number;
  readonly recvWindowCapacity: number;
  sendWindowUpdate(): void;
}

/** In every other state an update also acknowledges the stream, or yamux holds it back itself. */
export const ESTABLISHED = 3;
/** An eighth of the smallest window, so that no sender waits for it. */
export const UNANSWERED_BYTES_MAX = 32 * 1024;

/** @deprecated The host uses `ReceiveWindows`, which also sizes the window. */
export function spareWindowUpdates(stream: Windowed): void {
  const send = stream.sendWindowUpdate.bind(stream);
  stream.sendWindowUpdate = () => {
    if (stream.state !== ESTABLISHED || stream.recvWindow - stream.recvWindowCapacity >= UNANSWERED_BYTES_MAX) send();
  };
}
