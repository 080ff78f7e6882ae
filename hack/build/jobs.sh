#!/bin/sh
# Prints how many compilers or test binaries to run at once: one for each core, if each can have 2 GiB of memory.
set -eu

jobs=$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)
total=$(awk '/^MemTotal:/ {printf "%.0f", $2 * 1024}' /proc/meminfo 2>/dev/null || sysctl -n hw.memsize)
container=$(grep -shx '[0-9]*' /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes || true)
for bytes in $total $container; do
	# Round up to whole GiB, because a machine with 4 GiB reports a little less.
	fit=$((((bytes - 1) / 1073741824 + 1) / 2))
	[ "$fit" -ge "$jobs" ] || jobs=$fit
done
echo $((jobs > 1 ? jobs : 1))
