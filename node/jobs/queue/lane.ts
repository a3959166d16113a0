/**
 * Finds the first job of a lane that no limit holds, without looking at the held ones again and again.
 *
 * Each line sits in one room, ordered by group, member and first job. It begins in the hall. When its turn comes while a
 * limit holds it, it moves to the room of that limit, and the whole room sleeps until a job of that limit ends. An awake
 * room sends only its first line back to the hall, so a limit that a thousand accounts share opens and shuts in a few
 * steps. A line that a second limit holds moves on to the room of both, or it would go to and fro between the two.
 * Every look at a room takes a line out of it, so the looks cost no more than the moves that filled it.
 */
import { byPriority, type Entry, type Gate, type Group, isShut, type Line, type Member } from './lines.js';
import { byTurn, type Share, type Turn } from './shares.js';
import { SortedSet } from './sorted-set.js';

interface Seat<S, C> extends Turn {
  share: S;
  content: C;
}

/** Shares in the order of their turns. Tags only grow, so a seat is brought up to date when it is first, not before. */
class Seats<S extends Share, C> {
  private readonly order = new SortedSet<Seat<S, C>>(byTurn);
  private readonly seats = new Map<S, Seat<S, C>>();

  constructor(private readonly make: () => C) {}

  get size(): number {
    return this.seats.size;
  }

  of(share: S): C {
    let seat = this.seats.get(share);
    if (seat === undefined) {
      seat = { share, tag: share.tag, stamp: share.stamp, content: this.make() };
      this.seats.set(share, seat);
      this.order.add(seat);
    }
    return seat.content;
  }

  delete(share: S): void {
    const seat = this.seats.get(share);
    if (seat) this.order.delete(seat);
    this.seats.delete(share);
  }

  first(): C | undefined {
    for (;;) {
      const seat = this.order.first();
      if (seat === undefined || seat.stamp === seat.share.stamp) return seat?.content;
      this.order.delete(seat);
      seat.tag = seat.share.tag;
      seat.stamp = seat.share.stamp;
      this.order.add(seat);
    }
  }
}

interface Room {
  name: string;
  /** Every line in the room has all of these. */
  gates: readonly Gate[];
  /** A line is there by its first job. */
  groups: Seats<Group, Seats<Member, SortedSet<Entry>>>;
  wake: () => void;
}

export class Lane {
  private readonly hall = this.newRoom('', []);
  private readonly rooms = new Map<string, Room>();
  private readonly awake = new Set<Room>();
  private readonly places = new Map<Line, { room: Room; head: Entry }>();

  /** To be called after a job has come into the line or gone from it. */
  update(line: Line): void {
    const place = this.places.get(line);
    if (place?.head !== line.entries.first()) this.move(line, place?.room ?? this.hall);
  }

  first(): Entry | undefined {
    for (const room of this.awake) {
      const shut = room.gates.find(isShut);
      if (shut) this.sleep(room, shut);
      const head = shut ? headOf(room) : this.firstFree(room);
      if (head) this.move(head.line, this.hall);
    }
    return this.firstFree(this.hall);
  }

  private firstFree(room: Room): Entry | undefined {
    for (;;) {
      const head = headOf(room);
      const shut = head?.line.gates.find(isShut);
      if (head === undefined || shut === undefined) return head;
      const gates = head.line.gates.filter((gate) => gate === shut || room.gates.some((own) => own.name === gate.name));
      const name = gates.map((gate) => gate.name).join();
      const next = this.rooms.get(name) ?? this.newRoom(name, gates);
      this.rooms.set(name, next);
      this.sleep(next, shut);
      this.move(head.line, next);
    }
  }

  private sleep(room: Room, at: Gate): void {
    this.detach(room);
    at.count.onRoom.add(room.wake);
  }

  private detach(room: Room): void {
    this.awake.delete(room);
    for (const gate of room.gates) gate.count.onRoom.delete(room.wake);
  }

  private move(line: Line, room: Room): void {
    const { member } = line;
    const old = this.places.get(line);
    const head = line.entries.first();
    if (head === undefined) this.places.delete(line);
    else {
      room.groups.of(member.group).of(member).add(head);
      this.places.set(line, { room, head });
    }
    if (old === undefined) return;
    const members = old.room.groups.of(member.group);
    const heads = members.of(member);
    heads.delete(old.head);
    if (heads.size === 0) members.delete(member);
    if (members.size === 0) old.room.groups.delete(member.group);
    if (old.room.groups.size > 0) return;
    this.detach(old.room);
    this.rooms.delete(old.room.name);
  }

  private newRoom(name: string, gates: readonly Gate[]): Room {
    const groups: Room['groups'] = new Seats(() => new Seats(() => new SortedSet(byPriority)));
    const room: Room = { name, gates, groups, wake: () => this.awake.add(room) };
    return room;
  }
}

function headOf(room: Room): Entry | undefined {
  return room.groups.first()?.first()?.first();
}
