#!/usr/bin/env bash
# A sole voter acknowledges a change before it has flushed it (kraft/flush/2). No message shows this, so strace delays the flush.
# Usage: KAFKA_LIB=DIRECTORY leader-counts-before-flush.sh HIGHWATER
set -euo pipefail
highwater=$1
trace=$(mktemp)
trap 'rm "$trace"' EXIT

coproc "$highwater" launch "$(dirname "$0")/../../launch/kafka.toml" --nodes 1 \
    --override metadata.max.idle.interval.ms=0 --override broker.session.timeout.ms=60000
read -r ready <&"${COPROC[0]}"
[[ $ready =~ \"address\":\"([^\"]+)\",\"pid\":([0-9]+) ]]
address=${BASH_REMATCH[1]}
thread=$(grep -l kafka-1-raft-io /proc/"${BASH_REMATCH[2]}"/task/*/comm | cut -d/ -f5)
sleep 3 # Start-up writes its last records.

timeout 40 strace -q -y -o "$trace" -p "$thread" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=30s &
tracer=$!
sleep 2
timeout 20 "$highwater" topics --bootstrap-server "$address" --create --topic t
flushes=$(cat "$trace")
kill "$tracer"
echo "flushes at the acknowledgement: $flushes"
# One has begun, and none has returned.
[[ $flushes == *__cluster_metadata-0/*.log* && $flushes != *' = '* ]]
