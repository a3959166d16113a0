/**
 * Builds a template's syntax tree without recursion, tracking the open blocks and the pending text. Statements are
 * nested by the rules that Cheetah uses to indent its generated Python.
 */
import { interpreterLimitError, templateSyntaxError } from './errors.js';
import type {
  CheetahSyntaxNode,
  ExceptClause,
  PythonExpressionNode,
  TemplateFunctionDefinitionNode,
} from './syntax.js';

const DEPTH_MAX = 100;

export type CheetahBlockKeyword = 'if' | 'unless' | 'for' | 'while' | 'repeat' | 'try' | 'def';

interface Block {
  name: CheetahBlockKeyword;
  at: number;
  /** The list that the block's statements are currently appended to. */
  body: CheetahSyntaxNode[];
  /** The statement that `#else`, `#except` and the like continue; undefined in a `#def`. */
  node: CheetahSyntaxNode | undefined;
  /** The pending text that was set aside when a top-level `#def` began. */
  outside: string[];
  /** Whether the block's `#else` or `#finally` has been parsed. */
  ended: boolean;
}

export class TemplateTreeBuilder {
  readonly definitions: TemplateFunctionDefinitionNode[] = [];
  private readonly root: CheetahSyntaxNode[] = [];
  private readonly stack: Block[] = [];
  private pending: string[] = [];
  private pendingAt = 0;

  get body(): CheetahSyntaxNode[] {
    return this.stack.at(-1)?.body ?? this.root;
  }

  get depth(): number {
    return this.stack.length;
  }

  /** Number of `#def` blocks that are currently open. */
  get definitionDepth(): number {
    return this.stack.reduce((count, { name }) => count + (name === 'def' ? 1 : 0), 0);
  }

  text(text: string, at: number): void {
    if (this.pending.length === 0) this.pendingAt = at;
    this.pending.push(text);
  }

  /** Removes the pending text of the current line, which is the whitespace before a directive. */
  dropLine(): void {
    const last = this.pending.at(-1);
    if (last === undefined) return;
    this.pending[this.pending.length - 1] = last.slice(0, Math.max(last.lastIndexOf('\n'), last.lastIndexOf('\r')) + 1);
  }

  commit(): void {
    const text = this.pending.join('');
    this.pending = [];
    if (text !== '') this.body.push({ kind: 'text', text, at: this.pendingAt });
  }

  push(node: CheetahSyntaxNode): void {
    this.commit();
    this.body.push(node);
  }

  open(name: CheetahBlockKeyword, node: CheetahSyntaxNode, body: CheetahSyntaxNode[]): void {
    this.push(node);
    this.enter({ name, at: node.at, body, node, outside: [], ended: false });
  }

  /** Opens a `#def`. A top-level one is hoisted; a nested one becomes a statement of the enclosing function. */
  openDefinition(definition: TemplateFunctionDefinitionNode): void {
    const { at, body } = definition;
    if (this.definitionDepth > 0) {
      this.open('def', { kind: 'def', definition, at }, body);
      return;
    }
    this.definitions.push(definition);
    this.enter({ name: 'def', at, body, node: undefined, outside: this.pending, ended: false });
    this.pending = [];
  }

  private enter(block: Block): void {
    if (this.stack.length >= DEPTH_MAX) {
      const fault = interpreterLimitError(`more than ${DEPTH_MAX} nested directives`);
      fault.offset = block.at;
      throw fault;
    }
    this.stack.push(block);
  }

  close(name: string, at: number): void {
    const block = this.stack.at(-1);
    if (!block) throw templateSyntaxError(`'#end ${name}' without a matching '#${name}'`, at);
    if (block.name !== name) throw templateSyntaxError(`expected '#end ${block.name}', found '#end ${name}'`, at);
    this.leave();
  }

  leave(): void {
    this.commit();
    const block = this.stack.pop();
    if (block?.name === 'def' && !block.node) this.pending = block.outside;
  }

  /**
   * Adds an `#else`, `#elif`, `#except` or `#finally` clause. `short` is the one-line form, which follows a closed
   * statement.
   */
  continue(
    word: string,
    at: number,
    short: boolean,
    details: { test?: PythonExpressionNode | undefined; handler?: ExceptClause },
  ): void {
    this.commit();
    const block = short ? undefined : this.stack.at(-1);
    const node = short ? this.body.at(-1) : block?.node;
    const body = node && continuation(word, node, details, block?.ended ?? false);
    if (!node || !body) throw templateSyntaxError(`'#${word}' without a matching opening directive`, at);
    if (block) {
      block.body = body;
      block.ended ||= (word === 'else' && !details.test) || word === 'finally';
    } else this.enter({ name: 'if', at, body, node, outside: [], ended: false });
  }

  finish(): CheetahSyntaxNode[] {
    const block = this.stack.at(-1);
    if (block) throw templateSyntaxError(`'#${block.name}' without '#end ${block.name}'`, block.at);
    this.commit();
    return this.root;
  }
}

/** Returns the body for a new clause of a statement, or undefined if that clause is not allowed there. */
function continuation(
  word: string,
  node: CheetahSyntaxNode,
  { test, handler }: { test?: PythonExpressionNode | undefined; handler?: ExceptClause },
  ended: boolean,
): CheetahSyntaxNode[] | undefined {
  if (node.kind === 'try') {
    if (word === 'finally') return node.last;
    if (ended) return undefined;
    if (word === 'else') return node.handlers.length > 0 ? node.otherwise : undefined;
    if (word !== 'except' || !handler) return undefined;
    node.handlers.push(handler);
    return handler.body;
  }
  if (ended) return undefined;
  if (node.kind === 'if') {
    if (word === 'else' && !test) return node.otherwise;
    if ((word !== 'elif' && word !== 'else') || !test) return undefined;
    const body: CheetahSyntaxNode[] = [];
    node.branches.push({ test, body });
    return body;
  }
  const isLoop = node.kind === 'for' || node.kind === 'while' || node.kind === 'repeat';
  return isLoop && word === 'else' && !test ? node.otherwise : undefined;
}
