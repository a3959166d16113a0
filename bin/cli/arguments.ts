/** Parsers for flag values. They throw `InvalidArgumentError`, which commander prints as one line. */
import { InvalidArgumentError } from 'commander';

/** Parses an integer of at least 1. */
export function parsePositiveIntegerFlag(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new InvalidArgumentError('It must be a whole number above 0.');
  return value;
}

const UNIT_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** Parses a duration such as `90s`, `20m`, `2h` or `1d` into milliseconds. */
export function parseDurationFlag(text: string): number {
  const match = /^(\d+(?:\.\d+)?)([smhd])$/.exec(text.trim());
  const ms = match === null ? 0 : Number(match[1]) * UNIT_MS[match[2] as keyof typeof UNIT_MS];
  if (ms < 1000) throw new InvalidArgumentError('It must be a duration, for example 20m, 90s or 2h.');
  return Math.round(ms);
}

/** Appends a value to those already given for a repeatable flag. The flag's default must be an empty list. */
export function collectRepeatedFlag(text: string, all: readonly string[]): string[] {
  return [...all, text];
}
