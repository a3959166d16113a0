import { mkdirSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { findUnmetCondition } from '../../../../node/volunteer/conditions.js';
import { LinuxMachine } from '../../../../node/volunteer/machine.js';
import { createVolunteerOptions, getVolunteerCapacity } from '../../../../node/volunteer/options.js';
import { checkFreeResources, checkOwnerLimits, grantResources } from '../../../../node/volunteer/resources.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { scratchFolder } from '../../../support/processes.js';

const ALWAYS = { hours: null, onlyWhenIdle: false, onlyOnMains: false };
const at = (hour: number, minute = 0) => new Date(2026, 0, 15, hour, minute).getTime();

describe("the owner's conditions", () => {
  it.each([
    [ALWAYS, { isOnBattery: true, usedAt: at(12) }, at(12), undefined],
    [{ ...ALWAYS, hours: '22:00-06:00' }, {}, at(5, 59), undefined],
    [{ ...ALWAYS, hours: '22:00-06:00' }, {}, at(6), 'it works only during 22:00-06:00'],
    [{ ...ALWAYS, onlyOnMains: true }, { isOnBattery: false }, at(12), undefined],
    [{ ...ALWAYS, onlyOnMains: true }, { isOnBattery: true }, at(12), 'it is on battery power'],
    [{ ...ALWAYS, onlyWhenIdle: true }, { usedAt: at(12) }, at(12, 4), 'its owner is using it'],
    [{ ...ALWAYS, onlyWhenIdle: true }, { usedAt: at(12) }, at(12, 5), undefined],
  ])('%j with %j', (conditions, readings, now, expected) => {
    expect(findUnmetCondition(conditions, readings, now)).toBe(expected);
  });
});

describe("the owner's cores and memory", () => {
  const capacity = { cores: 4, memoryMb: 8000 };
  const job = { cores: 1, memoryMb: null, gpus: 0, walltimeMs: 5000, outputBytesMax: 7 };

  it('are half of the machine by default', () => {
    expect(getVolunteerCapacity(createVolunteerOptions(), { cores: 9, memoryMb: 16_000 })).toEqual(capacity);
    expect(getVolunteerCapacity(createVolunteerOptions(), { cores: 1, memoryMb: 1000 }).cores).toBe(1);
  });

  it('give a job its assigned resources, or a share of the memory', () => {
    expect(grantResources({ ...job, memoryMb: 100 }, capacity)).toEqual({ ...job, memoryMb: 100 });
    expect(grantResources({ ...job, cores: 2 }, capacity)).toEqual({ ...job, cores: 2, memoryMb: 4000 });
  });

  it('reject a job that could never fit', () => {
    expect(checkOwnerLimits({ ...job, ...capacity }, capacity)).toBeUndefined();
    for (const more of [{ cores: 5 }, { memoryMb: 8001 }, { gpus: 1 }])
      expect(checkOwnerLimits({ ...job, ...more }, capacity)?.of).toBe('job');
  });

  it('hold for all jobs together', () => {
    const others = [{ cores: 3, memoryMb: 6000 }];
    expect(checkFreeResources({ cores: 1, memoryMb: 2000 }, others, capacity)).toBeUndefined();
    expect(checkFreeResources({ cores: 1.5, memoryMb: 1 }, others, capacity)?.of).toBe('busy');
    expect(checkFreeResources({ cores: 1, memoryMb: 2001 }, others, capacity)?.of).toBe('busy');
  });
});

describe('the readings of a Linux machine', () => {
  const scratch = scratchFolder();
  afterAll(scratch.remove);
  let machines = 0;

  function createMachine(session = '') {
    const root = join(scratch.path, String(machines++));
    const clock = new ManualClock();
    const exec = async ([, verb]: readonly string[]) => ({
      exitCode: session === '' ? 1 : 0,
      stdout: verb === 'show-seat' ? '2\n' : session,
      said: '',
    });
    const put = (path: string, text: string) => {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), `${text}\n`);
      return join(root, path);
    };
    const machine = new LinuxMachine({ clock, exec }, root);
    return { clock, put, read: () => machine.read({ hours: null, onlyWhenIdle: true, onlyOnMains: true }) };
  }

  it.each([
    [{}, false],
    [{ 'BAT0/type': 'Battery', 'BAT0/status': 'Discharging', 'AC/type': 'Mains', 'AC/online': '0' }, true],
    [{ 'BAT0/type': 'Battery', 'BAT0/status': 'Discharging', 'usb/type': 'USB', 'usb/online': '1' }, false],
    [{ 'BAT0/type': 'Battery', 'BAT0/status': 'Full' }, false],
    [{ 'mouse/type': 'Battery', 'mouse/status': 'Discharging', 'mouse/scope': 'Device' }, false],
  ])('say whether it is on battery: %j', async (files, expected) => {
    const { put, read } = createMachine();
    for (const [path, text] of Object.entries(files)) put(`sys/class/power_supply/${path}`, text);
    expect((await read()).isOnBattery).toBe(expected);
  });

  it('count typing in a terminal as use', async () => {
    const { clock, put, read } = createMachine();
    const typedAt = clock.now() - 60_000;
    utimesSync(put('dev/pts/3', ''), typedAt / 1000, clock.now() / 1000);
    put('dev/null', '');
    expect((await read()).usedAt).toBe(typedAt);
  });

  it.each([
    ['no', true],
    ['yes', false],
  ])('count a desktop with IdleHint=%s as use: %s', async (hint, isUsed) => {
    const { clock, read } = createMachine(`Type=wayland\nClass=user\nIdleHint=${hint}\n`);
    expect((await read()).usedAt === clock.now()).toBe(isUsed);
  });

  it('count busy programs as use, but not those of low priority, such as jobs', async () => {
    const { clock, put, read } = createMachine();
    const isUsedAfter = async (userTicks: number, niceTicks: number) => {
      put('proc/stat', `cpu  ${userTicks} ${niceTicks} 0 0`);
      clock.advance(60_000);
      return (await read()).usedAt === clock.now();
    };
    expect(await isUsedAfter(90_000, 0)).toBe(false);
    expect(await isUsedAfter(90_100, 24_000)).toBe(false);
    expect(await isUsedAfter(96_100, 24_000)).toBe(true);
  });
});
