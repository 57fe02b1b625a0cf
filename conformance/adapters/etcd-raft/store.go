package main

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Store is the storage of a live node: the library's MemoryStorage, and a second one that gets the writes when they are flushed.
type Store struct {
	written, flushed *raft.MemoryStorage
	journal          []func(*raft.MemoryStorage)
}

// must panics, as an application would, if the library breaks its interface contract.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func value[T any](result T, err error) T {
	must(err)
	return result
}

func newStore(voters []uint64) *Store {
	store := &Store{written: raft.NewMemoryStorage(), flushed: raft.NewMemoryStorage()}
	first := &pb.SnapshotMetadata{Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: voters}}
	store.save(&pb.Snapshot{Data: []byte("[]"), Metadata: first}, nil, &pb.HardState{Term: first.Term, Commit: first.Index})
	return store
}

func (s *Store) write(change func(*raft.MemoryStorage)) {
	change(s.written)
	s.journal = append(s.journal, change)
}

func (s *Store) save(snapshot *pb.Snapshot, entries []*pb.Entry, hardState *pb.HardState) {
	s.write(func(storage *raft.MemoryStorage) {
		if !raft.IsEmptySnap(snapshot) {
			must(storage.ApplySnapshot(snapshot))
		}
		must(storage.Append(entries))
		if !raft.IsEmptyHardState(hardState) {
			must(storage.SetHardState(hardState))
		}
	})
}

// compact stores a snapshot at `index`, and drops the entries that it covers except for the last `trailing`.
func (s *Store) compact(index, trailing uint64, members *pb.ConfState, data []byte) {
	s.write(func(storage *raft.MemoryStorage) {
		value(storage.CreateSnapshot(index, members, data))
		if index >= value(storage.FirstIndex())+trailing {
			must(storage.Compact(index - trailing))
		}
	})
}

// open prepares the store for a start. The library assumes that everything in it is durable and that the snapshot is committed.
func (s *Store) open() {
	state, _, err := s.written.InitialState()
	must(err)
	commit := max(state.GetCommit(), value(s.written.Snapshot()).GetMetadata().GetIndex())
	s.save(nil, nil, &pb.HardState{Term: state.Term, Vote: state.Vote, Commit: &commit})
	s.flush()
}

func (s *Store) flush() {
	for _, change := range s.journal {
		change(s.flushed)
	}
	s.journal = nil
}

// crash loses what was not flushed.
func (s *Store) crash() {
	s.written, s.journal = raft.NewMemoryStorage(), nil
	first, last := value(s.flushed.FirstIndex()), value(s.flushed.LastIndex())
	snapshot := value(s.flushed.Snapshot())
	state, _, err := s.flushed.InitialState()
	must(err)
	must(s.written.ApplySnapshot(snapshot))
	must(s.written.SetHardState(state))
	if first <= last {
		must(s.written.Append(value(s.flushed.Entries(first, last+1, 1<<60))))
	}
}
