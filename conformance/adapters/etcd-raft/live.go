package main

import (
	cryptorand "crypto/rand"
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const (
	stragglerMs = 500
	stallMs     = 400
	// How long stalls may occur after a fault. Without a limit, a slow group might never commit.
	hardshipMs = 10_000
	// Limits a group's reboots, so that it can make progress.
	rebootsMax = 15
	// How long after a fault leadership may be transferred.
	transfersMs = 300
	// An unanswered read is retried after readRetryMs, or at once if the leader changes.
	readRetryMs = 40
)

type link struct{ from, to uint64 }

type packet struct {
	link
	message *pb.Message
}

// Group is the live level: nodes that run by their own ticks, in simulated time, over a network that delays, loses and repeats messages.
type Group struct {
	settings Settings
	rng      Rng
	now      int
	ids      []uint64
	stores   map[uint64]*Store
	up       map[uint64]*Replica
	cuts     map[link]bool
	// network holds the in-flight messages by arrival time.
	network map[int][]packet
	// arrivals holds the last arrival time on each link. Only stragglers and duplicates are overtaken.
	arrivals map[link]int
	lastRead uint64
	// lastFault is when the last fault began or ended.
	lastFault int
	// steadyFrom is when the last straggler and stall end. It is set by the first `steady` request.
	steadyFrom    int
	sent, reboots int
	// burstBudget is how many more entries bursts may add. Without a limit, a slow follower could not catch up in time.
	burstBudget int
}

func newGroup(ids []uint64, seed uint64, production, leaseReads bool) *Group {
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], seed)
	source := rand.NewChaCha8(key)
	// The library draws its election timeouts from this reader, and failures must be reproducible. The adapter has no secrets.
	cryptorand.Reader = source
	g := &Group{
		rng: Rng{rand.New(source)}, ids: ids, stores: map[uint64]*Store{}, up: map[uint64]*Replica{}, cuts: map[link]bool{},
		network: map[int][]packet{}, arrivals: map[link]int{},
	}
	g.settings = drawSettings(g.rng, production || leaseReads)
	if leaseReads {
		g.settings.config.ReadOnlyOption = raft.ReadOnlyLeaseBased
	}
	g.burstBudget = 40 + 2*g.settings.config.MaxInflightMsgs
	for _, id := range ids {
		g.stores[id] = newStore(ids)
		g.up[id] = startReplica(g, id)
	}
	return g
}

func (g *Group) act(request Request) (any, *Failure) {
	if slices.Contains([]string{"start", "kill", "crash", "pause", "resume", "cut", "heal"}, request.Do) {
		g.lastFault = g.now
	}
	switch request.Do {
	case "pass":
		for range request.Ms {
			g.step()
		}
		return nil, nil
	case "elapsed":
		return g.now, nil
	case "cut", "heal":
		ends, failure := idsOf([]string{request.From, request.To})
		if failure == nil {
			g.cuts[link{ends[0], ends[1]}] = request.Do == "cut"
		}
		return nil, failure
	case "steady":
		return g.steady(), nil
	case "transfer":
		ends, failure := idsOf([]string{request.From, request.To})
		if failure != nil {
			return nil, failure
		}
		r := g.up[ends[0]]
		if r == nil {
			return nil, refused("%s is not up", request.From)
		}
		r.node.TransferLeader(ends[1])
		r.run()
		return nil, nil
	case "start", "status", "kill", "crash", "pause", "resume", "propose", "read", "reconfigure", "members":
		id, failure := idOf(request.Node)
		if failure != nil {
			return nil, failure
		}
		return g.actOn(id, request)
	default:
		return nil, unsupported("no " + request.Do + " in a live group")
	}
}

// steady ends all faults, delays and membership changes. It returns nil until the last one is over.
func (g *Group) steady() any {
	s := &g.settings
	if g.steadyFrom == 0 {
		g.steadyFrom = g.now + 2*stragglerMs
		*s = Settings{config: s.config, latency: 1, flushTime: 1, applyTime: 1, snapshotInterval: s.snapshotInterval, trailing: s.trailing}
	}
	if g.now < g.steadyFrom {
		return nil
	}
	return map[string]any{
		"heartbeat-ms": s.config.HeartbeatTick * tickMs, "election-timeout-ms": 2 * s.config.ElectionTick * tickMs,
		"pre-vote": s.config.PreVote, "check-quorum": s.config.CheckQuorum, "sticky": s.config.CheckQuorum,
	}
}

func (g *Group) actOn(id uint64, request Request) (any, *Failure) {
	r := g.up[id]
	if r == nil {
		if request.Do == "start" && g.stores[id] != nil {
			g.up[id] = startReplica(g, id)
		} else if request.Do != "status" && request.Do != "members" {
			return nil, refused("%s is not up", request.Node)
		}
		return nil, nil
	}
	switch request.Do {
	case "start":
		return nil, refused("%s is up", request.Node)
	case "crash":
		r.store.crash()
		delete(g.up, id)
	case "kill":
		delete(g.up, id)
	case "pause", "resume":
		r.paused = request.Do == "pause"
	case "status":
		return map[string]any{"leads": r.leader == id, "term": r.term, "applied": r.records}, nil
	case "reconfigure":
		return nil, g.reconfigure(r, request)
	case "members":
		return r.voters(), nil
	case "propose":
		return nil, g.propose(r, request)
	case "read":
		return g.read(r, request)
	}
	return nil, nil
}

func (g *Group) propose(r *Replica, request Request) *Failure {
	if r.leader != r.id {
		return refused("%s does not lead", request.Node)
	}
	before := len(r.records)
	if err := r.node.Propose(append([]byte{recordMark}, request.Value...)); err != nil {
		return refused("%v", err)
	}
	if g.rng.oneIn(g.settings.burstRate) {
		for left := g.rng.IntN(g.settings.config.MaxInflightMsgs + 8); left > 0 && g.burstBudget > 0 && r.node.Propose([]byte("-")) == nil; left-- {
			g.burstBudget--
		}
	}
	r.run()
	for waited := 0; waited < request.WithinMs && r.leader == r.id; waited++ {
		g.step()
		if slices.Contains(r.records[min(before, len(r.records)):], request.Value) {
			return nil
		}
	}
	return &Failure{"in-doubt", request.Node + " has not applied it"}
}

func (g *Group) read(r *Replica, request Request) (any, *Failure) {
	first, asked := g.lastRead+1, r.leader
	r.reads = nil
	for waited := range request.WithinMs {
		// A defect of the library: a single voter answers from its commit index before it has committed in its term, and a restart may have set that back.
		wouldBeStale := len(r.members.GetVoters()) == 1 && r.appliedTerm != r.term
		if !wouldBeStale && (waited%readRetryMs == 0 || asked != r.leader) {
			g.lastRead, asked = g.lastRead+1, r.leader
			r.node.ReadIndex(binary.BigEndian.AppendUint64(nil, g.lastRead))
			r.run()
		}
		for _, read := range r.reads {
			if binary.BigEndian.Uint64(read.RequestCtx) >= first && read.Index <= r.applied {
				return r.records, nil
			}
		}
		g.step()
	}
	return nil, &Failure{"in-doubt", request.Node + " has not reached a read index"}
}

// step advances time by one millisecond.
func (g *Group) step() {
	g.now++
	for _, p := range g.network[g.now] {
		sender, receiver := g.up[p.from], g.up[p.to]
		status := raft.SnapshotFailure
		if receiver != nil && !g.cuts[p.link] && !g.rng.oneIn(g.settings.lossRate) {
			receiver.inbox, status = append(receiver.inbox, p.message), raft.SnapshotFinish
		}
		if sender != nil && p.message.GetType() == pb.MsgSnap {
			sender.node.ReportSnapshot(p.to, status)
		} else if sender != nil && status == raft.SnapshotFailure && g.rng.oneIn(g.settings.reportRate) {
			sender.node.ReportUnreachable(p.to)
		}
	}
	delete(g.network, g.now)
	if g.now < g.lastFault+transfersMs && g.rng.oneIn(g.settings.transferRate) {
		if r := g.up[pick(g.rng, g.ids...)]; r != nil {
			r.node.TransferLeader(pick(g.rng, g.ids...))
		}
	}
	for _, id := range g.ids {
		if r := g.up[id]; r != nil && (len(r.inbox)+len(r.appends)+len(r.applies) > 0 || g.now >= r.nextTick) {
			before := g.sent
			r.run()
			isExposed := g.sent > before && len(r.store.journal)+len(r.appends) > 0
			if isExposed && g.reboots < rebootsMax && g.rng.oneIn(g.settings.rebootRate) {
				g.reboots++
				r.store.crash()
				*r = *startReplica(g, id)
			}
		}
	}
}

// due returns the completion time of a flush or apply that normally takes at most `usual`.
func (g *Group) due(usual int) int {
	if g.rng.oneIn(g.settings.stallRate) && g.now < g.lastFault+hardshipMs {
		usual = stallMs
	}
	return g.now + g.rng.IntN(usual)
}

func (g *Group) send(from uint64, message *pb.Message) {
	g.sent++
	way, duplicateRate, stragglerRate := link{from, message.GetTo()}, g.settings.duplicateRate, g.settings.stragglerRate
	// Snapshots are large and have a connection of their own, so they are often late or sent again.
	if message.GetType() == pb.MsgSnap {
		duplicateRate, stragglerRate = min(duplicateRate, 2), min(stragglerRate, 2)
	}
	enqueue := func(arrival int) {
		g.network[arrival] = append(g.network[arrival], packet{way, proto.Clone(message).(*pb.Message)})
	}
	late := func() int { return g.now + 1 + g.rng.IntN(pick(g.rng, stragglerMs/20, stragglerMs)) }
	// The library needs every read request to be unique.
	if message.GetType() != pb.MsgReadIndex && g.rng.oneIn(duplicateRate) {
		enqueue(late())
	}
	if g.rng.oneIn(stragglerRate) {
		enqueue(late())
		return
	}
	g.arrivals[way] = max(g.arrivals[way], g.now+1+g.rng.IntN(g.settings.latency))
	enqueue(g.arrivals[way])
}
