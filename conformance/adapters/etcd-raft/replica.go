package main

import (
	"encoding/json"
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const (
	// recordMark is the first byte of an entry with one of the suite's records. The state machine ignores other entries.
	recordMark = 'r'
	tickMs     = 10
	// absentLearner joins and leaves, and never runs. The voters change only when the suite asks: the library may be unable to elect
	// a leader if a node fails meanwhile, and the suite otherwise expects progress of any majority.
	absentLearner = 99
)

// task is a message to the append thread or the apply thread.
type task struct {
	due     int
	message *pb.Message
}

// Replica is a running node of a live group: the loop that an application puts around RawNode, and its state machine.
type Replica struct {
	group  *Group
	id     uint64
	node   *raft.RawNode
	store  *Store
	inbox  []*pb.Message
	paused bool
	// Leader and term from the last Ready.
	leader, term           uint64
	reads                  []raft.ReadState
	records                []string
	applied, snapshotIndex uint64
	appliedTerm            uint64
	members                *pb.ConfState
	appends, applies       []task
	nextTick               int
}

func startReplica(group *Group, id uint64) *Replica {
	r := &Replica{group: group, id: id, store: group.stores[id], nextTick: group.now + 1 + group.rng.IntN(tickMs)}
	r.store.open()
	r.restore(value(r.store.written.Snapshot()))
	config := group.settings.config
	config.ID, config.Storage, config.Applied = id, r.store.written, r.applied
	r.node = value(raft.NewRawNode(&config))
	r.term = r.node.BasicStatus().GetTerm()
	return r
}

// run does the work that is due.
func (r *Replica) run() {
	if r.paused {
		return
	}
	for _, message := range r.inbox {
		if message.GetType() == pb.MsgSnap {
			// An earlier membership change must not be applied over the members of the snapshot.
			r.handleReady()
			r.finishApplies(math.MaxInt)
		}
		if message.GetType() == pb.MsgTransferLeader && r.node.BasicStatus().RaftState != raft.StateLeader {
			// shareCommit can make a node take a learner for its leader. The library panics if it forwards a transfer twice.
			continue
		}
		r.shareCommit(message)
		// Raft tolerates the loss of any message.
		_ = r.node.Step(message)
	}
	r.inbox = nil
	if r.group.now >= r.nextTick {
		r.nextTick = r.group.now + tickMs
		r.tick()
	}
	r.finishAppends()
	r.finishApplies(r.group.now)
	r.handleReady()
}

func (r *Replica) tick() {
	rng, settings := r.group.rng, &r.group.settings
	r.node.Tick()
	if r.leader != r.id || !rng.oneIn(settings.changeRate) || r.members.GetAutoLeave() {
		return
	}
	change := &pb.ConfChangeV2{}
	if len(r.members.GetVotersOutgoing()) == 0 {
		kind := pb.ConfChangeAddLearnerNode
		if len(r.members.GetLearners()) > 0 {
			kind = pb.ConfChangeRemoveNode
		}
		change.Changes = []*pb.ConfChangeSingle{{Type: &kind, NodeId: new(uint64(absentLearner))}}
		change.Transition = new(pickTransition(rng))
	}
	// A leader may drop a proposal. Another follows.
	_ = r.node.ProposeConfChange(change)
}

func (r *Replica) handleReady() {
	group := r.group
	for r.node.HasReady() {
		ready := r.node.Ready()
		if ready.SoftState != nil {
			r.leader = ready.Lead
		}
		if !raft.IsEmptyHardState(ready.HardState) {
			r.term = ready.GetTerm()
		}
		r.reads = append(r.reads, ready.ReadStates...)
		if !group.settings.config.AsyncStorageWrites {
			r.persist(ready.Snapshot, ready.Entries, ready.HardState, ready.MustSync)
		}
		for _, message := range ready.Messages {
			switch message.GetTo() {
			case raft.LocalAppendThread:
				r.appends = append(r.appends, task{group.due(group.settings.flushTime), message})
			case raft.LocalApplyThread:
				r.applies = append(r.applies, task{group.due(group.settings.applyTime), message})
			default:
				group.send(r.id, message)
			}
		}
		if !group.settings.config.AsyncStorageWrites {
			r.apply(ready.CommittedEntries)
			r.node.Advance(ready)
		}
	}
}

func (r *Replica) finishAppends() {
	for ; len(r.appends) > 0 && r.appends[0].due <= r.group.now; r.appends = r.appends[1:] {
		message := r.appends[0].message
		state := &pb.HardState{Term: message.Term, Vote: message.Vote, Commit: message.Commit}
		r.persist(message.Snapshot, message.Entries, state, len(message.Responses) > 0)
		r.respond(message)
	}
}

func (r *Replica) finishApplies(until int) {
	for ; len(r.applies) > 0 && r.applies[0].due <= until; r.applies = r.applies[1:] {
		r.apply(r.applies[0].message.Entries)
		r.respond(r.applies[0].message)
	}
}

func (r *Replica) respond(done *pb.Message) {
	for _, response := range done.Responses {
		if response.GetTo() == r.id {
			must(r.node.Step(response))
		} else {
			r.group.send(r.id, response)
		}
	}
}

func (r *Replica) persist(snapshot *pb.Snapshot, entries []*pb.Entry, state *pb.HardState, sync bool) {
	r.store.save(snapshot, entries, state)
	if !raft.IsEmptySnap(snapshot) {
		r.restore(snapshot)
		sync = true
	}
	if sync {
		r.store.flush()
	}
}

func (r *Replica) restore(snapshot *pb.Snapshot) {
	r.applied, r.members = snapshot.GetMetadata().GetIndex(), snapshot.GetMetadata().GetConfState()
	r.snapshotIndex, r.records = r.applied, nil
	must(json.Unmarshal(snapshot.GetData(), &r.records))
}

func (r *Replica) apply(entries []*pb.Entry) {
	for _, entry := range entries {
		if r.applied++; entry.GetIndex() != r.applied {
			panic(fmt.Sprintf("committed entry %d comes where %d is due", entry.GetIndex(), r.applied))
		}
		r.appliedTerm = entry.GetTerm()
		if data := entry.GetData(); entry.GetType() == pb.EntryConfChangeV2 {
			change := &pb.ConfChangeV2{}
			must(proto.Unmarshal(data, change))
			r.members = r.node.ApplyConfChange(change)
		} else if len(data) > 0 && data[0] == recordMark {
			r.records = append(r.records, string(data[1:]))
		}
	}
	if settings := &r.group.settings; r.applied-r.snapshotIndex >= settings.snapshotInterval {
		r.store.compact(r.applied, settings.trailing, r.members, value(json.Marshal(r.records)))
		r.snapshotIndex = r.applied
	}
}
