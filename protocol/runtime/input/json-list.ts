/**
 * Splits a JSON list into the texts of its items as it arrives, so that a long list is never held or parsed in one
 * piece.
 */
import { StringDecoder } from 'node:string_decoder';
import type { UntrustedInputLimitTracker } from './limits.js';

/**
 * Yields the unparsed text of each item of a streamed JSON array. `null` counts as an empty array.
 * @param itemBudget Limits the size of a single item.
 * @throws `SyntaxError` if the text is not an array; `input/over-limit`
 */
export async function* streamJsonArrayItems(
  source: AsyncIterable<Buffer>,
  itemBudget: UntrustedInputLimitTracker,
): AsyncGenerator<string> {
  const decoder = new StringDecoder();
  const splitter = new ListSplitter();
  for await (const chunk of source) {
    for (const item of splitter.push(decoder.write(chunk))) yield item;
    itemBudget.check('bytes', splitter.pending.length);
  }
  const rest = (splitter.pending + decoder.end()).trim();
  const isComplete = splitter.state === 'before' ? rest === 'null' : splitter.state === 'after' && rest === '';
  if (!isComplete) throw new SyntaxError('not a JSON list');
}

class ListSplitter {
  state: 'before' | 'first' | 'later' | 'after' = 'before';
  /** The text of the current item so far: everything since the top-level list's last bracket or comma. */
  pending = '';
  private depth = 0;
  private isInString = false;
  private isEscaped = false;

  push(text: string): string[] {
    const items: string[] = [];
    let start = 0;
    for (let at = 0; at < text.length; at++) {
      const char = text.charAt(at);
      if (!this.isDelimiter(char)) continue;
      const item = this.delimit(char, (this.pending + text.slice(start, at)).trim());
      if (item !== undefined) items.push(item);
      this.pending = '';
      start = at + 1;
    }
    this.pending += text.slice(start);
    return items;
  }

  private isDelimiter(char: string): boolean {
    if (this.isEscaped) this.isEscaped = false;
    else if (char === '"') this.isInString = !this.isInString;
    else if (this.isInString) this.isEscaped = char === '\\';
    else if (char === '[' || char === '{') return ++this.depth === 1;
    else if (char === ']' || char === '}') return --this.depth <= 0;
    else if (char === ',') return this.depth === 1;
    return false;
  }

  private delimit(char: string, item: string): string | undefined {
    const { state } = this;
    const isValid = state === 'before' ? char === '[' && item === '' : state !== 'after' && char !== '}';
    if (!isValid) throw new SyntaxError('not a JSON list');
    this.state = char === '[' ? 'first' : char === ',' ? 'later' : 'after';
    const isEmptyList = state === 'first' && char === ']' && item === '';
    return state === 'before' || isEmptyList ? undefined : item;
  }
}
