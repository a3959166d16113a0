import { beforeEach, describe, expect, it } from 'vitest';
import { UploadSpaceReservations } from '../../../../../node/data/uploads/upload-reservations.js';
import { ManualClock } from '../../../../support/manual-clock.js';

describe('upload reservations', () => {
  let clock: ManualClock;
  let reservations: UploadSpaceReservations;

  beforeEach(() => {
    clock = new ManualClock();
    reservations = new UploadSpaceReservations(
      { clock },
      { perAccountMax: 3, bytesPerAccountMax: 1000, uploadsMax: 5 },
    );
  });

  it('are limited in number per account and in total, and are released when used or removed', () => {
    for (const id of ['a1', 'a2', 'a3']) reservations.declare(id, 'ana', 1);
    expect(() => reservations.declare('a4', 'ana', 1)).toThrow(expect.objectContaining({ code: 'uploads/too-many' }));
    reservations.declare('b1', 'bob', 1);
    reservations.declare('b2', 'bob', 1);
    expect(() => reservations.declare('c1', 'cid', 1)).toThrow(
      expect.objectContaining({ code: 'uploads/too-many-here' }),
    );
    reservations.forget('a2');
    reservations.declare('a4', 'ana', 1);
    // Rejected uploads reserve no space.
    expect(reservations.bytesToCome()).toBe(5);
  });

  it('are limited in size per account, including received bytes and uploads from before a restart', () => {
    reservations.restore('a0', { account: 'ana', size: 600, arrived: 600, movedAtMs: clock.now() });
    reservations.declare('a1', 'ana', 400);
    expect(() => reservations.declare('a2', 'ana', 1)).toThrow(
      expect.objectContaining({ code: 'uploads/too-much', data: { bytes: 1001, max: 1000 } }),
    );
    reservations.declare('b1', 'bob', 1000);
    expect(reservations.bytesToCome()).toBe(1400);
  });

  it('reserve space only for the bytes not yet received', () => {
    reservations.declare('a1', 'ana', 100);
    reservations.arrived('a1', 70);
    expect([reservations.bytesToCome(), reservations.moreSpaceFor('a1', undefined)]).toEqual([30, 0]);
    reservations.arrived('a1', 100);
    expect(reservations.bytesToCome()).toBe(0);
  });

  it('release their space after an idle hour, and need it again to resume', () => {
    reservations.declare('a1', 'ana', 100);
    clock.advance(30 * 60_000);
    reservations.arrived('a1', 40);
    clock.advance(59 * 60_000);
    expect(reservations.bytesToCome()).toBe(60);
    clock.advance(60_000);
    expect([reservations.bytesToCome(), reservations.moreSpaceFor('a1', undefined)]).toEqual([0, 60]);
    reservations.goesOn('a1', undefined);
    expect([reservations.bytesToCome(), reservations.moreSpaceFor('a1', undefined)]).toEqual([60, 0]);
  });

  it('without a size count the received bytes, and the full size once it is declared', () => {
    reservations.declare('a1', 'ana', undefined);
    reservations.arrived('a1', 300);
    reservations.declare('a2', 'ana', 600);
    expect(() => reservations.moreSpaceFor('a1', 401)).toThrow(expect.objectContaining({ code: 'uploads/too-much' }));
    expect(reservations.moreSpaceFor('a1', 400)).toBe(100);
    reservations.goesOn('a1', 400);
    expect(reservations.bytesToCome()).toBe(700);
    // The size cannot be changed once it has been declared.
    reservations.goesOn('a1', 100);
    expect(reservations.bytesToCome()).toBe(700);
  });
});
