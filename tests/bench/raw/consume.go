package main

import (
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"
)

// The defaults of max.partition.fetch.bytes and fetch.max.bytes.
const partitionFetchBytes, fetchBytes = 1 << 20, 50 << 20

// A consumer is one client's connection to one leader. Like Kafka's, it has one fetch in flight.
type consumer struct {
	*connection
	led                     []int
	starts, ends, positions map[int]int
	scratch                 []byte
}

func (c *consumer) fetch(m *meter) {
	frame := request(apiFetch).i32(-1).i32(500).i32(1).i32(fetchBytes).i8(0).oneTopic().i32(len(c.led))
	for _, index := range c.led {
		if c.positions[index] >= c.ends[index] {
			c.positions[index] = c.starts[index]
		}
		frame = frame.i32(index).i64(c.positions[index]).i32(partitionFetchBytes)
	}
	c.ask(frame)
	c.i32() // Throttle time.
	c.oneTopic()
	for range c.i32() {
		index := c.i32()
		c.expect("error code of Fetch", c.i16(), 0)
		c.expect("high watermark", c.i64(), c.ends[index])
		c.i64() // Last stable offset.
		c.expect("aborted transactions", max(0, c.i32()), 0)
		records, bytes := c.checkBatches(c.positions[index], max(0, c.i32()))
		c.positions[index] += records
		m.add(records, bytes)
	}
}

// checkBatches reads `size` bytes that start at `offset`, and counts the complete batches. Kafka may cut off the last one.
func (c *consumer) checkBatches(offset, size int) (records, bytes int) {
	after := c.unread - size
	for size-bytes >= batchHeader {
		header := c.take(batchHeader)
		c.expect("base offset", int(big.Uint64(header)), offset+records)
		length, count := lengthEnd+int(big.Uint32(header[lengthAt:])), int(big.Uint32(header[countAt:]))
		if length > size-bytes {
			break
		}
		batches := 1
		if *verify {
			stored, crc := big.Uint32(header[crcAt:]), crc32.Checksum(header[crcEnd:], castagnoli)
			c.scratch = slices.Grow(c.scratch[:0], length)[:length-batchHeader]
			c.fill(c.scratch)
			c.expect("CRC", int(crc32.Update(crc, castagnoli, c.scratch)), int(stored))
		} else {
			// On to the last complete batch, whose base offset confirms the count.
			batches = max(1, (size-bytes)/length-1)
			c.skip(batches*length - batchHeader)
		}
		records, bytes = records+batches*count, bytes+batches*length
	}
	c.skip(c.unread - after)
	return records, bytes
}

func consume() figures {
	admin := connectToBootstrap()
	if admin.metadata().partitions == 0 {
		fail("there is no topic %s; run produce first", *topic)
	}
	cluster := admin.waitInSync()
	var consumers []*consumer
	for range *clients {
		for leader, led := range cluster.led {
			c := &consumer{connection: connect(cluster.brokers[leader]), led: led}
			c.starts, c.ends = c.offsets(led, earliest), c.offsets(led, latest)
			c.positions = maps.Clone(c.starts)
			consumers = append(consumers, c)
		}
	}
	var group sync.WaitGroup
	m := startMeter()
	for _, c := range consumers {
		group.Go(func() {
			for !m.isOver(time.Now()) {
				c.fetch(m)
			}
		})
	}
	group.Wait()
	if m.records.Load() == 0 {
		fail("topic %s gave no records", *topic)
	}
	return m.figures(time.Now())
}
