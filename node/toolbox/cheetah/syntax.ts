/** The syntax tree types. `at` is a node's source offset, for error messages. */
import type { PyValue } from './values.js';

export type BinaryOperator = '+' | '-' | '*' | '/' | '//' | '%' | '**' | '<<' | '>>' | '&' | '|' | '^';
export type ComparisonOperator = '==' | '!=' | '<' | '<=' | '>' | '>=' | 'in' | 'not in' | 'is' | 'is not';

export interface PythonCallArgumentNode {
  value: PythonExpressionNode;
  /** The keyword, for an argument of the form `name=value`. */
  name?: string;
  /** Number of leading stars: 1 for `*value`, 2 for `**value`. */
  spread?: 1 | 2;
}

export type PythonExpressionNode = { at: number } & (
  | { kind: 'literal'; value: PyValue }
  /** A variable. `search`: resolved like Cheetah's `$name`. `auto`: a function is called even without `(`. */
  | { kind: 'name'; name: string; search: boolean; auto: boolean }
  /** An attribute access. If `mapped`, dictionary keys take precedence over attributes. */
  | { kind: 'attribute'; object: PythonExpressionNode; name: string; mapped: boolean; auto: boolean }
  | { kind: 'call'; callee: PythonExpressionNode; args: PythonCallArgumentNode[] }
  | { kind: 'index'; object: PythonExpressionNode; index: PythonExpressionNode }
  | { kind: 'slice'; object: PythonExpressionNode; bounds: (PythonExpressionNode | undefined)[] }
  | { kind: 'list' | 'tuple' | 'set'; items: PythonExpressionNode[] }
  | { kind: 'star'; value: PythonExpressionNode }
  /** A dictionary literal. An entry without a key is `**value`. */
  | { kind: 'dict'; entries: { key: PythonExpressionNode | undefined; value: PythonExpressionNode }[] }
  | {
      kind: 'comprehension';
      of: 'list' | 'set' | 'dict' | 'generator';
      item: PythonExpressionNode;
      value?: PythonExpressionNode;
      clauses: ComprehensionClause[];
    }
  | { kind: 'lambda'; parameters: PythonFunctionParameterNode[]; body: PythonExpressionNode }
  | { kind: 'sign'; operator: '-' | '+' | '~'; operand: PythonExpressionNode }
  | { kind: 'not'; operand: PythonExpressionNode }
  /** `(target := value)`. */
  | { kind: 'assignment'; target: PythonAssignmentTarget; value: PythonExpressionNode }
  /** A left-associative chain of operators with equal precedence. */
  | {
      kind: 'binary';
      level: number;
      first: PythonExpressionNode;
      rest: { operator: BinaryOperator; right: PythonExpressionNode; at: number }[];
    }
  | {
      kind: 'compare';
      first: PythonExpressionNode;
      rest: { operator: ComparisonOperator; right: PythonExpressionNode }[];
    }
  | { kind: 'and' | 'or'; items: PythonExpressionNode[] }
  | { kind: 'if'; test: PythonExpressionNode; then: PythonExpressionNode; otherwise: PythonExpressionNode }
  | { kind: 'format'; parts: (string | FStringFieldNode)[] }
);

/** `{value!r:spec}` of an f-string. */
export interface FStringFieldNode {
  value: PythonExpressionNode;
  conversion: string | undefined;
  spec: (string | FStringFieldNode)[];
}

export interface PythonFunctionParameterNode {
  name: string;
  initial: PythonExpressionNode | undefined;
  /** Number of leading stars: 1 for `*name`, 2 for `**name`. */
  spread: 0 | 1 | 2;
}

/** `for target in source if tests…` of a comprehension. */
export interface ComprehensionClause {
  target: PythonAssignmentTarget;
  source: PythonExpressionNode;
  tests: PythonExpressionNode[];
}

export type PythonAssignmentTarget = { at: number } & (
  | { kind: 'name'; name: string }
  | { kind: 'unpack'; targets: PythonAssignmentTarget[] }
  | { kind: 'star'; target: PythonAssignmentTarget }
  | { kind: 'item'; object: PythonExpressionNode; index: PythonExpressionNode }
  | { kind: 'attribute'; object: PythonExpressionNode; name: string }
);

export interface ExceptClause {
  /** The exception classes to catch. Undefined catches all. */
  type: PythonExpressionNode | undefined;
  name: string | undefined;
  body: CheetahSyntaxNode[];
}

export type CheetahSyntaxNode = { at: number } & (
  | { kind: 'text'; text: string }
  /**
   * Writes a value. `extra` holds filter arguments, which are evaluated and ignored, as by Cheetah's default filter.
   */
  | { kind: 'print'; value: PythonExpressionNode; extra?: PythonCallArgumentNode[] }
  | { kind: 'include'; value: PythonExpressionNode }
  | { kind: 'silent'; value: PythonExpressionNode }
  | {
      kind: 'if';
      branches: { test: PythonExpressionNode; body: CheetahSyntaxNode[] }[];
      otherwise: CheetahSyntaxNode[];
    }
  | {
      kind: 'for';
      target: PythonAssignmentTarget;
      source: PythonExpressionNode;
      body: CheetahSyntaxNode[];
      otherwise: CheetahSyntaxNode[];
    }
  | { kind: 'repeat'; times: PythonExpressionNode; body: CheetahSyntaxNode[]; otherwise: CheetahSyntaxNode[] }
  | { kind: 'while'; test: PythonExpressionNode; body: CheetahSyntaxNode[]; otherwise: CheetahSyntaxNode[] }
  | {
      kind: 'set';
      target: PythonAssignmentTarget;
      operator: BinaryOperator | undefined;
      value: PythonExpressionNode;
      global: boolean;
    }
  | { kind: 'delete'; targets: PythonAssignmentTarget[] }
  | {
      kind: 'try';
      body: CheetahSyntaxNode[];
      handlers: ExceptClause[];
      otherwise: CheetahSyntaxNode[];
      last: CheetahSyntaxNode[];
    }
  | { kind: 'raise'; value: PythonExpressionNode | undefined; message: PythonExpressionNode | undefined }
  | { kind: 'assert'; test: PythonExpressionNode; message: PythonExpressionNode | undefined }
  | { kind: 'return'; value: PythonExpressionNode | undefined }
  /** A nested `#def`: a closure that writes to the enclosing function's output. */
  | { kind: 'def'; definition: TemplateFunctionDefinitionNode }
  | { kind: 'break' | 'continue' | 'stop' | 'pass' }
);

export interface TemplateFunctionDefinitionNode {
  name: string;
  parameters: PythonFunctionParameterNode[];
  body: CheetahSyntaxNode[];
  at: number;
}

/** One imported name: `import module as name` or `from module import member as name`. */
export interface PythonImport {
  module: string;
  member: string | undefined;
  name: string;
  at: number;
}

/** A parsed template, with its imports and top-level `#def` functions hoisted out of the body. */
export interface ParsedCheetahTemplate {
  body: CheetahSyntaxNode[];
  definitions: TemplateFunctionDefinitionNode[];
  imports: PythonImport[];
}
