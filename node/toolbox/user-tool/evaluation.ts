/** The requests and responses of the JavaScript isolate. They are plain data, because they cross a thread boundary. */

export interface JsEvaluationRequest {
  /** The tool's own functions (`expression_lib`). */
  libraries: string[];
  /** The `inputs` object as JSON. `marked` holds variants with user text marked for taint tracking (marks.ts). */
  plain: string;
  marked: string[];
  /** The `runtime` object as JSON. */
  runtime: string;
  expressions: { kind: 'expression' | 'body'; code: string }[];
  /** Whether to only check the syntax, without running anything. */
  checkOnly?: boolean;
  /** Whether the expression may modify `inputs`, as the JavaScript in Galaxy's wrappers does. */
  isMutable?: boolean;
}

export interface EvaluatedJsExpression {
  plain: string;
  marked: string[];
  /** Whether the result is a string, rather than another value serialised as JSON. */
  isText: boolean;
}

export type JsExpressionFailure = {
  /**
   * Whether the failing JavaScript, identified by `index`, is one of the tool's libraries or one of its expressions.
   */
  where: 'expression' | 'library';
  index: number;
  /** Zero-based line within the failing expression or library. */
  line: number;
  reason: string;
};

export type JsEvaluationResult = { values: EvaluatedJsExpression[] } | { fault: JsExpressionFailure };

/** A sandbox that evaluates tools' JavaScript expressions. */
export interface JavaScriptIsolate {
  /** Evaluates the expressions. Errors in them are returned as `fault`, not thrown. */
  evaluate(request: JsEvaluationRequest): Promise<JsEvaluationResult>;
}

export const JS_ISOLATE_LIMITS = {
  /** Limit for a single string or array: in WebAssembly, QuickJS cannot track its total allocation. */
  memoryBytes: 32 * 1024 * 1024,
  /** Limit on total WebAssembly memory, including the engine and the inputs. */
  engineBytes: 128 * 1024 * 1024,
  stackBytes: 256 * 1024,
  /** Maximum number of QuickJS interrupt checks, which occur about every 10,000 steps. */
  asksMax: 300,
  resultChars: 1024 * 1024,
  inputBytes: 4 * 1024 * 1024,
  /** Processor time per request. Enforced from outside the thread, for loops that QuickJS cannot interrupt. */
  cpuMs: 5_000,
  /** Deadline per request, for a thread that gets almost no processor time. */
  wallMs: 10 * 60_000,
} as const;
