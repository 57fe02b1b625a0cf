// hashicorp/raft at the live level, with its own log store and transport in memory, and its snapshots in files.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"highwater/adapters/live-go/protocol"
)

type node struct {
	name      string
	group     map[string]*node
	voters    raft.Configuration
	links     *protocol.Links
	store     *raft.InmemStore
	folder    string
	snapshots *raft.FileSnapshotStore
	transport *raft.InmemTransport
	raft      *raft.Raft
	list      *protocol.List
}

func main() {
	root, err := os.MkdirTemp("", "highwater-adapter")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(root)
	builds := 0
	protocol.Serve("hashicorp/raft", []string{"live", "processes", "links", "reconfiguration"}, func(names []string, links *protocol.Links) map[string]protocol.Node {
		builds++
		var voters raft.Configuration
		for _, name := range names {
			voters.Servers = append(voters.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
		}
		group, nodes := map[string]*node{}, map[string]protocol.Node{}
		for _, name := range names {
			group[name] = &node{
				name: name, group: group, voters: voters, links: links, store: raft.NewInmemStore(),
				folder: filepath.Join(root, strconv.Itoa(builds), name),
			}
			nodes[name] = group[name]
		}
		return nodes
	})
}

func (n *node) Start() (err error) {
	config := raft.DefaultConfig()
	config.LocalID, config.LogLevel = raft.ServerID(n.name), "ERROR"
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = 200*time.Millisecond, 200*time.Millisecond, 200*time.Millisecond
	// Otherwise a leader that demotes itself shuts down.
	config.ShutdownOnRemove = false
	config.SnapshotInterval, config.SnapshotThreshold, config.TrailingLogs = 100*time.Millisecond, 8, 2
	_, n.transport = raft.NewInmemTransport(raft.ServerAddress(n.name))
	for name, other := range n.group {
		if other != n && other.transport != nil {
			n.transport.Connect(raft.ServerAddress(name), other.transport)
			other.transport.Connect(raft.ServerAddress(n.name), n.transport)
		}
	}
	if n.snapshots, err = raft.NewFileSnapshotStore(n.folder, 2, io.Discard); err != nil {
		return err
	}
	transport := gate{n.transport, n}
	if n.raft == nil {
		if err := raft.BootstrapCluster(config, n.store, n.store, n.snapshots, transport, n.voters); err != nil {
			return err
		}
	}
	n.list = &protocol.List{}
	n.raft, err = raft.NewRaft(config, machine{n.list}, n.store, n.store, n.snapshots, transport)
	return err
}

func (n *node) Stop(bool) error {
	for _, other := range n.group {
		if other.transport != nil {
			other.transport.Disconnect(raft.ServerAddress(n.name))
		}
	}
	n.transport = nil
	return n.raft.Shutdown().Error()
}

func (n *node) Propose(value string, within time.Duration) error {
	// The library's timeout covers only the queue.
	call, done := n.raft.Apply([]byte(value), within), make(chan error, 1)
	go func() { done <- call.Error() }()
	select {
	case err := <-done:
		return err
	case <-time.After(within):
		return errors.New("timed out")
	}
}

func (n *node) Read(time.Duration) ([]string, error) {
	return nil, errors.New("the library has no linearizable read")
}

func (n *node) Status() protocol.Status {
	return protocol.Status{Leads: n.raft.State() == raft.Leader, Term: n.raft.CurrentTerm(), Applied: n.list.Values()}
}

// Reconfigure changes one voter, as the library demands. It promotes before it demotes, so that a voter is always left.
func (n *node) Reconfigure(voters []string) error {
	if n.raft.State() != raft.Leader {
		return raft.ErrNotLeader
	}
	current := n.Members()
	if at := slices.IndexFunc(voters, func(name string) bool { return !slices.Contains(current, name) }); at >= 0 {
		n.raft.AddVoter(raft.ServerID(voters[at]), raft.ServerAddress(voters[at]), 0, time.Second)
	} else if at := slices.IndexFunc(current, func(name string) bool { return !slices.Contains(voters, name) }); at >= 0 {
		n.raft.DemoteVoter(raft.ServerID(current[at]), 0, time.Second)
	}
	return nil
}

func (n *node) Members() (voters []string) {
	for _, server := range n.raft.GetConfiguration().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			voters = append(voters, string(server.ID))
		}
	}
	return voters
}

// gate fails the calls over a cut link. It has no pipelines, which would bypass it.
type gate struct {
	*raft.InmemTransport
	node *node
}

func (g gate) call(to raft.ServerID, send func() error) error {
	if g.node.links.IsCut(g.node.name, string(to)) {
		return errors.New("cut")
	}
	err := send()
	if g.node.links.IsCut(string(to), g.node.name) {
		return errors.New("cut")
	}
	return err
}

func (g gate) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (g gate) AppendEntries(id raft.ServerID, to raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	return g.call(id, func() error { return g.InmemTransport.AppendEntries(id, to, request, response) })
}

func (g gate) RequestVote(id raft.ServerID, to raft.ServerAddress, request *raft.RequestVoteRequest, response *raft.RequestVoteResponse) error {
	return g.call(id, func() error { return g.InmemTransport.RequestVote(id, to, request, response) })
}

func (g gate) RequestPreVote(id raft.ServerID, to raft.ServerAddress, request *raft.RequestPreVoteRequest, response *raft.RequestPreVoteResponse) error {
	return g.call(id, func() error { return g.InmemTransport.RequestPreVote(id, to, request, response) })
}

func (g gate) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader) error {
	return g.call(id, func() error { return g.InmemTransport.InstallSnapshot(id, to, request, response, data) })
}

type machine struct{ list *protocol.List }

func (m machine) Apply(entry *raft.Log) any {
	m.list.Append(string(entry.Data))
	return nil
}

func (m machine) Snapshot() (raft.FSMSnapshot, error) { return snapshot(m.list.Values()), nil }

func (m machine) Restore(from io.ReadCloser) error { return m.list.Load(from) }

type snapshot []string

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	return errors.Join(json.NewEncoder(sink).Encode(s), sink.Close())
}

func (s snapshot) Release() {}
