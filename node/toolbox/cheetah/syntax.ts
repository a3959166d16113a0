/** The syntax tree types. `at` is a node's source offset, for error messages. */
import type { PyValue } from './values.js';

export type BinaryOperator = '+' | '-' | '*' | '/' | '//' | '%' | '**' | '<<' | '>>' | '&' | '|' | '^';
export type ComparisonOperator = '==' | '!=' | '<' | '<=' | '>' | '>=' | 'in' | 'not in' | 'is' | 'is not';

export interface Argument {
  value: Expression;
  /** The keyword, for an argument of the form `name=value`. */
  name?: string;
  /** Number of leading stars: 1 for `*value`, 2 for `**value`. */
  spread?: 1 | 2;
}

export type Expression = { at: number } & (
  | { kind: 'literal'; value: PyValue }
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
      clauses: ComprehensionClause[];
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
  | { kind: 'compare'; first: Expression; rest: { operator: ComparisonOperator; right: Expression }[] }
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
export interface ComprehensionClause {
  target: AssignmentTarget;
  source: Expression;
  tests: Expression[];
}

export type AssignmentTarget = { at: number } & (
  | { kind: 'name'; name: string }
  | { kind: 'unpack'; targets: AssignmentTarget[] }
  | { kind: 'star'; target: AssignmentTarget }
  | { kind: 'item'; object: Expression; index: Expression }
  | { kind: 'attribute'; object: Expression; name: string }
);

export interface ExceptClause {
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
  | { kind: 'for'; target: AssignmentTarget; source: Expression; body: TemplateNode[]; otherwise: TemplateNode[] }
  | { kind: 'repeat'; times: Expression; body: TemplateNode[]; otherwise: TemplateNode[] }
  | { kind: 'while'; test: Expression; body: TemplateNode[]; otherwise: TemplateNode[] }
  | { kind: 'set'; target: AssignmentTarget; operator: BinaryOperator | undefined; value: Expression; global: boolean }
  | { kind: 'delete'; targets: AssignmentTarget[] }
  | { kind: 'try'; body: TemplateNode[]; handlers: ExceptClause[]; otherwise: TemplateNode[]; last: TemplateNode[] }
  | { kind: 'raise'; value: Expression | undefined; message: Expression | undefined }
  | { kind: 'assert'; test: Expression; message: Expression | undefined }
  | { kind: 'return'; value: Expression | undefined }
  /** A nested `#def`: a closure that writes to the enclosing function's output. */
  | { kind: 'def'; definition: FunctionDefinition }
  | { kind: 'break' | 'continue' | 'stop' | 'pass' }
);

export interface FunctionDefinition {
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
export interface ParsedTemplate {
  body: TemplateNode[];
  definitions: FunctionDefinition[];
  imports: Import[];
}
