/**
 * `open()` for templates: it reads the job's own files as text, a piece at a time, and writes only temporary and
 * configuration files.
 */

import { createUnsupportedCheetahError, PythonError } from './errors.js';
import { unmarkText } from './file-text.js';
import { defineBuiltin, expectPyInt, expectPyString } from './functions.js';
import { openScratchFile } from './module-system.js';
import { PY_VALUE_MEMORY_WEIGHTS, PyIterator, type PyValue, type TemplateEvaluationMeter } from './values.js';

const CHUNK_BYTES = 16 * 1024;

export const PYTHON_OPEN_BUILTIN = defineBuiltin(
  'open',
  'file mode? buffering? encoding? errors?',
  ([file, mode = 'r', , encoding], meter) => {
    const path = expectPyString(file, 'the path');
    if (meter.scratch.files.has(path) && (mode === 'w' || mode === 'a')) {
      if (mode === 'w') meter.scratch.files.set(path, '');
      return openScratchFile(path, meter);
    }
    if (!/^[rtU]+b?$/.test(expectPyString(mode, 'the mode'))) throw createUnsupportedCheetahError('open() for writing');
    if (meter.files.read?.(path, 0, 0) === undefined)
      throw createUnsupportedCheetahError("open() of a file that is not one of the job's inputs");
    const charset = expectPyString(encoding ?? 'utf-8', 'the encoding');
    if (!/^(?:utf[-_]?8(?:-sig)?|ascii)$/i.test(charset))
      throw createUnsupportedCheetahError(`the encoding ${charset}`);
    return new PyReadableFile(path, meter, !/sig$/i.test(charset));
  },
);

export class PyReadableFile extends PyIterator {
  private readonly decoder: InstanceType<typeof TextDecoder>;
  private buffered = '';
  private position = 0;
  private endedWithReturn = false;

  constructor(
    private readonly path: string,
    private readonly meter: TemplateEvaluationMeter,
    ignoreBOM: boolean,
  ) {
    super('TextIOWrapper', () => this.line() || undefined);
    this.decoder = new TextDecoder('utf-8', { ignoreBOM });
  }

  attribute(name: string): PyValue | undefined {
    switch (name) {
      case 'name':
        return this.path;
      case 'read':
        return defineBuiltin(name, 'size?', ([size]) => this.read(expectPyInt(size ?? -1, 'size')));
      case 'readline':
        return defineBuiltin(name, '', () => this.line());
      case 'readlines':
        return defineBuiltin(name, '', () => this.lines());
      case 'close':
        return defineBuiltin(name, '', () => null);
      default:
        return undefined;
    }
  }

  private lines(): string[] {
    const lines: string[] = [];
    for (let line = this.line(); line !== ''; line = this.line()) {
      this.meter.size(1, PY_VALUE_MEMORY_WEIGHTS.text);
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
    const { fileText, files } = this.meter.scratch;
    return fileText.read(text, !files.has(this.path));
  }

  /** Buffers the next chunk, normalising newlines like Python's text mode. Returns false at the end of the file. */
  private fill(): boolean {
    const bytes = this.meter.files.read?.(this.path, this.position, CHUNK_BYTES);
    if (bytes === undefined) throw new PythonError('OSError', 'the file can no longer be read');
    this.meter.size(bytes.length, PY_VALUE_MEMORY_WEIGHTS.character);
    this.meter.fits(this.buffered.length + bytes.length);
    this.position += bytes.length;
    const decoded = this.decoder.decode(bytes, { stream: bytes.length > 0 });
    // A configuration file may contain marks, which must not hide its line breaks.
    const text = this.meter.scratch.files.has(this.path) ? unmarkText(decoded) : decoded;
    this.buffered += (this.endedWithReturn ? text.replace(/^\n/, '') : text).replace(/\r\n?/g, '\n');
    this.endedWithReturn = text.endsWith('\r');
    return bytes.length > 0;
  }
}
