#!/usr/bin/env bash
# Writes samples of the stored formats: write.sh HIGHWATER NEW-DIRECTORY. See README.md.
set -euo pipefail
highwater=$(realpath "$1")
mkdir "$2"
cd "$2"
fifo=$(mktemp -u)
mkfifo "$fifo"
trap 'rm -f "$fifo"; jobs -p | xargs -r kill -KILL' EXIT

# Starts a server, and sets pid and address once it serves.
start() {
    "$highwater" "$@" --log-level error > "$fifo" &
    pid=$!
    address=$(head -1 "$fifo" | grep -o '127.0.0.1:[0-9]*')
}
crash() { kill -KILL "$1"; wait "$1" || true; }
tool() { "$highwater" "$@" --bootstrap-server "$address"; }

# Twelve records with keys and headers, in every codec, and a group that has read five.
fill() {
    tool topics --create --topic orders --config retention.ms=-1 --config segment.bytes=400 --config index.interval.bytes=1
    local number=0 codec
    for codec in none gzip snappy lz4 zstd none; do
        printf 'h:%s\tkey%s\tvalue%s\n' $number{,,} $((number + 1)){,,} |
            tool produce --topic orders --compression-codec $codec --property parse.key=true --property parse.headers=true
        number=$((number + 2))
    done
    tool consume --topic orders --group readers --from-beginning --max-messages 5
    tool topics --create --topic gone
    tool topics --delete --topic gone
}

common='offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
offsets.retention.minutes=2147483647
group.initial.rebalance.delay.ms=0'

mkdir kraft zookeeper-mode coordination search suite cluster

cd kraft
cat > server.properties <<END
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:1
listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0
controller.listener.names=CONTROLLER
log.dirs=${LOG_DIRS:-data}
metadata.log.max.record.bytes.between.snapshots=1000
broker.session.timeout.ms=3000
broker.heartbeat.interval.ms=200
$common
END
"$highwater" storage format -t Zm9ybWF0LXNhbXBsZXMtMQ -c server.properties
start broker server.properties
fill
kill -STOP $pid
cp -r . ../kraft-crashed
kill -CONT $pid
kill $pid
wait $pid

cd ../zookeeper-mode
printf 'dataDir=zookeeper\nclientPort=0\npreAllocSize=1\n' > zoo.cfg
printf 'broker.id=1\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.dirs=data\n%s\n' "$common" > server.properties
start coordination zoo.cfg
zookeeper=$pid
start broker server.properties --override "zookeeper.connect=$address"
fill
for each in $pid $zookeeper; do kill "$each"; wait "$each"; done

cd ../coordination
printf 'dataDir=data\ndataLogDir=log\nclientPort=0\npreAllocSize=1\nsnapCount=20\n' > zoo.cfg
start coordination zoo.cfg
{
    echo 'create /queue first'
    seq -f 'create -s /queue/n- value%g' 0 19
    printf 'set /queue second\ndelete /queue/n-0000000000\n'
} | "$highwater" zk --server "$address"
crash $pid

cd ../search
search=(check kraft --epochs 2 --records 1 --messages 1 --search safety)
"$highwater" "${search[@]}" --json report.json
"$highwater" "${search[@]}" --checkpoint checkpoint --checkpoint-every 0s 2> "$fifo" &
pid=$!
while read -r line; do
    if [[ $line == *'checkpoint after level 6'* ]]; then crash $pid; break; fi
done < "$fifo"

cd ../suite
"$highwater" conformance --random 500 --target model --flaw A06 --scenario found.scenario || [ $? = 1 ]
"$highwater" replay found.scenario --target reference --events trace.json
"$highwater" replay found.scenario --target model --flaw A06 --events flawed-trace.json || [ $? = 1 ]
"$highwater" conformance --target model --json report.json KH-01

cd ../cluster
"$highwater" cluster --nodes 1 --dir running --plain > "$fifo" &
pid=$!
head -1 "$fifo"
kill $pid
wait $pid
mv running/cluster.json .
rm -r running

find .. -name .lock -delete
