/** The syntax tree types. `at` is a node's source offset, for error messages. */
import type { Value } from './values.js';

export type BinaryOperator = '+' | '-' | '*' | '/' | '//' | '%' | '**' | '<<' | '>>' | '&' | '|' | '^';
export type Comparison = '==' | '!=' | '<' | '<=' | '>' | '>=' | 'in' | 'not in' | 'is' | 'is not';

export interface Argument {
  value: Expression;
  /** The keyword, for an argument of the form `name=value`. */
  name?: string;
  /** Number of leading stars: 1 for `*value`, 2 for `**value`. */
  spread?: 1 | 2;
}

export type Expression = { at: number } & (
  | { kind: 'literal'; value: Value }
  /** A variable. `search`: resolved like Cheetah's `$name`. `auto`: a function is called even without `(`. */
  | { kind: 'name'; name: string; search: boolean; auto: boolean }
  /** An attribute access. If `mapped`, dictionary keys take precedence over attributes. */
  | { kind: 'attribute'; object: Expression; name: string; mapped: boolean; auto: boolean }
  | { kind: 'call'; callee: Expression; args: Argument[] }
  | { kind: 'index'; object: Expression; index: Expression }
  | { kind: 'slice'; object: Expression; bounds: (Expression | undefined)[] }
  | { kind: 'list' | 'tuple' | 'set'; items: Expression[] }
  | { kind: 'star'; value: Expression }
  /** A dictionary literal. An entry without a key is `**value`. */
  | { kind: 'dict'; entries: { key: Expression | undefined; value: Expression }[] }
  | {
      kind: 'comprehension';
      of: 'list' | 'set' | 'dict' | 'generator';
      item: Expression;
      value?: Expression;
      clauses: Clause[];
    }
  | { kind: 'lambda'; parameters: Parameter[]; body: Expression }
  | { kind: 'sign'; operator: '-' | '+' | '~'; operand: Expression }
  | { kind: 'not'; operand: Expression }
  /** A left-associative chain of operators with equal precedence. */
  | {
      kind: 'binary';
      level: number;
      first: Expression;
      rest: { operator: BinaryOperator; right: Expression; at: number }[];
    }
  | { kind: 'compare'; first: Expression; rest: { operator: Comparison; right: Expression }[] }
  | { kind: 'and' | 'or'; items: Expression[] }
  | { kind: 'if'; test: Expression; then: Expression; otherwise: Expression }
  | { kind: 'format'; parts: (string | FormatField)[] }
);

/** `{value!r:spec}` of an f-string. */
export interface FormatField {
  value: Expression;
  conversion: string | undefined;
  spec: (string | FormatField)[];
}

export interface Parameter {
  name: string;
  initial: Expression | undefined;
  /** Number of leading stars: 1 for `*name`, 2 for `**name`. */
  spread: 0 | 1 | 2;
}

/** `for target in source if tests…` of a comprehension. */
export interface Clause {
  target: Target;
  source: Expression;
  tests: Expression[];
}

export type Target = { at: number } & (
  | { kind: 'name'; name: string }
  | { kind: 'unpack'; targets: Target[] }
  | { kind: 'star'; target: Target }
  | { kind: 'item'; object: Expression; index: Expression }
  | { kind: 'attribute'; object: Expression; name: string }
);

export interface Handler {
  /** The exception classes to catch. Undefined catches all. */
  type: Expression | undefined;
  name: string | undefined;
  body: TemplateNode[];
}

export type TemplateNode = { at: number } & (
  | { kind: 'text'; text: string }
  /**
   * Writes a value. `extra` holds filter arguments, which are evaluated and ignored, as by Cheetah's default filter.
   */
  | { kind: 'print'; value: Expression; extra?: Argument[] }
  | { kind: 'include'; value: Expression }
  | { kind: 'silent'; value: Expression }
  | { kind: 'if'; branches: { test: Expression; body: TemplateNode[] }[]; otherwise: TemplateNode[] }
  | { kind: 'for'; target: Target; source: Expression; body: TemplateNode[]; otherwise: TemplateNode[] }
  | { kind: 'repeat'; times: Expression; body: TemplateNode[]; otherwise: TemplateNode[] }
  | { kind: 'while'; test: Expression; body: TemplateNode[]; otherwise: TemplateNode[] }
  | { kind: 'set'; target: Target; operator: BinaryOperator | undefined; value: Expression; global: boolean }
  | { kind: 'delete'; targets: Target[] }
  | { kind: 'try'; body: TemplateNode[]; handlers: Handler[]; otherwise: TemplateNode[]; last: TemplateNode[] }
  | { kind: 'raise'; value: Expression | undefined; message: Expression | undefined }
  | { kind: 'assert'; test: Expression; message: Expression | undefined }
  | { kind: 'return'; value: Expression | undefined }
  /** A nested `#def`: a closure that writes to the enclosing function's output. */
  | { kind: 'def'; definition: Definition }
  | { kind: 'break' | 'continue' | 'stop' | 'pass' }
);

export interface Definition {
  name: string;
  parameters: Parameter[];
  body: TemplateNode[];
  at: number;
}

/** One imported name: `import module as name` or `from module import member as name`. */
export interface Import {
  module: string;
  member: string | undefined;
  name: string;
  at: number;
}

/** A parsed template, with its imports and top-level `#def` functions hoisted out of the body. */
export interface Program {
  body: TemplateNode[];
  definitions: Definition[];
  imports: Import[];
}
