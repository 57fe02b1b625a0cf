package main

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"highwater/adapters/live-go/protocol"
)

var errUnreachable = errors.New("unreachable")

// network is an in-memory transport. A node's address is its name.
type network struct {
	links     *protocol.Links
	lock      sync.RWMutex
	listening map[string]*endpoint
}

type endpoint struct {
	*network
	name     string
	messages raftio.MessageHandler
	chunks   raftio.ChunkHandler
}

type connection struct {
	from *endpoint
	to   string
}

func (n *network) Create(host config.NodeHostConfig, messages raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	return &endpoint{n, host.RaftAddress, messages, chunks}
}

func (n *network) Validate(string) bool { return true }

// unplug returns once nothing more reaches or leaves the node.
func (n *network) unplug(name string) {
	n.lock.Lock()
	defer n.lock.Unlock()
	delete(n.listening, name)
}

func (e *endpoint) Name() string { return "memory" }

func (e *endpoint) Start() error {
	e.lock.Lock()
	defer e.lock.Unlock()
	e.listening[e.name] = e
	return nil
}

func (e *endpoint) Close() error {
	e.unplug(e.name)
	return nil
}

func (e *endpoint) GetConnection(_ context.Context, to string) (raftio.IConnection, error) {
	return connection{e, to}, nil
}

func (e *endpoint) GetSnapshotConnection(_ context.Context, to string) (raftio.ISnapshotConnection, error) {
	return connection{e, to}, nil
}

func (c connection) send(deliver func(*endpoint) bool) error {
	c.from.lock.RLock()
	defer c.from.lock.RUnlock()
	receiver := c.from.listening[c.to]
	if receiver == nil || c.from.listening[c.from.name] != c.from || c.from.links.IsCut(c.from.name, c.to) || !deliver(receiver) {
		return errUnreachable
	}
	return nil
}

func (c connection) SendMessageBatch(batch pb.MessageBatch) error {
	var copied pb.MessageBatch
	pb.MustUnmarshal(&copied, pb.MustMarshal(&batch))
	return c.send(func(receiver *endpoint) bool {
		receiver.messages(copied)
		return true
	})
}

func (c connection) SendChunk(chunk pb.Chunk) error {
	chunk.Data = bytes.Clone(chunk.Data)
	return c.send(func(receiver *endpoint) bool { return receiver.chunks(chunk) })
}

func (c connection) Close() {}
