// A conformance adapter for etcd's raft. It speaks version 1 of specs/adapter.md.
//
//	act       in the library
//	expire    RawNode.Campaign; a leader has no such timer, since CheckQuorum is off
//	beat      RawNode.Tick on a leader, which sends heartbeats; a follower does nothing
//	append    RawNode.Propose, on a leader only
//	deliver   RawNode.Step
//	view      RawNode.BasicStatus, and the disk
//
// Runs are deterministic, because no follower's clock ever ticks.
//
// With the argument `production` it is configured as in etcd: Bootstrap, PreVote, CheckQuorum with its leases, and many entries per message.
// `expire` on a leader then ticks through one election timeout.
//
// After `build-live` the nodes run by their own ticks, in simulated time (live.go). The seed chooses the library's options, and whether the group
// uses snapshots, asynchronous writes, leadership transfers and learner changes. With the argument `lease-reads`, reads use ReadOnlyLeaseBased,
// and the suite finds stale ones.
//
// There is no wipe, because the library does not allow a blank disk under an old id.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"slices"
)

// Request is one line of input. Its fields depend on the act.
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

// Failure is the reason why an act failed.
type Failure struct {
	Kind    string `json:"kind"`
	Message string `json:"message"`
}

func unsupported(message string) *Failure { return &Failure{"unsupported", message} }

func refused(format string, args ...any) *Failure {
	return &Failure{"refused", fmt.Sprintf(format, args...)}
}

// broken wraps an unexpected error from the library.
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
