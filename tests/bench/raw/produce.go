package main

import (
	"maps"
	"math"
	"slices"
	"sync"
	"syscall"
	"time"
)

// A producer is one client's connection to one leader. Each request has a batch for the next `width` of its partitions.
type producer struct {
	*connection
	led         []int
	batch       message
	count       int // Records in a batch.
	width, next int
	frames      message // Copies of the request, to send several in one write.
	frameBytes  int
	ends        map[int]int // By partition, the offset after its last acknowledged batch.
	latencies   []time.Duration
}

func (p *producer) prepare(acks, copies int) {
	frame := request(apiProduce).i16(-1).i16(acks).i32(int(timeout.Milliseconds()) / 2).oneTopic().i32(p.width)
	for range p.width {
		frame = append(frame.i32(0).i32(len(p.batch)), p.batch...)
	}
	p.frames, p.frameBytes = slices.Repeat(frame, max(1, min(copies, 1<<17/len(frame)))), len(frame)
}

func (p *producer) sendRequests(count int) {
	for left := count * p.frameBytes; left > 0; left -= len(p.frames) {
		frames := p.frames[:min(left, len(p.frames))]
		for frame := range slices.Chunk(frames, p.frameBytes) {
			p.stamp(frame)
			for fromEnd := p.width; fromEnd > 0; fromEnd-- {
				big.PutUint32(frame[len(frame)-fromEnd*(8+len(p.batch)):], uint32(p.led[p.next%len(p.led)]))
				p.next++
			}
		}
		must(p.stream.Write(frames))
	}
}

func (p *producer) checkResponse() {
	p.receive()
	p.oneTopic()
	p.expect("partitions", p.i32(), p.width)
	for range p.width {
		index, code, base, _ := p.i32(), p.i16(), p.i64(), p.i64()
		p.expect("error code of Produce", code, 0)
		if base < p.ends[index] {
			fail("partition %d: found base offset %d, expected at least %d", index, base, p.ends[index])
		}
		p.ends[index] = base + p.count
	}
	p.i32() // Throttle time.
}

// admit counts one more request, unless the run is over.
func (p *producer) admit(m *meter, at time.Time) bool {
	if m.isOver(at) {
		return false
	}
	m.add(p.width*p.count, p.width*len(p.batch))
	return true
}

func (p *producer) atFullRate(m *meter) {
	for {
		count := 0
		for now := time.Now(); p.sent-p.received+count < *inFlight && p.admit(m, now); {
			count++
		}
		p.sendRequests(count)
		if p.sent == p.received {
			return
		}
		for p.checkResponse(); p.in.Buffered() > 0; {
			p.checkResponse()
		}
	}
}

// atFixedRate keeps its schedule however slow the broker is, so a stall counts against every request that it delays.
func (p *producer) atFixedRate(m *meter, first time.Time, interval time.Duration) {
	// The receiver holds one more.
	pending := make(chan time.Time, *inFlight-1)
	go func() {
		defer close(pending)
		for due := first; p.admit(m, due); due = due.Add(interval) {
			// time.Sleep can be a millisecond late.
			for left := time.Until(due); left > 0; left = time.Until(due) {
				pause := syscall.NsecToTimespec(left.Nanoseconds())
				if err := syscall.Nanosleep(&pause, nil); err != syscall.EINTR {
					check(err)
				}
			}
			pending <- due
			p.sendRequests(1)
		}
	}()
	for due := range pending {
		p.checkResponse()
		p.latencies = append(p.latencies, time.Since(due))
	}
}

// acknowledged gives each partition's end, and the sum of the ends.
func acknowledged(producers []*producer) (ends map[int]int, sum int) {
	ends = map[int]int{}
	for _, p := range producers {
		for index, end := range p.ends {
			ends[index] = max(ends[index], end)
		}
	}
	for _, end := range ends {
		sum += end
	}
	return ends, sum
}

// connectProducers gives the connections client by client. Each has written to its partitions with acks=all, so the followers are fetching.
func connectProducers(cluster metadata) (producers []*producer) {
	batch, count := prepareBatch()
	var group sync.WaitGroup
	for range *clients {
		for leader, led := range cluster.led {
			p := &producer{connection: connect(cluster.brokers[leader]), led: led, batch: batch, count: count}
			p.width = max(1, min(len(led), *requestBytes/len(batch)))
			producers = append(producers, p)
			group.Go(func() {
				p.ends = p.offsets(led, latest)
				for p.prepare(-1, 1); p.next < len(led); p.checkResponse() {
					p.sendRequests(1)
				}
				p.prepare(map[string]int{"all": -1, "1": 1}[*acks], *inFlight)
			})
		}
	}
	group.Wait()
	return producers
}

func produce() figures {
	admin := connectToBootstrap()
	if cluster := admin.metadata(); cluster.partitions == 0 {
		createTopic(cluster)
	}
	cluster := admin.waitInSync()
	admin.expect("partitions of the topic (-partitions)", cluster.partitions, *partitions)
	producers := connectProducers(cluster)
	_, before := acknowledged(producers)

	var group sync.WaitGroup
	m := startMeter()
	for place, p := range producers {
		if *rate == 0 {
			group.Go(func() { p.atFullRate(m) })
			continue
		}
		gap := time.Duration(float64(p.width*p.count) / *rate * 1e9)
		group.Go(func() { p.atFixedRate(m, m.began.Add(gap*time.Duration(place)), gap*time.Duration(len(producers))) })
	}
	group.Wait()
	end := time.Now()

	ends, after := acknowledged(producers)
	admin.expect("growth of the offsets", after-before, int(m.records.Load()))
	waitUntil("the high watermarks to reach the acknowledged offsets", 4*time.Millisecond, func() bool {
		watermarks := map[int]int{}
		for _, p := range producers[:len(cluster.led)] {
			maps.Copy(watermarks, p.offsets(p.led, latest))
		}
		return maps.Equal(watermarks, ends)
	})
	found := m.figures(end)
	found["replicated_records_per_s"] = found["records"] / time.Since(m.began).Seconds()
	if !admin.metadata().isInSync {
		fail("a replica has left the ISR")
	}

	var latencies []time.Duration
	for _, p := range producers {
		latencies = append(latencies, p.latencies...)
	}
	if slices.Sort(latencies); len(latencies) > 0 {
		for name, share := range map[string]float64{"p50_ms": 0.5, "p99_ms": 0.99, "max_ms": 1} {
			found[name] = latencies[int(math.Ceil(share*float64(len(latencies))))-1].Seconds() * 1000
		}
	}
	return found
}
