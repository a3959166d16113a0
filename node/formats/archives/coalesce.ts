const PIECE_BYTES = 32 * 1024;

/**
 * Merges the small chunks of an archive stream. Each would otherwise be a separate packet, and TCP's congestion window
 * counts packets. The first chunk is sent immediately, so that the client sees the download start.
 */
export async function* coalesceChunks(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
  const buffered: Uint8Array[] = [];
  let remaining = 0;
  for await (const piece of pieces) {
    const isLarge = piece.length >= PIECE_BYTES;
    if (!isLarge) buffered.push(piece);
    remaining -= piece.length;
    if (remaining > 0) continue;
    remaining = PIECE_BYTES;
    if (buffered.length > 0) yield Buffer.concat(buffered.splice(0));
    if (isLarge) yield piece;
  }
  if (buffered.length > 0) yield Buffer.concat(buffered);
}
