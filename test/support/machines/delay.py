"""Delays every frame between two new TAP devices: delay.py DEVICE DEVICE MILLISECONDS.

Many kernels lack netem, and Node.js cannot create a TAP device. The link has no packet loss or rate limit.
"""
import collections
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
IFF_TAP, IFF_NO_PI, IFF_VNET_HDR = 0x2, 0x1000, 0x4000
TUN_F_CSUM, TUN_F_TSO4 = 0x1, 0x2
FRAME_BYTES_MAX = 70_000


def open_tap(name):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP | IFF_NO_PI | IFF_VNET_HDR))
    # With segmentation offload a frame carries up to 64 KiB, so forwarding needs little CPU time.
    fcntl.ioctl(tap, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
    return tap


one, other = open_tap(sys.argv[1]), open_tap(sys.argv[2])
opposite = {one: other, other: one}
delay = float(sys.argv[3]) / 1000
frames = collections.deque()
print("ready", flush=True)
while True:
    timeout = max(0, frames[0][0] - time.monotonic()) if frames else None
    for source in select.select([one, other], [], [], timeout)[0]:
        frames.append((time.monotonic() + delay, opposite[source], os.read(source, FRAME_BYTES_MAX)))
    while frames and frames[0][0] <= time.monotonic():
        _, target, frame = frames.popleft()
        try:
            os.write(target, frame)
        except OSError:
            pass  # The device is not up yet.
