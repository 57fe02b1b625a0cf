package main

import (
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

const earliest, latest = -2, -1

type metadata struct {
	brokers    map[int]string
	controller int
	led        map[int][]int // Partitions by leader.
	partitions int
	isInSync   bool
}

func waitUntil(what string, pause time.Duration, isDone func() bool) {
	for began := time.Now(); !isDone(); time.Sleep(pause) {
		if time.Since(began) > timeout {
			fail("topic %s: waited %v for %s", *topic, timeout, what)
		}
	}
}

func connectToBootstrap() *connection { return connect(strings.Split(*bootstrap, ",")[0]) }

func (c *connection) metadata() metadata {
	found := metadata{brokers: map[int]string{}, led: map[int][]int{}}
	c.ask(request(apiMetadata).oneTopic().i8(0))
	c.i32() // Throttle time.
	for range c.i32() {
		id, host, port, _ := c.i32(), c.text(), c.i32(), c.text()
		found.brokers[id] = net.JoinHostPort(host, strconv.Itoa(port))
	}
	c.text() // Cluster id.
	found.controller = c.i32()
	c.expect("topics", c.i32(), 1)
	found.isInSync = c.i16() == 0
	c.skip(c.i16() + 1) // Name, is internal.
	found.partitions = c.i32()
	for range found.partitions {
		code, index, leader := c.i16(), c.i32(), c.i32()
		replicas, isr := len(c.take(4*c.i32())), len(c.take(4*c.i32()))
		found.isInSync = found.isInSync && code == 0 && isr == replicas
		found.led[leader] = append(found.led[leader], index)
	}
	return found
}

func (c *connection) waitInSync() (found metadata) {
	waitUntil("leaders and full ISRs", 10*time.Millisecond, func() bool {
		found = c.metadata()
		return found.isInSync
	})
	return found
}

func createTopic(cluster metadata) {
	ids := slices.Sorted(maps.Keys(cluster.brokers))
	replicas := min(3, len(ids))
	frame := request(apiCreateTopics).oneTopic().i32(-1).i16(-1).i32(*partitions)
	for index := range *partitions {
		frame = frame.i32(index).i32(replicas)
		for place := range replicas {
			frame = frame.i32(ids[(index+place)%len(ids)])
		}
	}
	cluster.change("CreateTopics", frame.i32(0).i32(int(timeout.Milliseconds())).i8(0))
}

func deleteTopic() figures {
	connectToBootstrap().metadata().change("DeleteTopics", request(apiDeleteTopics).oneTopic().i32(int(timeout.Milliseconds())))
	return figures{}
}

func (cluster metadata) change(name string, frame message) {
	c := connect(cluster.brokers[cluster.controller])
	c.ask(frame)
	c.i32() // Throttle time.
	c.oneTopic()
	c.expect("error code of "+name, c.i16(), 0)
}

// offsets gives the `earliest` or `latest` offsets, once this broker knows that it leads the partitions.
func (c *connection) offsets(led []int, which int) map[int]int {
	frame := request(apiListOffsets).i32(-1).oneTopic().i32(len(led))
	for _, index := range led {
		frame = frame.i32(index).i64(which)
	}
	found := map[int]int{}
	waitUntil("ListOffsets to succeed", 10*time.Millisecond, func() bool {
		c.ask(frame)
		c.oneTopic()
		for range c.i32() {
			if index, code, _, offset := c.i32(), c.i16(), c.i64(), c.i64(); code == 0 {
				found[index] = offset
			}
		}
		return len(found) == len(led)
	})
	return found
}
