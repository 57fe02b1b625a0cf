// An adapter for a Raft library with its own goroutines and timers. Replace toy_library.go with yours at the lines marked YOURS.
// The replicated state machine is a list of strings.
package main

import (
	"errors"
	"sync"
	"time"
)

// YOURS: leave out "links" if you cannot filter the library's messages.
var capabilities = []string{"live", "processes", "links"}

type link struct{ from, to string }

type stateMachine struct {
	mutex   sync.Mutex
	applied []string
}

func (s *stateMachine) apply(value string) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.applied = append(s.applied, value)
}

func (s *stateMachine) list() []string {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return append([]string{}, s.applied...)
}

type member struct {
	node  *Node
	state *stateMachine
}

type adapter struct {
	voters  []string
	storage map[string]*Storage
	running sync.Map // of members, by name
	cuts    sync.Map // a set of links
}

func main() { serve("my-raft", capabilities, new(adapter).handle) }

func (a *adapter) handle(request Request) (any, *Fault) {
	up, isUp := a.member(request.Node)
	if !isUp && (request.Do == "kill" || request.Do == "propose") {
		return nil, refused(request.Node + " is down")
	}
	switch request.Do {
	case "build":
		for _, name := range a.voters {
			a.kill(name)
		}
		a.cuts.Range(func(cut, _ any) bool { a.cuts.Delete(cut); return true })
		a.voters, a.storage = request.Quorum, map[string]*Storage{}
		for _, name := range a.voters {
			a.storage[name] = &Storage{} // YOURS: empty storage
			a.start(name)
		}
	case "start":
		if isUp {
			return nil, refused(request.Node + " is up")
		}
		a.start(request.Node)
	case "kill":
		a.kill(request.Node)
	case "cut":
		a.cuts.Store(link{request.From, request.To}, true)
	case "heal":
		a.cuts.Delete(link{request.From, request.To})
	case "propose":
		// YOURS: submit the record once. Answer "refused" only if it can never be committed.
		err := up.node.Propose(request.Value, time.Duration(request.WithinMs)*time.Millisecond)
		if errors.Is(err, ErrNotLeader) {
			return nil, refused(err.Error())
		} else if err != nil {
			return nil, &Fault{"in-doubt", err.Error()}
		}
	case "status":
		if isUp {
			leads, term := up.node.Status() // YOURS
			return map[string]any{"leads": leads, "term": term, "applied": up.state.list()}, nil
		}
	default:
		return nil, &Fault{"unsupported", "this adapter has no " + request.Do}
	}
	return nil, nil
}

func (a *adapter) member(name string) (member, bool) {
	found, _ := a.running.Load(name)
	up, isUp := found.(member)
	return up, isUp
}

func (a *adapter) start(name string) {
	state := &stateMachine{}
	a.running.Store(name, member{StartNode(name, a.voters, a.storage[name], a.send, state.apply), state}) // YOURS
}

func (a *adapter) kill(name string) {
	if up, isUp := a.member(name); isUp {
		a.running.Delete(name)
		up.node.Shutdown() // YOURS: keep the storage
	}
}

// YOURS: the transport. It drops what goes over a cut link.
func (a *adapter) send(message Message) {
	_, isCut := a.cuts.Load(link{message.From, message.To})
	if receiver, isUp := a.member(message.To); isUp && !isCut {
		receiver.node.Deliver(message)
	}
}
