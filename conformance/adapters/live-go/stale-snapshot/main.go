// Shows hashicorp/raft installing a snapshot that is older than the follower's own, and panicking at the next start.
// specs/verdicts/raft-libraries.md has the cause. It exits with 0 only if the panic happens.
package main

import (
	"errors"
	"io"
	"log"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// lossy is the leader's transport. It can lose the requests of AppendEntries, or their replies.
type lossy struct {
	*raft.InmemTransport
	requests, replies atomic.Bool
}

func (l *lossy) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (l *lossy) AppendEntries(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	if l.requests.Load() {
		return errors.New("lost")
	}
	err := l.InmemTransport.AppendEntries(id, to, request, reply)
	if l.replies.Load() {
		return errors.New("lost")
	}
	return err
}

type node struct {
	id        raft.ServerID
	store     *raft.InmemStore
	snapshots *raft.InmemSnapshotStore
	transport raft.Transport
}

func (n node) start() *raft.Raft {
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput, config.TrailingLogs = n.id, io.Discard, 2
	started, err := raft.NewRaft(config, &raft.MockFSM{}, n.store, n.store, n.snapshots, n.transport)
	must(err)
	return started
}

// snapshot returns the index of the node's snapshot.
func (n node) snapshot() uint64 {
	all, err := n.snapshots.List()
	must(err)
	return all[0].Index
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func until(what string, holds func() bool) {
	for deadline := time.Now().Add(30 * time.Second); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			log.Fatalf("in vain waited until %s", what)
		}
	}
	log.Print(what)
}

func main() {
	_, one := raft.NewInmemTransport("n1")
	_, two := raft.NewInmemTransport("n2")
	one.Connect("n2", two)
	lose := &lossy{InmemTransport: one}
	n1 := node{"n1", raft.NewInmemStore(), raft.NewInmemSnapshotStore(), lose}
	n2 := node{"n2", raft.NewInmemStore(), raft.NewInmemSnapshotStore(), two}
	leader, follower := n1.start(), n2.start()
	// n2 has no vote, so that n1 commits without a third node.
	servers := []raft.Server{{ID: "n1", Address: "n1"}, {ID: "n2", Address: "n2", Suffrage: raft.Nonvoter}}
	must(leader.BootstrapCluster(raft.Configuration{Servers: servers}).Error())
	until("n1 leads", func() bool { return leader.State() == raft.Leader })
	commit := func(index uint64) {
		for leader.LastIndex() < index {
			must(leader.Apply([]byte("x"), 0).Error())
		}
	}

	commit(15)
	until("n2 has applied 15", func() bool { return follower.AppliedIndex() == 15 })
	must(leader.Snapshot().Error())
	lose.replies.Store(true)
	lose.requests.Store(true)
	commit(21)
	lose.requests.Store(false)
	until("n2 has a snapshot at 21, but its replies are lost", func() bool { return follower.Snapshot().Error() == nil && n2.snapshot() == 21 })
	lose.replies.Store(false)
	until("n2 has replaced it with n1's snapshot at 15", func() bool { return n2.snapshot() == 15 })
	must(follower.Shutdown().Error())

	defer func() {
		if cause := recover(); cause != nil {
			log.Printf("n2 panics when it starts again: %v", cause)
		} else {
			log.Fatal("n2 has started again")
		}
	}()
	n2.start()
}
