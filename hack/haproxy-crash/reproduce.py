#!/usr/bin/env python3
"""Crashes HAProxy 3.2 by disconnecting during "show servers state". See README.md.

Exits with 1 if HAProxy died, and with 0 if it survived.
"""
import argparse
import socket
import subprocess
import sys
import tempfile
import time

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("haproxy", help="path of the HAProxy binary")
parser.add_argument("--backends", type=int, default=3000)
parser.add_argument("--rounds", type=int, default=30)
parser.add_argument("--read-all", action="store_true", help="control: never disconnect early")
args = parser.parse_args()


def show_servers_state(path, read_all):
    with socket.socket(socket.AF_UNIX) as cli:
        cli.settimeout(30)
        cli.connect(path)
        cli.sendall(b"show servers state\n")
        while cli.recv(4096) and read_all:
            pass


with tempfile.TemporaryDirectory() as tmp:
    with open(f"{tmp}/haproxy.cfg", "w") as config:
        config.write(f"global\n maxconn 100\n stats socket {tmp}/cli.sock\n")
        config.write("defaults\n timeout client 5s\n timeout server 5s\n timeout connect 5s\n")
        for b in range(args.backends):
            config.write(f"backend b{b}\n")
            config.writelines(f" server s{s} 127.0.0.{s}:9\n" for s in (1, 2, 3))
    haproxy = subprocess.Popen([args.haproxy, "-db", "-f", f"{tmp}/haproxy.cfg"])
    try:
        while True:
            try:
                show_servers_state(f"{tmp}/cli.sock", True)
                break
            except (FileNotFoundError, ConnectionRefusedError):
                if haproxy.poll() is not None:
                    parser.error("HAProxy did not start")
                time.sleep(0.1)
        for n in range(1, args.rounds + 1):
            try:
                show_servers_state(f"{tmp}/cli.sock", args.read_all)
                time.sleep(0.05)
                show_servers_state(f"{tmp}/cli.sock", True)
            except OSError:
                print(f"round {n}: HAProxy died with status {haproxy.wait(30)}")
                sys.exit(1)
        print(f"HAProxy survived {args.rounds} rounds")
    finally:
        haproxy.kill()
