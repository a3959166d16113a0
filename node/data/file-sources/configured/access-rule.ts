/** Parses the boolean expressions of `requires_roles` and `requires_groups`. Pure. */

/** Whether a user with these role or group names passes. */
export type AccessRule = (names: readonly string[]) => boolean;

const RULE_CHARS_MAX = 20_000;
const DEPTH_MAX = 50;
const TOKEN = /'[^'\n]*'|[\w@.-]+|\S/g;
const OPERATOR = /^(?:and|or|not)$/i;

/**
 * Parses names joined by `not`, `and`, `or` (in this order of precedence) and parentheses. A name with other characters
 * than letters, digits and `_-@.` needs single quotes. Returns undefined if the text is no such expression.
 */
export function parseAccessRule(text: string): AccessRule | undefined {
  if (text.length > RULE_CHARS_MAX) return undefined;
  const tokens = text.match(TOKEN) ?? [];
  let at = 0;
  let isValid = true;
  const accept = (wanted: string) => tokens[at]?.toLowerCase() === wanted && ++at > 0;
  const parseList = (operator: string, parseItem: () => AccessRule) => {
    const items = [parseItem()];
    while (isValid && accept(operator)) items.push(parseItem());
    return items;
  };
  const parseOperand = (depth: number): AccessRule => {
    isValid &&= depth < DEPTH_MAX;
    if (isValid && accept('not')) {
      const negated = parseOperand(depth + 1);
      return (names) => !negated(names);
    }
    if (isValid && accept('(')) {
      const inner = parseAlternatives(depth + 1);
      isValid &&= accept(')');
      return inner;
    }
    const token = tokens[at++] ?? '';
    const isQuoted = /^'.*'$/.test(token);
    isValid &&= isQuoted || (/^[\w@.-]+$/.test(token) && !OPERATOR.test(token));
    return (names) => names.includes(isQuoted ? token.slice(1, -1) : token);
  };
  const parseAlternatives = (depth: number): AccessRule => {
    const alternatives = parseList('or', () => {
      const conditions = parseList('and', () => parseOperand(depth));
      return (names) => conditions.every((condition) => condition(names));
    });
    return (names) => alternatives.some((alternative) => alternative(names));
  };
  const rule = parseAlternatives(0);
  return isValid && at === tokens.length ? rule : undefined;
}
