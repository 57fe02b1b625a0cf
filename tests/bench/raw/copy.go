package main

import (
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Large enough to make system calls rare, and small enough for the processor's cache.
var chunkBytes = 256 << 10

func loopback() (sender, receiver *socket) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	return blocking(must(net.Dial("tcp", listener.Addr().String()))), blocking(must(listener.Accept()))
}

// replicate appends a stream to a file, and passes it on from the page cache.
func replicate(from *socket, file *os.File, followers ...*socket) {
	buffer := make([]byte, chunkBytes)
	for offset, count := int64(0), chunkBytes; count == chunkBytes; offset += int64(count) {
		var err error
		if count, err = io.ReadFull(from, buffer); err != io.EOF && err != io.ErrUnexpectedEOF {
			check(err)
		}
		must(file.Write(buffer[:count]))
		for _, follower := range followers {
			follower.sendFile(file, offset, count)
		}
		if *window && count > 0 {
			for _, follower := range followers {
				follower.discard(1)
			}
			must(from.Write(buffer[:1]))
		}
	}
	for _, follower := range followers {
		check(follower.Close())
	}
}

func copyToFiles() figures {
	batch, count := prepareBatch()
	batches := max(1, chunkBytes/len(batch))
	if *window {
		batches, chunkBytes = *inFlight, *inFlight*len(batch)
	}
	chunk := slices.Repeat(batch, batches)
	var to, from [3]*socket
	var files [3]*os.File
	for node := range files {
		to[node], from[node] = loopback()
		files[node] = must(os.CreateTemp(*directory, "copy"))
		check(os.Remove(files[node].Name()))
	}
	runtime.LockOSThread()
	m, before := startMeter(), ownCPU(syscall.RUSAGE_THREAD)
	var group sync.WaitGroup
	group.Go(func() { replicate(from[0], files[0], to[1], to[2]) })
	group.Go(func() { replicate(from[1], files[1]) })
	group.Go(func() { replicate(from[2], files[2]) })
	for !m.isOver(time.Now()) {
		m.add(batches*count, must(to[0].Write(chunk)))
		if *window {
			to[0].discard(1)
		}
	}
	check(to[0].Close())
	group.Wait()
	found, client := m.figures(time.Now()), ownCPU(syscall.RUSAGE_THREAD)-before
	found["server_cpu_s"], found["client_cpu_s"] = found["client_cpu_s"]-client, client
	for _, file := range files {
		if size := must(file.Stat()).Size(); size != m.bytes.Load() {
			fail("a file has %d bytes, expected %d", size, m.bytes.Load())
		}
	}
	return found
}
