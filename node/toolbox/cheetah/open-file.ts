/** `open()` for templates: it reads the job's own files as text, a piece at a time, and writes only temporary and configuration files. */

import { PythonError, unsupported } from './errors.js';
import { define, textOf, wholeOf } from './functions.js';
import { opened } from './module-system.js';
import { type Meter, PyIterator, type Value, WEIGHT } from './values.js';

const CHUNK_BYTES = 16 * 1024;

export const OPEN = define(
  'open',
  'file mode? buffering? encoding? errors?',
  ([file, mode = 'r', , encoding], meter) => {
    const path = textOf(file, 'the path');
    if (meter.scratch.files.has(path) && (mode === 'w' || mode === 'a')) {
      if (mode === 'w') meter.scratch.files.set(path, '');
      return opened(path, meter);
    }
    if (!/^[rtU]+b?$/.test(textOf(mode, 'the mode'))) throw unsupported('open() for writing');
    if (meter.files.read?.(path, 0, 0) === undefined)
      throw unsupported("open() of a file that is not one of the job's inputs");
    const charset = textOf(encoding ?? 'utf-8', 'the encoding');
    if (!/^(?:utf[-_]?8(?:-sig)?|ascii)$/i.test(charset)) throw unsupported(`the encoding ${charset}`);
    return new InputFile(path, meter, !/sig$/i.test(charset));
  },
);

export class InputFile extends PyIterator {
  private readonly decoder: InstanceType<typeof TextDecoder>;
  private buffered = '';
  private position = 0;
  private endedWithReturn = false;

  constructor(
    private readonly path: string,
    private readonly meter: Meter,
    ignoreBOM: boolean,
  ) {
    super('TextIOWrapper', () => this.line() || undefined);
    this.decoder = new TextDecoder('utf-8', { ignoreBOM });
  }

  attribute(name: string): Value | undefined {
    switch (name) {
      case 'name':
        return this.path;
      case 'read':
        return define(name, 'size?', ([size]) => this.read(wholeOf(size ?? -1, 'size')));
      case 'readline':
        return define(name, '', () => this.line());
      case 'readlines':
        return define(name, '', () => this.lines());
      case 'close':
        return define(name, '', () => null);
      default:
        return undefined;
    }
  }

  private lines(): string[] {
    const lines: string[] = [];
    for (let line = this.line(); line !== ''; line = this.line()) {
      this.meter.size(1, WEIGHT.text);
      lines.push(line);
    }
    return lines;
  }

  private line(): string {
    while (!this.buffered.includes('\n') && this.fill());
    return this.read(this.buffered.indexOf('\n') + 1 || -1);
  }

  /** Reads up to `size` characters, or to the end of the file if `size` is negative. */
  private read(size: number): string {
    while ((size < 0 || this.buffered.length < size) && this.fill());
    const text = size < 0 ? this.buffered : this.buffered.slice(0, size);
    this.buffered = this.buffered.slice(text.length);
    return text;
  }

  /** Buffers the next chunk, normalising newlines like Python's text mode. Returns false at the end of the file. */
  private fill(): boolean {
    const bytes = this.meter.files.read?.(this.path, this.position, CHUNK_BYTES);
    if (bytes === undefined) throw new PythonError('OSError', 'the file can no longer be read');
    this.meter.size(bytes.length, WEIGHT.character);
    this.meter.fits(this.buffered.length + bytes.length);
    this.position += bytes.length;
    const text = this.decoder.decode(bytes, { stream: bytes.length > 0 });
    this.buffered += (this.endedWithReturn ? text.replace(/^\n/, '') : text).replace(/\r\n?/g, '\n');
    this.endedWithReturn = text.endsWith('\r');
    return bytes.length > 0;
  }
}
