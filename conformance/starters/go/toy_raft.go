// A small Raft core that stands in for yours. It has no clock, goroutines or I/O.

package main

import "slices"

type Entry struct {
	Term  int
	Value *string // nil in the no-op that a new leader appends
}

// Storage is what survives a restart.
type Storage struct {
	Term  int
	Voted string
	Log   []Entry
}

type Message struct {
	Kind     string // "vote", "vote-answer", "records" (AppendEntries) or "position" (its response)
	From, To string
	Term     int
	Index    int
	LogTerm  int // the term of the entry at Index
	Entries  []Entry
	Commit   int
	OK       bool
}

type Raft struct {
	*Storage
	Name, Role, Leader string
	Commit             int
	Outbox             []Message
	peers              []string
	votes              map[string]bool
	matched, sentFrom  map[string]int
}

func NewRaft(name string, voters []string, storage *Storage) *Raft {
	peers := slices.DeleteFunc(slices.Clone(voters), func(voter string) bool { return voter == name })
	return &Raft{Storage: storage, Name: name, Role: "follower", peers: peers}
}

func (r *Raft) Campaign() {
	if r.Role == "leader" {
		return
	}
	r.Term++
	r.Voted, r.Role, r.Leader, r.votes = r.Name, "candidate", "", map[string]bool{}
	for _, peer := range r.peers {
		r.send(Message{Kind: "vote", To: peer, Index: len(r.Log), LogTerm: r.TermAt(len(r.Log))})
	}
	r.countVote(r.Name)
}

func (r *Raft) Heartbeat() {
	if r.Role == "leader" {
		for _, peer := range r.peers {
			r.replicate(peer)
		}
	}
}

// Propose returns false if this node does not lead.
func (r *Raft) Propose(value *string) bool {
	if r.Role != "leader" {
		return false
	}
	r.Log = append(r.Log, Entry{r.Term, value})
	r.advanceCommit()
	r.Heartbeat()
	return true
}

// Receive returns whether the election timer starts again.
func (r *Raft) Receive(m Message) bool {
	if m.Term > r.Term {
		r.Term, r.Voted, r.Role, r.Leader = m.Term, "", "follower", ""
	}
	current := m.Term == r.Term
	switch {
	case m.Kind == "vote":
		last := r.TermAt(len(r.Log))
		upToDate := m.LogTerm > last || m.LogTerm == last && m.Index >= len(r.Log)
		granted := current && upToDate && (r.Voted == "" || r.Voted == m.From)
		if granted {
			r.Voted = m.From
		}
		r.send(Message{Kind: "vote-answer", To: m.From, OK: granted})
		return granted
	case m.Kind == "records" && current:
		r.appendEntries(m)
		return true
	case m.Kind == "vote-answer" && current && r.Role == "candidate" && m.OK:
		r.countVote(m.From)
	case m.Kind == "position" && current && r.Role == "leader":
		r.track(m)
	}
	return false
}

func (r *Raft) TermAt(index int) int {
	if index == 0 {
		return 0
	}
	return r.Log[index-1].Term
}

func (r *Raft) send(m Message) {
	m.From, m.Term = r.Name, r.Term
	r.Outbox = append(r.Outbox, m)
}

func (r *Raft) countVote(voter string) {
	r.votes[voter] = true
	if len(r.votes)*2 > len(r.peers)+1 {
		r.Role, r.Leader, r.matched, r.sentFrom = "leader", r.Name, map[string]int{}, map[string]int{}
		for _, peer := range r.peers {
			r.sentFrom[peer] = len(r.Log)
		}
		r.Propose(nil)
	}
}

func (r *Raft) replicate(peer string) {
	index := r.sentFrom[peer]
	entries := slices.Clone(r.Log[index:min(index+1, len(r.Log))])
	r.send(Message{Kind: "records", To: peer, Index: index, LogTerm: r.TermAt(index), Entries: entries, Commit: r.Commit})
}

func (r *Raft) appendEntries(m Message) {
	r.Role, r.Leader = "follower", m.From
	end := m.Index
	if end > len(r.Log) || r.TermAt(end) != m.LogTerm {
		r.send(Message{Kind: "position", To: m.From, Index: end})
		return
	}
	for _, entry := range m.Entries {
		if end == len(r.Log) || r.Log[end].Term != entry.Term {
			r.Log = append(r.Log[:end], entry)
		}
		end++
	}
	r.Commit = max(r.Commit, min(m.Commit, end))
	r.send(Message{Kind: "position", To: m.From, Index: end, OK: true})
}

func (r *Raft) track(m Message) {
	if m.OK && m.Index > r.matched[m.From] {
		r.matched[m.From], r.sentFrom[m.From] = m.Index, m.Index
		r.advanceCommit()
		if m.Index < len(r.Log) {
			r.replicate(m.From)
		}
	} else if !m.OK && m.Index == r.sentFrom[m.From] && m.Index > r.matched[m.From] {
		r.sentFrom[m.From]--
		r.replicate(m.From)
	}
}

func (r *Raft) advanceCommit() {
	ends := []int{len(r.Log)}
	for _, peer := range r.peers {
		ends = append(ends, r.matched[peer])
	}
	slices.Sort(ends)
	if onMajority := ends[(len(ends)-1)/2]; onMajority > r.Commit && r.TermAt(onMajority) == r.Term {
		r.Commit = onMajority
	}
}
