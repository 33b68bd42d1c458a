#!/usr/bin/env python3
"""Delays the replication between a sandbox's nodes, until the input ends. Needs root, in a network namespace of its own.

    tests/bench/distance.py SANDBOX ROUND_TRIP_MS

Not every kernel has netem, so Galera's packets are routed through a TUN device, which hands them back late.
"""

import asyncio
import fcntl
import json
import os
import struct
import subprocess
import sys
from pathlib import Path

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000
DEVICE, MTU = "distance", 65535


async def main(sandbox, round_trip):
    if "inet" in ip("address show scope global up"):
        raise SystemExit("This changes the routing rules, so it runs only under `unshare --net`.")
    device, loop, ended = os.open("/dev/net/tun", os.O_RDWR), asyncio.get_running_loop(), asyncio.Event()
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", DEVICE.encode(), IFF_TUN | IFF_NO_PI))
    divert(sandbox)
    loop.add_reader(device, lambda: loop.call_later(round_trip / 2, os.write, device, os.read(device, MTU)))
    loop.add_reader(sys.stdin, ended.set)
    await ended.wait()


def ip(*commands):
    return subprocess.check_output(["ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True)


def divert(sandbox):
    for folder in Path("/proc/sys/net/ipv4/conf").iterdir():
        # The kernel would drop packets of 127.0.0.1 that arrive from another device.
        for name, value in {"accept_local": "1", "route_localnet": "1", "rp_filter": "0"}.items():
            (folder / name).write_text(value)
    ports = [json.loads(file.read_text())["ports"]["group"] for file in sandbox.glob("n*/node.json")]
    ip(
        f"link set {DEVICE} mtu {MTU} txqueuelen 10000 up",
        f"route add 127.0.0.1 dev {DEVICE} table 7",
        *(f"rule add priority 1 iif lo ipproto tcp {side} {port} table 7" for port in ports for side in ("sport", "dport")),
        # The table of local addresses must come after these rules.
        "rule add priority 2 table local",
        "rule delete priority 0",
    )


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), float(sys.argv[2]) / 1000))
