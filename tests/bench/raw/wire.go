package main

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"os"
	"time"
)

type api struct{ key, version int }

var (
	apiProduce      = api{0, 3}
	apiFetch        = api{1, 4}
	apiListOffsets  = api{2, 1}
	apiMetadata     = api{3, 4}
	apiCreateTopics = api{19, 2}
	apiDeleteTopics = api{20, 1}

	big        = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// Positions in a record batch.
const lengthAt, lengthEnd, crcAt, crcEnd, countAt, batchHeader = 8, 12, 17, 21, 57, 61

type message []byte

func (m message) i8(value int) message      { return append(m, byte(value)) }
func (m message) i16(value int) message     { return big.AppendUint16(m, uint16(value)) }
func (m message) i32(value int) message     { return big.AppendUint32(m, uint32(value)) }
func (m message) i64(value int) message     { return big.AppendUint64(m, uint64(value)) }
func (m message) varint(value int) message  { return binary.AppendVarint(m, int64(value)) }
func (m message) text(value string) message { return append(m.i16(len(value)), value...) }

// oneTopic starts the list of a request's topics.
func (m message) oneTopic() message { return m.i32(1).text(*topic) }

// request starts a frame, whose length and correlation id `stamp` fills in.
func request(of api) message {
	return message{}.i32(0).i16(of.key).i16(of.version).i32(0).text("raw")
}

// prepareBatch gives a batch of random values, without keys, compression or producer id, and the number of its records.
func prepareBatch() (batch message, count int) {
	var records message
	for value := make([]byte, *recordBytes); ; count++ {
		must(rand.Read(value))
		body := append(message{}.i8(0).varint(0).varint(count).varint(-1).varint(len(value)), value...).varint(0)
		longer := append(records.varint(len(body)), body...)
		if count > 0 && batchHeader+len(longer) > *batchBytes {
			break
		}
		records = longer
	}
	now := int(time.Now().UnixMilli())
	rest := append(message{}.i16(0).i32(count-1).i64(now).i64(now).i64(-1).i16(-1).i32(-1).i32(count), records...)
	batch = batch.i64(0).i32(crcEnd - lengthEnd + len(rest)).i32(-1).i8(2).i32(int(crc32.Checksum(rest, castagnoli)))
	return append(batch, rest...), count
}

// A connection decodes responses as they arrive.
type connection struct {
	stream         net.Conn
	in             *bufio.Reader
	sent, received int
	unread         int // The bytes left of the current response.
}

func connect(address string) *connection {
	var stream net.Conn = blocking(must(net.DialTimeout("tcp", address, timeout)))
	buffer := 4096
	if *trusted != "" {
		host, _, err := net.SplitHostPort(address)
		check(err)
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM(must(os.ReadFile(*trusted))) {
			fail("-tls: %s has no PEM certificate", *trusted)
		}
		secure := tls.Client(stream, &tls.Config{RootCAs: roots, ServerName: host, DynamicRecordSizingDisabled: true})
		check(secure.Handshake())
		stream, buffer = secure, 16384
	}
	return &connection{stream: stream, in: bufio.NewReaderSize(stream, buffer)}
}

func (c *connection) stamp(frame message) {
	big.PutUint32(frame, uint32(len(frame)-4))
	big.PutUint32(frame[8:], uint32(c.sent))
	c.sent++
}

func (c *connection) send(frame message) {
	c.stamp(frame)
	must(c.stream.Write(frame))
}

// receive moves to the body of the next response.
func (c *connection) receive() {
	c.skip(c.unread)
	c.unread = 4
	c.unread = c.i32()
	c.expect("correlation id", c.i32(), c.received)
	c.received++
}

func (c *connection) ask(frame message) {
	c.send(frame)
	c.receive()
}

func (c *connection) expect(what string, found, expected int) {
	if found != expected {
		fail("%v: %s: found %d, expected %d", c.stream.RemoteAddr(), what, found, expected)
	}
}

func (c *connection) check(_ int, err error) {
	if err != nil {
		fail("%v: no complete response: %v", c.stream.RemoteAddr(), err)
	}
}

func (c *connection) advance(count int) {
	if c.unread -= count; c.unread < 0 || count < 0 {
		fail("%v: a response is shorter than its fields", c.stream.RemoteAddr())
	}
}

// take gives a few bytes, which are valid until the next read.
func (c *connection) take(count int) []byte {
	c.advance(count)
	data, err := c.in.Peek(count)
	c.check(0, err)
	c.check(c.in.Discard(count))
	return data
}

func (c *connection) fill(buffer []byte) {
	c.advance(len(buffer))
	c.check(io.ReadFull(c.in, buffer))
}

func (c *connection) skip(count int) {
	c.advance(count)
	if plain, ok := c.stream.(*socket); ok && count > c.in.Buffered() {
		plain.discard(count - c.in.Buffered())
		count = c.in.Buffered()
	}
	c.check(c.in.Discard(count))
}

func (c *connection) i16() int     { return int(int16(big.Uint16(c.take(2)))) }
func (c *connection) i32() int     { return int(int32(big.Uint32(c.take(4)))) }
func (c *connection) i64() int     { return int(big.Uint64(c.take(8))) }
func (c *connection) text() string { return string(c.take(max(0, c.i16()))) }

func (c *connection) oneTopic() {
	c.expect("topics", c.i32(), 1)
	c.skip(c.i16())
}
