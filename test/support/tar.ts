/** Builds tar archives byte by byte, in npm's format. Can also build malformed ones. */

export interface TarEntry {
  path: string;
  text?: string | Buffer;
  type?: string;
  prefix?: string;
  size?: number;
  /** Target of a link entry. */
  link?: string;
}

export function buildTarArchive(entries: TarEntry[], ending = Buffer.alloc(1024)): Buffer {
  const blocks = entries.flatMap(({ path, text = '', type = '0', prefix = '', size, link = '' }) => {
    const body = Buffer.from(text);
    const header = Buffer.alloc(512);
    header.write(path, 0);
    header.write('0000644\0', 100);
    header.write(`${(size ?? body.length).toString(8).padStart(11, '0')}\0`, 124);
    header.write('        ', 148);
    header.write(type, 156);
    header.write(link, 157);
    header.write('ustar\x0000', 257);
    header.write(prefix, 345);
    const sum = header.reduce((total, byte) => total + byte, 0);
    header.write(`${sum.toString(8).padStart(6, '0')}\0 `, 148);
    return [header, body, Buffer.alloc((512 - (body.length % 512)) % 512)];
  });
  return Buffer.concat([...blocks, ending]);
}
