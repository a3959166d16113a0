import { expect, it } from 'vitest';
import { isWithinTimeWindow, TIME_WINDOW_PATTERN } from '../../../../../node/network/replication/hours.js';

it.each([
  ['22:00-06:00', '21:59', false],
  ['22:00-06:00', '22:00', true],
  ['22:00-06:00', '05:59', true],
  ['22:00-06:00', '06:00', false],
  ['08:30-09:00', '08:29', false],
  ['08:30-09:00', '08:45', true],
  ['07:00-07:00', '12:00', true],
])('the time window %s contains %s: %s', (hours, time, expected) => {
  expect(TIME_WINDOW_PATTERN.test(hours)).toBe(true);
  expect(isWithinTimeWindow(hours, new Date(`2026-12-23T${time}:00`))).toBe(expected);
});

it.each(['24:00-06:00', '22-6', '22:00', '22:00-06:60'])('%s is not a valid time window', (text) => {
  expect(TIME_WINDOW_PATTERN.test(text)).toBe(false);
});
