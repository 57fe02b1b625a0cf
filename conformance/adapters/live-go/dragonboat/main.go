// dragonboat at the live level, with its default Pebble log on an in-memory file system that loses unsynced writes in a
// crash.
package main

import (
	"context"
	"encoding/json"
	"io"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	sm "github.com/lni/dragonboat/v4/statemachine"
	"github.com/lni/vfs"

	"highwater/adapters/live-go/protocol"
)

const shard = 1

type node struct {
	id      uint64
	voters  map[uint64]dragonboat.Target
	network *network
	disk    *vfs.MemFS
	host    *dragonboat.NodeHost
	list    *protocol.List
}

func main() {
	for _, name := range []string{"raft", "rsm", "transport", "dragonboat", "logdb", "config", "pebblekv", "settings"} {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}
	capabilities := []string{"live", "processes", "lost-tails", "links", "linearizable-reads"}
	protocol.Serve("dragonboat", capabilities, func(names []string, links *protocol.Links) map[string]protocol.Node {
		network := &network{links: links, listening: map[string]*endpoint{}}
		voters, nodes := map[uint64]dragonboat.Target{}, map[string]protocol.Node{}
		for place, name := range names {
			id := uint64(place + 1)
			voters[id], nodes[name] = name, &node{id: id, voters: voters, network: network, disk: vfs.NewStrictMem()}
		}
		return nodes
	})
}

func (n *node) Start() (err error) {
	logDB := config.GetTinyMemLogDBConfig()
	logDB.Shards = 1
	engine := config.EngineConfig{ExecShards: 1, CommitShards: 1, ApplyShards: 1, SnapshotShards: 1, CloseShards: 1}
	n.host, err = dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir: "/data", RTTMillisecond: 20, RaftAddress: n.voters[n.id],
		Expert: config.ExpertConfig{FS: n.disk, TransportFactory: n.network, LogDB: logDB, Engine: engine},
	})
	if err != nil {
		return err
	}
	list := &protocol.List{}
	n.list = list
	return n.host.StartReplica(n.voters, false, func(uint64, uint64) sm.IStateMachine { return machine{list} }, config.Config{
		ShardID: shard, ReplicaID: n.id, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true, PreVote: true,
		SnapshotEntries: 8, CompactionOverhead: 2,
	})
}

func (n *node) Stop(crash bool) error {
	n.network.unplug(n.voters[n.id])
	n.disk.SetIgnoreSyncs(crash)
	n.host.Close()
	if crash {
		n.disk.ResetToSyncedState()
		n.disk.SetIgnoreSyncs(false)
	}
	return nil
}

func (n *node) Propose(value string, within time.Duration) error {
	// The library rejects a timeout of less than a tick, so the adapter enforces the timeout itself.
	call, err := n.host.Propose(n.host.GetNoOPSession(shard), []byte(value), within+time.Second)
	if err != nil {
		return err
	}
	select {
	case result := <-call.ResultC():
		if result.Completed() {
			return nil
		}
		return dragonboat.ErrAborted
	case <-time.After(within):
		return dragonboat.ErrTimeout
	}
}

func (n *node) Read(within time.Duration) ([]string, error) {
	limit, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	values, err := n.host.SyncRead(limit, shard, nil)
	if err != nil {
		return nil, err
	}
	return values.([]string), nil
}

func (n *node) Status() protocol.Status {
	leader, term, known, err := n.host.GetLeaderID(shard)
	return protocol.Status{Leads: err == nil && known && leader == n.id, Term: term, Applied: n.list.Values()}
}

type machine struct{ list *protocol.List }

func (m machine) Update(entry sm.Entry) (sm.Result, error) {
	m.list.Append(string(entry.Cmd))
	return sm.Result{}, nil
}

func (m machine) Lookup(any) (any, error) { return m.list.Values(), nil }

func (m machine) SaveSnapshot(to io.Writer, _ sm.ISnapshotFileCollection, _ <-chan struct{}) error {
	return json.NewEncoder(to).Encode(m.list.Values())
}

func (m machine) RecoverFromSnapshot(from io.Reader, _ []sm.SnapshotFile, _ <-chan struct{}) error {
	return m.list.Load(from)
}

func (m machine) Close() error { return nil }
