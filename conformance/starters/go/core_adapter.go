// An adapter for a synchronous Raft core. Replace toy_raft.go with yours at the lines marked YOURS.
// The adapter is the network and the clock: nothing happens between two requests.
package main

import (
	"fmt"
	"slices"
)

// YOURS: declare only what is true of your core. Cases that need more are skipped.
var capabilities = []string{"quorum", "timers", "messages", "processes", "lost-tails", "votes", "push", "no-pre-vote", "opening-record", "eager-appends"}

type envelope struct {
	id uint64
	Message
}

type adapter struct {
	voters   []string
	storage  map[string]*Storage
	running  map[string]*Raft
	inFlight []envelope
	lastID   uint64
}

func main() { serve("my-raft", capabilities, new(adapter).handle) }

func (a *adapter) handle(request Request) (any, *Fault) {
	defer a.collect()
	node := a.running[request.Node]
	if node == nil && slices.Contains([]string{"kill", "crash", "expire", "beat", "append"}, request.Do) {
		return nil, refused(request.Node + " is down")
	}
	switch request.Do {
	case "build":
		*a = adapter{voters: request.Quorum, storage: map[string]*Storage{}, running: map[string]*Raft{}}
		for _, name := range a.voters {
			a.storage[name] = &Storage{} // YOURS: empty storage
			a.start(name)
		}
	case "start":
		if node != nil {
			return nil, refused(request.Node + " is up")
		}
		a.start(request.Node)
	case "kill", "crash": // YOURS: a crash also loses what was not flushed
		delete(a.running, request.Node)
	case "expire":
		node.Campaign() // YOURS: the election timer runs out
	case "beat":
		node.Heartbeat() // YOURS: the heartbeat timer runs out
	case "append":
		if !node.Propose(&request.Value) { // YOURS
			return nil, refused("this node does not lead")
		}
	case "deliver", "duplicate", "lose":
		return nil, a.move(request.Do, request.Message)
	case "pending":
		pending := []any{}
		for _, message := range a.inFlight {
			pending = append(pending, describe(message))
		}
		return pending, nil
	case "view":
		if node != nil {
			return view(node), nil
		}
	default:
		return nil, &Fault{"unsupported", "this adapter has no " + request.Do}
	}
	return nil, nil
}

func (a *adapter) start(name string) {
	a.running[name] = NewRaft(name, a.voters, a.storage[name]) // YOURS
}

func (a *adapter) move(act string, id uint64) *Fault {
	at := slices.IndexFunc(a.inFlight, func(message envelope) bool { return message.id == id })
	if at < 0 {
		return refused("no such message is in flight")
	}
	if message := a.inFlight[at]; act != "lose" {
		if a.running[message.To] == nil {
			return refused(message.To + " is down")
		}
		a.running[message.To].Receive(message.Message) // YOURS
	}
	if act != "duplicate" {
		a.inFlight = slices.Delete(a.inFlight, at, at+1)
	}
	return nil
}

// YOURS: finish all pending work of each node, persist its state, and take the messages that it sends.
// Go through the nodes in a fixed order, not in that of a map, so that a run can be repeated.
func (a *adapter) collect() {
	for _, name := range a.voters {
		if node := a.running[name]; node != nil {
			for _, message := range node.Outbox {
				a.lastID++
				a.inFlight = append(a.inFlight, envelope{a.lastID, message})
			}
			node.Outbox = nil
		}
	}
}

// YOURS: the kind is "vote", "vote-answer", "records" (AppendEntries), "position" (its response) or "other".
func describe(m envelope) any {
	text := fmt.Sprintf("term %d, index %d", m.Term, m.Index)
	return map[string]any{"id": m.id, "kind": m.Kind, "from": m.From, "to": m.To, "text": text}
}

// YOURS: an epoch is a term, and "committed" is the commit index. Only a client's entry has a value.
func view(node *Raft) any {
	log := []any{}
	for _, entry := range node.Log {
		log = append(log, map[string]any{"epoch": entry.Term, "value": entry.Value})
	}
	view := map[string]any{"role": node.Role, "epoch": node.Term, "leader": nil, "voted": nil, "log": log, "committed": node.Commit}
	if node.Leader != "" {
		view["leader"] = node.Leader
	} else if node.Role == "follower" {
		view["role"] = "unattached"
	}
	if node.Voted != "" {
		view["voted"] = node.Voted
	}
	return view
}
