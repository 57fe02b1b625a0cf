// A small Raft library that stands in for yours. Each node has a goroutine and its own timers.

package main

import (
	"errors"
	"math/rand"
	"sync"
	"time"
)

var (
	ErrNotLeader = errors.New("this node does not lead")
	ErrInDoubt   = errors.New("not committed in time")
)

type Node struct {
	inbox   chan Message
	stop    chan struct{}
	send    func(Message)
	apply   func(string)
	mutex   sync.Mutex
	raft    *Raft
	applied int
	waiting map[int]chan int // by log index: gets the term of the entry that is applied there
}

func StartNode(name string, voters []string, storage *Storage, send func(Message), apply func(string)) *Node {
	node := &Node{inbox: make(chan Message, 1024), stop: make(chan struct{}), send: send, apply: apply}
	node.raft, node.waiting = NewRaft(name, voters, storage), map[int]chan int{}
	go node.run()
	return node
}

func (n *Node) Shutdown() { n.stop <- struct{}{} }

// Deliver drops the message if the inbox is full.
func (n *Node) Deliver(message Message) {
	select {
	case n.inbox <- message:
	default:
	}
}

func (n *Node) Status() (leads bool, term int) {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return n.raft.Role == "leader", n.raft.Term
}

func (n *Node) Propose(value string, timeout time.Duration) error {
	n.mutex.Lock()
	if !n.raft.Propose(&value) {
		n.mutex.Unlock()
		return ErrNotLeader
	}
	term, applied := n.raft.Term, make(chan int, 1)
	n.waiting[len(n.raft.Log)] = applied
	n.flush()
	n.mutex.Unlock()
	select {
	case appliedTerm := <-applied:
		if appliedTerm == term {
			return nil
		}
	case <-time.After(timeout):
	}
	return ErrInDoubt
}

func (n *Node) run() {
	ticker, ticksLeft := time.NewTicker(20*time.Millisecond), electionTicks()
	defer ticker.Stop()
	for {
		select {
		case <-n.stop:
			return
		case message := <-n.inbox:
			n.mutex.Lock()
			if n.raft.Receive(message) {
				ticksLeft = electionTicks()
			}
		case <-ticker.C:
			n.mutex.Lock()
			n.raft.Heartbeat()
			if ticksLeft--; ticksLeft == 0 {
				ticksLeft = electionTicks()
				n.raft.Campaign()
			}
		}
		n.flush()
		n.mutex.Unlock()
	}
}

func (n *Node) flush() {
	for _, message := range n.raft.Outbox {
		n.send(message)
	}
	n.raft.Outbox = nil
	for _, entry := range n.raft.Log[n.applied:n.raft.Commit] {
		if entry.Value != nil {
			n.apply(*entry.Value)
		}
		n.applied++
		if waiter := n.waiting[n.applied]; waiter != nil {
			waiter <- entry.Term
			delete(n.waiting, n.applied)
		}
	}
}

func electionTicks() int { return 8 + rand.Intn(8) }
