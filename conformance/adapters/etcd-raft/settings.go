package main

import (
	"io"
	"log"
	"math/rand/v2"

	"go.etcd.io/raft/v3"
)

// Rng is a live group's RNG.
type Rng struct{ *rand.Rand }

// oneIn is never true for 0.
func (d Rng) oneIn(count int) bool { return count > 0 && d.IntN(count) == 0 }

func pick[T any](d Rng, choices ...T) T { return choices[d.IntN(len(choices))] }

// Settings are the library's options and the behaviour of disks and network, drawn anew for each live group.
// Times are upper bounds in milliseconds. Rates are "one in this many", and 0 is never.
type Settings struct {
	config                                             raft.Config
	latency                                            int
	lossRate, duplicateRate, stragglerRate, reportRate int
	// These two apply with AsyncStorageWrites.
	flushTime, applyTime int
	// Rate of flushes and applies that take several election timeouts.
	stallRate int
	// Rate at which a node crashes and restarts right after sending messages while it has unflushed writes.
	rebootRate int
	// A snapshot is taken every snapshotInterval entries. The last `trailing` entries it covers stay in the log.
	snapshotInterval, trailing uint64
	// Rate of proposals that come with a burst of other clients' entries.
	burstRate int
	// Rate of leadership transfers per millisecond, soon after a fault. Later ones would cure a stalled group.
	transferRate int
	// Rate of membership changes per leader tick.
	changeRate int
}

func drawSettings(d Rng, production bool) Settings {
	messageSize := pick[uint64](d, 0, 40, 1<<20)
	return Settings{
		config: raft.Config{
			ElectionTick:              electionTicks,
			HeartbeatTick:             pick(d, 1, 2, 3),
			PreVote:                   d.oneIn(2) || production,
			CheckQuorum:               d.oneIn(2) || production,
			AsyncStorageWrites:        d.oneIn(2),
			MaxSizePerMsg:             messageSize,
			MaxInflightMsgs:           pick(d, 1, 2, 3, 5, 16, 256),
			MaxInflightBytes:          pick(d, 0, messageSize+20),
			MaxUncommittedEntriesSize: pick[uint64](d, 0, 8, 30),
			MaxCommittedSizePerReady:  pick[uint64](d, 40, 1<<20),
			DisableProposalForwarding: true,
			StepDownOnRemoval:         true,
			Logger:                    &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
		},
		latency:          pick(d, 1, 3, 10),
		lossRate:         pick(d, 0, 0, 100, 20),
		duplicateRate:    pick(d, 0, 20),
		stragglerRate:    pick(d, 0, 0, 100, 20),
		reportRate:       pick(d, 0, 0, 1, 5),
		flushTime:        pick(d, 3, 15),
		applyTime:        pick(d, 1, 5, 30),
		stallRate:        pick(d, 0, 0, 15, 60),
		rebootRate:       pick(d, 0, 0, 10, 50),
		snapshotInterval: pick[uint64](d, 3, 8, 30, 1<<60),
		trailing:         pick[uint64](d, 0, 2, 10),
		burstRate:        pick(d, 0, 3, 10),
		transferRate:     pick(d, 0, 0, 50, 300),
		changeRate:       pick(d, 0, 0, 25),
	}
}
