/**
 * Gives ports to programs that cannot listen on port 0. Each block of loopback addresses (loopback-block.ts) has its own
 * range of ports, so no other test takes a port before the program binds it. The ranges are below Linux's range for
 * outgoing connections, even with the 10,000 that SeaweedFS adds for its second ports.
 */
const FIRST_PORT = 10_000;
const PORTS_PER_BLOCK = 40;

let taken = 0;

export function takeOwnPort(): number {
  const block = Number(process.env.GALAXY_LOOPBACK_BLOCK ?? 0);
  return FIRST_PORT + block * PORTS_PER_BLOCK + (taken++ % PORTS_PER_BLOCK);
}
