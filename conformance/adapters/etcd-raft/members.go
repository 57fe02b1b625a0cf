package main

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// reconfigure proposes the next change towards the voters of the request, with all other nodes as learners.
func (g *Group) reconfigure(r *Replica, request Request) *Failure {
	voters, failure := idsOf(request.Voters)
	if failure != nil {
		return failure
	}
	g.settings.changeRate = 0
	// Without one of these, a learner never reveals a term later than the leader's. Options are read only at startup.
	if config := &g.settings.config; !config.PreVote && !config.CheckQuorum {
		config.CheckQuorum = true
		for _, id := range g.ids {
			if old := g.up[id]; old != nil {
				paused := old.paused
				*old = *startReplica(g, id)
				old.paused = paused
			}
		}
	}
	if r.leader != r.id {
		return refused("%s does not lead", request.Node)
	}
	change := &pb.ConfChangeV2{}
	if len(r.members.GetVotersOutgoing()) == 0 {
		for _, id := range g.ids {
			kind, has := pb.ConfChangeAddLearnerNode, r.members.GetLearners()
			if slices.Contains(voters, id) {
				kind, has = pb.ConfChangeAddNode, r.members.GetVoters()
			}
			if !slices.Contains(has, id) {
				change.Changes = append(change.Changes, &pb.ConfChangeSingle{Type: &kind, NodeId: &id})
			}
		}
		if len(change.Changes) == 0 {
			return nil
		}
		change.Transition = new(pickTransition(g.rng))
	} else if r.members.GetAutoLeave() {
		return nil
	}
	if err := r.node.ProposeConfChange(change); err != nil {
		return refused("%v", err)
	}
	r.run()
	return nil
}

func pickTransition(rng Rng) pb.ConfChangeTransition {
	return pick(rng, pb.ConfChangeTransitionAuto, pb.ConfChangeTransitionJointImplicit, pb.ConfChangeTransitionJointExplicit)
}

// voters is the answer to `members`: nil in a joint configuration.
func (r *Replica) voters() (names []string) {
	if len(r.members.GetVotersOutgoing()) == 0 {
		for _, id := range r.members.GetVoters() {
			names = append(names, fmt.Sprint("n", id))
		}
	}
	return names
}

// shareCommit works around a defect of the library. A candidate that does not know that a change is committed needs the votes of
// nodes that the change has demoted. If their logs are longer, they refuse for ever, and never campaign themselves. So a learner
// sometimes answers such a candidate with its commit index, in a heartbeat. Only sometimes, because that ends the candidacy.
func (r *Replica) shareCommit(request *pb.Message) {
	term := request.GetTerm()
	if request.GetType() == pb.MsgPreVote {
		term--
	} else if request.GetType() != pb.MsgVote {
		return
	}
	if !slices.Contains(r.members.GetLearners(), r.id) || request.GetIndex() >= value(r.store.written.LastIndex()) {
		return
	}
	if last, err := r.store.written.Term(request.GetIndex()); err == nil && last == request.GetLogTerm() && r.group.rng.oneIn(3) {
		commit := min(r.applied, request.GetIndex())
		r.group.send(r.id, &pb.Message{Type: new(pb.MsgHeartbeat), From: &r.id, To: request.From, Term: &term, Commit: &commit})
	}
}
