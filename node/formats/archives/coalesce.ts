const PIECE_BYTES = 32 * 1024;

/**
 * Joins the small pieces of an archive. Each would otherwise be a packet of its own, and TCP's congestion window counts
 * packets. The first piece leaves at once, so that the client sees the download begin.
 */
export async function* coalesce(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
  const held: Uint8Array[] = [];
  let room = 0;
  for await (const piece of pieces) {
    const isLarge = piece.length >= PIECE_BYTES;
    if (!isLarge) held.push(piece);
    room -= piece.length;
    if (room > 0) continue;
    room = PIECE_BYTES;
    if (held.length > 0) yield Buffer.concat(held.splice(0));
    if (isLarge) yield piece;
  }
  if (held.length > 0) yield Buffer.concat(held);
}
