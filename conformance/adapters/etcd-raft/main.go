// etcd's raft under Highwater's conformance suite: an adapter that speaks specs/adapter.md, version 1.
//
//	act       in the library
//	expire    RawNode.Campaign; a leader has no such timer, for its CheckQuorum is off
//	beat      RawNode.Tick of a leader: heartbeats; a follower waits
//	append    RawNode.Propose, of a leader alone
//	deliver   RawNode.Step
//	view      RawNode.BasicStatus, and the disk
//
// Nothing depends on chance: no follower's clock ever ticks.
//
// With the argument `production` it is set up as etcd does it: Bootstrap, PreVote, CheckQuorum with its leases, and many entries in a message.
// A leader's `expire` is then an election timeout of ticks.
//
// After `build-live` the nodes run by their own ticks, in simulated time (live.go). The seed chooses the library's options, and whether the group
// uses snapshots, asynchronous writes, leadership transfers and changes of its learners. With the argument `lease-reads`, reads use
// ReadOnlyLeaseBased, and the suite finds stale ones.
//
// It has no wipe: a blank disk under an old id is not allowed.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"slices"
)

// Request is a line that comes. Which fields there are depends on the act.
type Request struct {
	ID       uint64   `json:"id"`
	Do       string   `json:"do"`
	Node     string   `json:"node"`
	Message  uint64   `json:"message"`
	Value    string   `json:"value"`
	Quorum   []string `json:"quorum"`
	Voters   []string `json:"voters"`
	PreVote  bool     `json:"pre-vote"`
	Seed     uint64   `json:"seed"`
	From     string   `json:"from"`
	To       string   `json:"to"`
	Ms       int      `json:"ms"`
	WithinMs int      `json:"within-ms"`
}

// Failure says why an act was not done.
type Failure struct {
	Kind    string `json:"kind"`
	Message string `json:"message"`
}

func unsupported(message string) *Failure { return &Failure{"unsupported", message} }

func refused(format string, args ...any) *Failure {
	return &Failure{"refused", fmt.Sprintf(format, args...)}
}

// broken is for what the library should not have to say.
func broken(err error) *Failure {
	if err == nil {
		return nil
	}
	return &Failure{"broken", err.Error()}
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	world := &World{production: slices.Contains(os.Args[1:], "production"), leaseReads: slices.Contains(os.Args[1:], "lease-reads")}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 16<<20)
	answers := json.NewEncoder(os.Stdout)
	for lines.Scan() {
		var request Request
		if err := json.Unmarshal(lines.Bytes(), &request); err != nil {
			return err
		}
		ok, failure := world.act(request)
		answer := map[string]any{"id": request.ID, "ok": ok}
		if failure != nil {
			answer = map[string]any{"id": request.ID, "error": failure}
		}
		if err := answers.Encode(answer); err != nil {
			return err
		}
		if request.Do == "bye" {
			return nil
		}
	}
	return lines.Err()
}
