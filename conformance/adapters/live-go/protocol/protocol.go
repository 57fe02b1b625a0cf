// Package protocol is the live level of specs/adapter.md, for all Go adapters of this module.
package protocol

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"
)

// Node is one voter with its storage, which outlives Stop.
type Node interface {
	Start() error
	// Stop stops the node. With crash, the storage loses unflushed writes.
	Stop(crash bool) error
	Propose(value string, within time.Duration) error
	Read(within time.Duration) ([]string, error)
	Status() Status
}

// Reconfigurable is a Node of an adapter that declares `reconfiguration`.
type Reconfigurable interface {
	Reconfigure(voters []string) error
	Members() []string
}

// Status is the response to the `status` act.
type Status struct {
	Leads   bool     `json:"leads"`
	Term    uint64   `json:"term"`
	Applied []string `json:"applied"`
}

// Links is the set of cut links.
type Links struct{ cuts sync.Map }

// IsCut reports whether messages in this direction are dropped.
func (l *Links) IsCut(from, to string) bool {
	_, is := l.cuts.Load([2]string{from, to})
	return is
}

// List is the state machine.
type List struct {
	lock   sync.Mutex
	values []string
}

// Append applies a record.
func (l *List) Append(value string) {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.values = append(l.values, value)
}

// Values returns a copy of the records.
func (l *List) Values() []string {
	l.lock.Lock()
	defer l.lock.Unlock()
	return slices.Clone(l.values)
}

// Load replaces the records with those of a JSON snapshot.
func (l *List) Load(snapshot io.Reader) error {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.values = nil
	return json.NewDecoder(snapshot).Decode(&l.values)
}

// Build makes the nodes of a new group, not yet started.
type Build func(names []string, links *Links) map[string]Node

type request struct {
	ID                        uint64
	Do, Node, Value, From, To string
	Quorum, Voters            []string
	WithinMs                  int64 `json:"within-ms"`
}

type failure struct {
	Kind    string `json:"kind"`
	Message string `json:"message"`
}

func failed(kind string, err error) *failure {
	if err == nil {
		return nil
	}
	return &failure{kind, err.Error()}
}

type group struct {
	build          Build
	links          *Links
	nodes, running map[string]Node
}

// Serve answers requests until bye or the end of the input.
func Serve(name string, capabilities []string, build Build) {
	lines, answers := json.NewDecoder(bufio.NewReader(os.Stdin)), json.NewEncoder(os.Stdout)
	os.Stdout = os.Stderr
	group := &group{build: build}
	for {
		var request request
		err := lines.Decode(&request)
		if err == io.EOF {
			return
		}
		if err == nil {
			answer := map[string]any{"id": request.ID}
			if request.Do == "hello" {
				answer["ok"] = map[string]any{"version": 1, "name": name, "capabilities": capabilities}
			} else if ok, failure := group.act(request); failure != nil {
				answer["error"] = failure
			} else {
				answer["ok"] = ok
			}
			err = answers.Encode(answer)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		if request.Do == "bye" {
			return
		}
	}
}

func (g *group) act(r request) (any, *failure) {
	node, within := g.nodes[r.Node], time.Duration(r.WithinMs)*time.Millisecond
	if node, can := node.(Reconfigurable); can && r.Do == "reconfigure" {
		return nil, failed("refused", node.Reconfigure(r.Voters))
	} else if can && r.Do == "members" {
		return node.Members(), nil
	}
	switch r.Do {
	case "build":
		return nil, failed("broken", g.replace(r.Quorum))
	case "start":
		g.running[r.Node] = node
		return nil, failed("broken", node.Start())
	case "kill", "crash":
		delete(g.running, r.Node)
		return nil, failed("broken", node.Stop(r.Do == "crash"))
	case "cut":
		g.links.cuts.Store([2]string{r.From, r.To}, true)
	case "heal":
		g.links.cuts.Delete([2]string{r.From, r.To})
	case "propose":
		return nil, failed("in-doubt", node.Propose(r.Value, within))
	case "read":
		values, err := node.Read(within)
		return values, failed("in-doubt", err)
	case "status":
		if g.running[r.Node] != nil {
			return node.Status(), nil
		}
	case "bye":
	default:
		return nil, &failure{"unsupported", "no " + r.Do + " here"}
	}
	return nil, nil
}

func (g *group) replace(names []string) error {
	for name, node := range g.running {
		delete(g.running, name)
		if err := node.Stop(false); err != nil {
			return err
		}
	}
	g.links, g.running = &Links{}, map[string]Node{}
	g.nodes = g.build(names, g.links)
	for _, name := range names {
		if err := g.nodes[name].Start(); err != nil {
			return err
		}
		g.running[name] = g.nodes[name]
	}
	return nil
}
