import { describe, expect, it } from 'vitest';
import {
  compareToolProfileVersions,
  NEWEST_TOOL_PROFILE,
  OLDEST_TOOL_PROFILE,
  resolveToolProfileBehaviour,
  TOOL_PROFILE_BEHAVIOUR_CHANGES,
  type ToolProfileBehaviour,
} from '../../../../node/toolbox/wrapper/profile.js';

const LOCATION = { file: '/t.xml', line: 7 };
const rules = (profile?: string, python?: string) => resolveToolProfileBehaviour(profile, python, LOCATION);

describe('each profile change', () => {
  const cases: [since: string, before: string, name: keyof ToolProfileBehaviour, old: unknown, now: unknown][] = [
    ['16.04', '16.01', 'stderrIsFailure', true, false],
    ['16.04', '16.01', 'interpreter', true, false],
    ['16.04', '16.01', 'versionOptional', true, false],
    ['18.01', '17.09', 'jobHome', false, true],
    ['19.05', '19.01', 'python', 2, 3],
    ['20.05', '20.01', 'typedJson', false, true],
    ['20.09', '20.05', 'strictShell', false, true],
    ['20.09', '20.05', 'elementOrder', false, true],
    ['21.09', '21.05', 'trimFromWorkDir', true, false],
    ['23.0', '22.05', 'emptyTextIsNone', false, true],
    ['24.2', '24.1', 'dataRefRequired', false, true],
  ];

  it.each(cases)('applies from %s but not in %s: %s', (since, before, name, old, now) => {
    expect(rules(before)[name]).toBe(old);
    expect(rules(since)[name]).toBe(now);
    expect(rules(NEWEST_TOOL_PROFILE)[name]).toBe(now);
  });

  it('is listed in TOOL_PROFILE_BEHAVIOUR_CHANGES, in version order', () => {
    for (const [since, , name] of cases) {
      expect(TOOL_PROFILE_BEHAVIOUR_CHANGES).toContainEqual(expect.objectContaining({ since, name }));
    }
    const order = TOOL_PROFILE_BEHAVIOUR_CHANGES.map(({ since }) => since);
    expect([...order].sort(compareToolProfileVersions)).toEqual(order);
  });
});

describe('a profile', () => {
  it('defaults to the oldest', () => {
    expect(rules()).toEqual(rules(OLDEST_TOOL_PROFILE));
  });

  it('is compared numerically: 16.4 equals 16.04', () => {
    expect(rules('16.4').stderrIsFailure).toBe(false);
    expect(compareToolProfileVersions('22.05', '22.5')).toBe(0);
    expect(compareToolProfileVersions('23.0', '22.05')).toBeGreaterThan(0);
  });

  it('newer than the newest supported is rejected', () => {
    expect(() => rules('99.1')).toThrow(/line 7, is written for Galaxy 99\.1; this node supports profiles up to/);
    expect(() => rules('99.1')).toThrow(expect.objectContaining({ code: 'toolbox/profile' }));
  });

  it.each(['new', '@PROFILE@', '22.05; rm', '-1'])('"%s" is invalid', (profile) => {
    expect(() => rules(profile)).toThrow(/not a valid Galaxy version/);
  });

  it('is overridden by python_template_version for the Python version', () => {
    expect(rules('16.01', '3.5').python).toBe(3);
    expect(rules('21.05', '2.7').python).toBe(2);
    expect(() => rules('21.05', 'snake')).toThrow(/not a valid Python version/);
  });
});
