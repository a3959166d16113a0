import { expect, it } from 'vitest';
import {
  RoleEventRecorder,
  type RoleEventRecorderDeps,
  type StandbySnapshot,
} from '../../../../coordinator/watch/role-events.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../../protocol/runtime/waiting/listeners.js';
import { ManualClock } from '../../../support/manual-clock.js';

it('records each change of the standby and of an entrance once', async () => {
  const clock = new ManualClock();
  const [seat, members] = [new Listeners(), new Listeners<{ peers: string[] }>()];
  const credential = { peerId: 'peer', name: 'Uppsala', entrance: false };
  const texts: string[] = [];
  let standby: StandbySnapshot | undefined;
  const recorder = new RoleEventRecorder({
    standby: () => standby,
    seat: { onChange: seat.add.bind(seat) },
    members: { list: () => [credential], get: () => ({ credential }), onChange: members.add.bind(members) },
    events: { add: ({ text }: { text: string }) => texts.push(text) },
    clock,
    log: silentLogger,
  } as unknown as RoleEventRecorderDeps);
  await recorder.start();
  standby = { name: 'standby at Basel', isConnected: false };
  seat.tell();
  for (const isConnected of [true, true, false]) {
    standby = { ...standby, isConnected };
    clock.advance(1000);
  }
  standby = undefined;
  seat.tell();
  for (const entrance of [false, true, true, false]) {
    credential.entrance = entrance;
    members.tell({ peers: ['peer'] });
  }
  await recorder.stop();
  expect(texts).toEqual([
    'A standby at Basel was added',
    'The standby at Basel is connected',
    'The standby at Basel is not responding',
    'The standby at Basel was removed',
    'Uppsala was approved as an entrance',
    'Uppsala is no longer an entrance',
  ]);
});
