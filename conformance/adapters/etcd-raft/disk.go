package main

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// content is the state on a disk. entries[i] has index i+1, since there are no snapshots.
type content struct {
	hardState *pb.HardState
	entries   []*pb.Entry
}

func (c content) copy() content {
	return content{proto.Clone(c.hardState).(*pb.HardState), append([]*pb.Entry(nil), c.entries...)}
}

// Disk is a node's disk, with an operating system cache that holds unflushed writes.
//
// MustSync tells whether a Ready must be flushed before its messages are sent. Entries, term and vote must be, but the commit index need
// not. So a crash loses only the commit index.
type Disk struct {
	voters           []uint64
	written, flushed content
	// bootstraps is set if the voters come from the first entries.
	bootstraps bool
}

// newDisk returns a blank disk for a node of this quorum.
func newDisk(voters []uint64) *Disk {
	blank := content{hardState: &pb.HardState{}}
	return &Disk{voters: voters, written: blank, flushed: blank.copy()}
}

// write stores the persistent parts of a Ready.
func (d *Disk) write(ready raft.Ready) {
	if len(ready.Entries) > 0 {
		// Existing entries from the first new index on are replaced.
		before := ready.Entries[0].GetIndex() - 1
		d.written.entries = append(d.written.entries[:before:before], ready.Entries...)
	}
	if !raft.IsEmptyHardState(ready.HardState) {
		d.written.hardState = proto.Clone(ready.HardState).(*pb.HardState)
	}
	if ready.MustSync {
		d.flushed = d.written.copy()
	}
}

// crash loses what was not flushed.
func (d *Disk) crash() { d.written = d.flushed.copy() }

// The remaining methods implement raft.Storage.

func (d *Disk) InitialState() (*pb.HardState, *pb.ConfState, error) {
	if d.bootstraps && len(d.written.entries) == 0 {
		return d.written.hardState, &pb.ConfState{}, nil
	}
	return d.written.hardState, &pb.ConfState{Voters: d.voters}, nil
}

func (d *Disk) Entries(low, high, sizeMax uint64) ([]*pb.Entry, error) {
	if high > uint64(len(d.written.entries))+1 {
		return nil, raft.ErrUnavailable
	}
	var taken []*pb.Entry
	size := uint64(0)
	for _, entry := range d.written.entries[low-1 : high-1] {
		size += uint64(proto.Size(entry))
		if len(taken) > 0 && size > sizeMax {
			break
		}
		taken = append(taken, entry)
	}
	return taken, nil
}

func (d *Disk) Term(index uint64) (uint64, error) {
	switch {
	case index == 0:
		return 0, nil
	case index > uint64(len(d.written.entries)):
		return 0, raft.ErrUnavailable
	default:
		return d.written.entries[index-1].GetTerm(), nil
	}
}

func (d *Disk) LastIndex() (uint64, error) { return uint64(len(d.written.entries)), nil }

func (d *Disk) FirstIndex() (uint64, error) { return 1, nil }

// Snapshot never returns one. The log is never compacted, so none is needed.
func (d *Disk) Snapshot() (*pb.Snapshot, error) { return nil, raft.ErrSnapshotTemporarilyUnavailable }
